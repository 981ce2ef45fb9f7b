/* Turns each operation of the benchmark into a request to the cluster client, and generates and verifies its content. */
#include "bench/load/load_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "bench/load/interrupt.h"
#include "bench/load/payload.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

/* The key of an object's content for payload_fill() and payload_matches(). */
static uint64_t content_key(uint64_t seed, uint64_t id, uint64_t version)
{
    /* Two ids of one seed and version never share a key. */
    return rand_mix64(seed + (version - 1) * 0x9e3779b97f4a7c15ull) ^ id;
}

/* ---- texts ---- */

static struct bytes upload_headers(const struct load_worker *w)
{
    return w->o->weed_writes ? w->form.headers : BYTES_LIT("Content-Type: application/octet-stream\r\n");
}

/* The values were checked to be names, numbers and times; none needs escaping. */
void load_ops_prepare(struct load_worker *w)
{
    const struct load_options *o = w->o;
    snprintf(w->assign_query, sizeof w->assign_query, "count=%u", o->assign_batch > 1 ? o->assign_batch : 1u);
    object_query_add(w->assign_query, sizeof w->assign_query, "collection", o->collection);
    object_query_add(w->assign_query, sizeof w->assign_query, "replication", o->replication);
    object_query_add(w->assign_query, sizeof w->assign_query, "ttl", o->ttl);
    object_query_add(w->assign_query, sizeof w->assign_query, "disk", o->disk);
    object_query_add(w->upload_query + 1, sizeof w->upload_query - 1, "ttl", o->ttl);
    object_query_add(w->upload_query + 1, sizeof w->upload_query - 1, "fsync", o->fsync ? "true" : "");
    if (w->upload_query[1] != '\0')
        w->upload_query[0] = '?';
    object_form_init(&w->form, ".", BYTES_LIT("image/bench")); /* named and typed as by `weed benchmark` */
    snprintf(w->sampled_headers, sizeof w->sampled_headers, "%.*s" HTTP_TIMING_REQUEST, BYTES_SHOWN(upload_headers(w), 256));
}

/* ---- content ---- */

static uint64_t content_id(const struct load_op *op, const struct fid *fid)
{
    return op->content_id != 0 ? op->content_id : fid->key;
}

static uint64_t upload_bytes(const struct load_slot *s)
{
    bool is_longer = s->worker->o->weed_writes && s->op.kind == LOAD_WRITE;
    return is_longer ? payload_bytes(content_id(&s->op, &s->object.fid), s->op.size_bytes) : s->op.size_bytes;
}

int load_slot_fill(struct load_slot *s, uint64_t key, size_t bytes)
{
    if (s->sample.weight != 0 && s->op.kind == LOAD_WRITE && s->worker->o->s3 == NULL)
        s->sample.assigned_ns = clock_mono_ns();
    if (bytes > s->body_cap) {
        char *p = realloc(s->body, bytes);
        if (p == NULL)
            return DFS_ENOMEM;
        s->body = p;
        s->body_cap = bytes;
    }
    payload_fill(key, 0, s->body, bytes);
    s->parts[1] = bytes_of(s->body, bytes);
    if (s->sample.weight != 0)
        s->sample.sent_ns = clock_mono_ns();
    return 0;
}

static int fill(struct object_op *object)
{
    struct load_slot *s = CONTAINER_OF(object, struct load_slot, object);

    return load_slot_fill(s, content_key(s->worker->o->seed, content_id(&s->op, &object->fid), s->op.version), upload_bytes(s));
}

static uint64_t expected_bytes(const struct load_op *op)
{
    return op->length_bytes != 0 ? op->length_bytes : op->size_bytes;
}

void load_slot_compare(struct load_slot *s, uint64_t at, struct bytes in)
{
    struct load_worker *w = s->worker;

    if (!s->op.foreign && at + in.n <= expected_bytes(&s->op) && !s->corrupt && !s->op.no_verify && !w->o->no_verify) {
        /* Reading the clock costs more than comparing a small piece: one of many is timed. */
        bool is_timed = w->verified_pieces++ % LOAD_TIMED_PIECES == 0;
        uint64_t begun = is_timed ? clock_thread_cpu_ns() : 0;
        s->corrupt = !payload_matches(s->content_key, s->op.offset_bytes + at, in.p, in.n);
        w->verified_bytes += in.n;
        if (is_timed) {
            w->timed_ns += clock_thread_cpu_ns() - begun;
            w->timed_bytes += in.n;
        }
    }
}

static int compare(struct object_op *object, uint64_t at, struct bytes in)
{
    load_slot_compare(CONTAINER_OF(object, struct load_slot, object), at, in);
    return 0;
}

/* ---- an operation ---- */

/* The end of a phase shortens the pause before a second id, but an operation that has begun still waits for an outage to end. */
static bool stop_waiting(struct object_op *object, bool for_outage)
{
    const struct load_slot *s = CONTAINER_OF(object, struct load_slot, object);

    return interrupt_came() || (!for_outage && __atomic_load_n(&s->worker->phase->stopped, __ATOMIC_RELAXED));
}

static void on_done(struct object_op *object, int rc)
{
    struct load_slot *s = CONTAINER_OF(object, struct load_slot, object);
    struct load_phase *p = s->worker->phase;

    s->op.fid = object->fid;
    s->server = object->addr;
    s->retries = object->resends;
    if (rc == 0 && s->op.kind == LOAD_WRITE)
        s->op.size_bytes = upload_bytes(s);
    if (s->op.foreign)
        s->op.size_bytes = object->got_bytes; /* as its response announced */
    if (rc == 0 && s->op.kind == LOAD_READ && (s->corrupt || object->got_bytes != expected_bytes(&s->op)))
        rc = DFS_ECORRUPT;
    if (rc == DFS_ECORRUPT) {
        char fid[FID_TEXT_MAX];
        fid_format(&object->fid, fid);
        load_phase_error(p, s->op.kind, "%s at %.200s:%u is corrupt: %" PRIu64 " bytes came that are not what was written", fid,
                         object->addr->host, (unsigned)object->addr->port, object->got_bytes);
    } else if (rc != 0) {
        load_phase_error(p, s->op.kind, "%s", object->error);
    }
    load_slot_ended(s, rc);
}

static int on_head(struct object_op *object, const struct http_head *head)
{
    load_sample_head(CONTAINER_OF(object, struct load_slot, object), head);
    return 0;
}

static void start(struct load_slot *s)
{
    int rc;

    if (s->sample.weight != 0) {
        s->object.req.headers = bytes_str(s->object.req.body != NULL ? s->worker->sampled_headers : HTTP_TIMING_REQUEST);
        s->object.req.head = on_head;
    }
    s->object.req.done = on_done;
    s->object.req.stop_waiting = stop_waiting;
    rc = object_start(&s->worker->client, &s->object);
    if (rc != 0)
        on_done(&s->object, rc);
}

static void set_upload(struct load_slot *s, enum object_kind kind)
{
    struct load_worker *w = s->worker;
    bool is_form = w->o->weed_writes;

    s->parts[0] = w->form.pieces[0];
    s->parts[2] = w->form.pieces[2];
    s->object.req = (struct object_request){
        .kind = kind,
        .fid = s->op.fid,
        .query = bytes_str(w->upload_query),
        .headers = upload_headers(w),
        .body = is_form ? s->parts : s->parts + 1,
        .body_count = is_form ? 3 : 1,
        .form = is_form,
        .fill = fill,
    };
}

static void begin_write(struct load_slot *s)
{
    set_upload(s, OBJECT_WRITE);
    s->object.req.ids = &s->worker->ids;
    if (s->worker->o->submit) {
        s->object.req.submit = &s->worker->servers;
        s->op.content_id = rand_u64() | 1; /* the content is sent before the key is known */
        s->parts[1] = (struct bytes){.n = upload_bytes(s)}; /* the client decides by the length; fill() supplies the bytes */
    }
    if (s->query_n == 0 || s->query_size_bytes != s->op.size_bytes) {
        s->query_n = (size_t)snprintf(s->query, sizeof s->query, "%s&dataSize=%" PRIu64, s->worker->assign_query,
                                      s->op.size_bytes);
        s->query_size_bytes = s->op.size_bytes;
    }
    s->object.req.assign_query = bytes_of(s->query, s->query_n);
    start(s);
}

void load_slot_begin(struct load_slot *s)
{
    const struct load_op *op = &s->op;

    s->corrupt = false;
    load_sample_begin(s);
    if (s->worker->o->s3 != NULL) {
        load_s3_begin(s);
        return;
    }
    switch (op->kind) {
    case LOAD_WRITE:
        begin_write(s);
        return;
    case LOAD_READ:
        s->content_key = content_key(s->worker->o->seed, content_id(op, &op->fid), op->version);
        s->object.req = (struct object_request){
            .kind = OBJECT_READ,
            .fid = op->fid,
            .offset = op->offset_bytes,
            .length = op->length_bytes,
            .unchecked = !op->foreign,
            .take = compare,
        };
        break;
    case LOAD_DELETE:
        s->object.req = (struct object_request){.kind = OBJECT_DELETE, .fid = op->fid};
        break;
    case LOAD_OVERWRITE:
    case LOAD_KINDS:
        set_upload(s, OBJECT_OVERWRITE);
        break;
    }
    start(s);
}
