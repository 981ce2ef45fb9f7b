/* Stores a group: several small replicated puts that a primary has sent in one request (volume/replica/put_group.h).
 *
 *   1. vs_group_request() admits the request as it would one replicated write. All its puts have the same volume and
 *      generation (the version number of the volume's replica set).
 *   2. on_body() collects the body in memory, and on_end() decodes it and checks it against the digest in the query.
 *   3. start_put() gives each put its own stage and write. The puts that need not wait for the disk's admission control reach the
 *      writer thread in one step and in their order, so they can share a flush.
 *   4. reply() sends 200 with one result for each put, when the last one has ended.
 *
 * A group is not atomic: each put succeeds or fails by itself, and the primary retries it or rolls it back.  Everything here runs
 * on the request's loop.
 *
 * Terms: the *primary* is the server that got the puts from their clients. A *stage* is the buffer in which the storage engine
 * takes a body. *Admission control* makes a stage wait while the disk is behind. */
#include "volume/write/group_write.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"
#include "volume/engine/store_tenants.h"
#include "volume/http/request_tenant.h"
#include "volume/replica/group_format.h"
#include "volume/replica/replica_admit.h"
#include "volume/write/upload.h"

struct put {
    struct group_op *op;
    struct needle_write w;
    struct stage *stage; /* NULL once the put has ended, or if it has no data */
    struct bytes rest;   /* the part of the data that is not staged yet */
    struct group_result result;
    char text[UINT8_MAX + 1];
};

struct group_op {
    struct vs_request q;
    struct upload u; /* holds the request's path, query and share of the server's limit on uploads; its stage is unused */
    char *body;
    size_t body_bytes;
    struct put *puts;
    uint32_t count, running;
    uint64_t started_ns;
    struct disk_waits waits; /* how long the put that ended last waited for the disk, for the request's timings */
    struct disk_wait wait;
};

struct bytes request_group_digest(const struct http_req *r)
{
    struct bytes name = BYTES_LIT("&" GROUP_PARAMETER "="), query = r->head.query;
    const char *at = bytes_has_iprefix(query, BYTES_LIT("type=replicate&")) ? memmem(query.p, query.n, name.p, name.n) : NULL;

    if (at == NULL)
        return BYTES_NONE;
    at += name.n;
    return bytes_of(at, min_u64((size_t)(query.p + query.n - at), GROUP_DIGEST_TEXT - 1));
}

/* ---- results ---- */

static void reply(struct group_op *op)
{
    struct http_req *r = op->u.r;
    char results[GROUP_PUTS_MAX * GROUP_RESULT_MAX], *end = results;

    for (const struct put *put = op->puts; put < op->puts + op->count; put++)
        end = group_result_encode(&put->result, end);
    phases_add_disk(r, &op->waits);
    vs_reply_begin(r, 200);
    http_reply_bytes(r, bytes_of(results, (size_t)(end - results)));
}

/* Counts the end of a put, or of a function that has counted itself in `running`.  The last one sends the response. */
static void part_done(struct group_op *op)
{
    struct http_req *r = op->u.r;

    if (--op->running > 0)
        return;
    disk_wait_stop(&op->wait);
    if (!r->dead)
        reply(op);
    http_req_drop(r);
}

/* Records a put's result. Its stage is freed at once, because admission control may hold other puts of the group back until
 * then. */
static void end_put(struct put *put, int status, const char *reason)
{
    put->result.status = status;
    put->result.reason = reason != NULL ? bytes_str(reason) : BYTES_NONE;
    put->result.text = bytes_str(put->text);
    stage_free(put->stage);
    put->stage = NULL;
    part_done(put->op);
}

static void fail_put(struct put *put, int rc)
{
    const char *reason;
    int status = upload_refusal(&put->op->u, rc, &reason, put->text, sizeof put->text);

    end_put(put, status, reason);
}

/* Ends a put without storing it, because the primary has abandoned the request. */
static void drop_put(struct put *put)
{
    end_put(put, 503, "busy");
}

static void on_written(struct needle_write *w, int rc)
{
    struct put *put = CONTAINER_OF(w, struct put, w);
    struct data_path *s = put->op->u.l->data;

    metric_observe_ns(&s->metrics.local_write_seconds, clock_mono_ns() - put->op->started_ns);
    stamps_seen(s->stamps, w->last_ns);
    put->op->waits = w->waits;
    put->result.last_ns = w->last_ns;
    if (rc != 0) {
        fail_put(put, rc);
        return;
    }
    put->result.bytes = put->stage != NULL ? (uint32_t)stage_bytes(put->stage) : 0;
    put->result.crc = w->data_crc;
    put->result.replaced = w->replaced;
    end_put(put, 201, NULL);
}

/* ---- one put ---- */

static void write_put(struct put *put)
{
    put->w.stage = put->stage;
    int rc = needle_write_start(&put->w);

    if (rc != 0)
        on_written(&put->w, rc);
}

/* Copies a put's data into its stage, and then starts the write.  If the stage has to wait, it calls this function again. */
static void stage_put(void *arg)
{
    struct put *put = arg;
    size_t taken = 0;

    if (put->op->u.r->dead) {
        drop_put(put);
        return;
    }
    int rc = put->rest.n > 0 ? stage_append(put->stage, put->rest, &taken) : 0;

    put->rest = rc == 0 ? BYTES_NONE : bytes_of(put->rest.p + taken, put->rest.n - taken);
    if (rc == 0)
        rc = stage_finish(put->stage);
    if (rc == 0)
        write_put(put);
    else if (rc != DFS_EAGAIN)
        fail_put(put, rc);
}

static void start_put(struct group_op *op, struct put *put, const struct group_put *sent)
{
    struct data_path *s = op->u.l->data;
    struct replica_params terms = op->u.terms;
    struct needle_write *w = &put->w;

    put->op = op;
    put->rest = sent->data;
    if (!stamp_is_credible(sent->stamp_ns)) {
        snprintf(put->text, sizeof put->text, REPLICA_CLOCK_ERROR, s->node->self_url);
        end_put(put, 400, "clock");
        return;
    }
    stamps_seen(s->stamps, sent->stamp_ns);
    terms.stamp_ns = sent->stamp_ns;
    terms.explicit_ts = sent->explicit_ts;
    replica_params_apply(&terms, w);
    w->store = s->store;
    w->loop = op->u.l->loop;
    w->fid = (struct fid){.volume_id = op->u.path.fid.volume_id, .key = sent->key, .cookie = sent->cookie};
    w->meta = sent->meta;
    w->privileged = true;
    w->done = on_written;
    if (sent->data.n == 0) {
        write_put(put);
        return;
    }
    int rc = stage_new(s->store, w->fid.volume_id, w->loop, true, upload_limit_bytes(&op->u), stage_put, put, &put->stage);

    if (rc != 0) {
        fail_put(put, rc);
        return;
    }
    stage_set_tenant(put->stage, request_tenant_id(op->u.r));
    stage_expect(put->stage, sent->data.n);
    stage_put(put);
}

/* ---- waiting for the disk ---- */

static bool is_moving(struct disk_wait *wait, uint64_t since_ms)
{
    struct group_op *op = CONTAINER_OF(wait, struct group_op, wait);

    return store_writes_are_moving(op->u.l->data->store, op->u.path.fid.volume_id, wait->began_ms, since_ms);
}

/* Drops the puts that admission control still holds back, after the primary has abandoned the request. Puts that have reached the
 * writer thread go on. */
static void drop_waiting(struct disk_wait *wait)
{
    struct group_op *op = CONTAINER_OF(wait, struct group_op, wait);

    op->running++; /* count this function as a put, so that the request cannot end during the iteration */
    for (struct put *put = op->puts; put < op->puts + op->count; put++)
        if (put->stage != NULL && put->w.stage == NULL && stage_waits_for_admission(put->stage))
            drop_put(put);
    part_done(op);
}

/* ---- the request ---- */

/* Decodes the body into `sent`.  Returns the number of puts, or 0 if the body is malformed or does not match the query's digest. */
static uint32_t decode(const struct group_op *op, struct group_put sent[GROUP_PUTS_MAX])
{
    char digest[GROUP_DIGEST_TEXT];
    struct bytes table;
    uint32_t count = group_decode(bytes_of(op->body, op->body_bytes), sent, &table);

    if (count == 0)
        return 0;
    group_table_digest(table, digest);
    return bytes_eq(request_group_digest(op->u.r), bytes_str(digest)) ? count : 0;
}

static void on_end(struct http_req *r)
{
    static const struct disk_wait_ops wait_ops = {is_moving, drop_waiting};
    struct group_op *op = r->user;
    struct group_put sent[GROUP_PUTS_MAX];
    uint32_t count = decode(op, sent);

    if (count == 0) {
        vs_reply_error(r, 400, "this group of replicated writes is malformed, or does not match its digest");
        return;
    }
    op->puts = http_req_alloc(r, count * sizeof *op->puts);
    if (op->puts == NULL) {
        vs_reply_error(r, 503, "out of memory");
        return;
    }
    metric_add(&vs_of(r)->metrics.groups_received, 1);
    metric_add(&vs_of(r)->metrics.grouped_puts_received, count);
    op->started_ns = clock_mono_ns();
    phases_received(r, op->started_ns);
    op->count = count;
    op->running = count + 1; /* this function counts too, so that the response waits until all puts have started */
    http_req_hold(r);
    disk_wait_start(&op->wait, r, &wait_ops);
    for (uint32_t i = 0; i < count; i++)
        start_put(op, &op->puts[i], &sent[i]);
    part_done(op);
}

static int on_body(struct http_req *r, struct bytes in, size_t *taken)
{
    struct group_op *op = r->user;

    CHECK(op->body != NULL && in.n <= r->head.content_length - op->body_bytes);
    memcpy(op->body + op->body_bytes, in.p, in.n);
    op->body_bytes += in.n;
    *taken = in.n;
    return 0;
}

static void on_close(struct http_req *r)
{
    struct group_op *op = r->user;

    upload_release(&op->u);
    free(op->body);
}

/* Prepares to receive the body of an admitted request.  Returns false after responding with an error. */
static bool begin(struct group_op *op)
{
    if (upload_begin_group(&op->u) != 0)
        return false;
    op->body = malloc(op->u.r->head.content_length);
    if (op->body == NULL)
        vs_reply_error(op->u.r, 503, "out of memory");
    return op->body != NULL;
}

static void on_admitted(struct http_req *r)
{
    if (begin(r->user))
        http_req_resume(r);
}

static bool is_valid(const struct upload *u)
{
    const struct http_head *h = &u->r->head;
    const struct replica_params *t = &u->terms;

    return u->replicate && t->generation != 0 && !t->relayed && !t->any_cookie && t->undo.count == 0 && t->fan_out.count == 0 &&
           !h->chunked && h->content_length > 0 && h->content_length <= GROUP_BYTES_MAX;
}

void vs_group_request(struct http_req *r, struct bytes path)
{
    struct group_op *op = http_req_alloc(r, sizeof *op);

    if (op == NULL) {
        vs_reply_error(r, 503, "out of memory");
        return;
    }
    op->q = (struct vs_request){on_body, on_end, on_close};
    r->user = op;
    if (upload_parse(&op->u, r, path) != 0)
        return;
    if (!is_valid(&op->u)) {
        vs_reply_error(r, 400, "a group must be a plain replicated write with a generation and a length of 1 to %u bytes",
                       GROUP_BYTES_MAX);
        return;
    }
    int rc = replica_admit(r, op->u.path.fid.volume_id, &op->u.terms, on_admitted);

    if (rc == 0)
        begin(op);
    else if (rc == DFS_EAGAIN)
        http_req_pause(r);
}
