/* An operation is a row of rounds.  In each a write has one id and its server; the others have the places of the volume, one after
 * the other.  begin() starts a round, failed() decides what follows a try, over() is the only end. */
#include "net/client/object_client.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/http/http_retry.h"
#include "net/http/http_util.h"

static bool has_content(const struct object_op *op)
{
    return op->req.kind == OBJECT_WRITE || op->req.kind == OBJECT_OVERWRITE;
}

static void over(struct object_op *op)
{
    op->req.done(op, op->rc);
}

/* Keeps why a try failed.  That one place has no such object says little when another one could not be asked: the first reason
 * stays then, and a caller is not told that the object is gone. */
static void note(struct object_op *op, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
static void note(struct object_op *op, int rc, const char *fmt, ...)
{
    va_list ap;

    if (rc == DFS_ENOTFOUND && op->rc != 0)
        return;
    op->rc = rc;
    va_start(ap, fmt);
    vsnprintf(op->error, sizeof op->error, fmt, ap);
    va_end(ap);
}

/* "cannot write 3,01637037d6 at 127.0.0.1:8080: 500 {...}" */
static void note_refusal(struct object_op *op, int rc, int call_rc)
{
    static const char *const verbs[] = {"write", "overwrite", "read", "delete"};
    char fid[FID_TEXT_MAX], reason[CALL_REASON_TEXT_MAX];
    bool lacks_key = op->status == 401 && !tokens_needed(op->req.kind == OBJECT_READ ? TOKEN_READ : TOKEN_WRITE);

    fid_format(&op->fid, fid);
    call_reason_text(&op->reason, call_rc, op->status, reason);
    note(op, rc, "cannot %s %s at %.200s:%u: %s%s", op->req.verb != NULL ? op->req.verb : verbs[op->req.kind], fid, op->addr->host,
         (unsigned)op->addr->port, reason, lacks_key ? " (no signing key was found here: see -security)" : "");
}

/* ---- one try: a request to a server ---- */

static bool is_range_asked_for(const struct object_op *op, const struct http_head *head)
{
    struct bytes v = http_header_get(head, "Content-Range"), unit = BYTES_LIT("bytes ");
    size_t n = strlen(op->range);

    return v.n > unit.n + n && bytes_eq(bytes_of(v.p, unit.n), unit) && memcmp(v.p + unit.n, op->range, n) == 0 &&
           v.p[unit.n + n] == '/';
}

static bool is_wanted(const struct object_op *op, const struct http_head *head)
{
    if (op->req.kind != OBJECT_READ)
        return head->status >= 200 && head->status <= 299;
    if (!head->has_length && !head->chunked)
        return false; /* nobody could tell whether all of it came */
    return op->req.length == 0 ? head->status == 200 : head->status == 206 && is_range_asked_for(op, head);
}

/* The CRC-32C of the body, from its ETag.  False when that tells nothing of it: it is none of ours, the file is made of chunks (the
 * ETag is that of their list), or it is stored as gzip (the ETag is that of what is stored).  Only dfs says the latter, by Vary, so
 * other servers' tags are not relied on. */
static bool promises_crc(const struct http_head *head, uint32_t *crc)
{
    struct bytes server = http_header_get(head, "Server"), dfs = BYTES_LIT("dfs ");

    return server.n >= dfs.n && bytes_eq(bytes_of(server.p, dfs.n), dfs) && http_header_get(head, "X-File-Store").p == NULL &&
           http_header_get(head, "Vary").p == NULL && http_etag_crc(http_header_get(head, "ETag"), crc);
}

static bool rejects_stale(const struct object_op *op)
{
    return op->is_stale && !op->takes_stale;
}

static void on_head(void *arg, struct http_call *call, const struct http_head *head)
{
    struct object_op *op = arg;

    (void)call;
    op->retry_after_ms = http_retry_after_ms(head);
    op->is_stale = op->req.kind == OBJECT_READ && http_header_get(head, STALE_HEADER).p != NULL;
    op->is_gone |= head->status == 404 && bytes_eq(http_header_get(head, "X-Dfs-Reason"), BYTES_LIT("needle"));
    op->is_answer = !rejects_stale(op) && is_wanted(op, head);
    if (!op->is_answer || op->req.kind != OBJECT_READ)
        return;
    op->has_crc = !op->req.unchecked && op->req.length == 0 && promises_crc(head, &op->promised_crc);
    if (op->req.head != NULL)
        op->req.head(op, head);
}

static int on_body(void *arg, struct http_call *call, struct bytes in)
{
    struct object_op *op = arg;
    uint64_t at = op->got_bytes;

    (void)call;
    if (rejects_stale(op))
        return DFS_ESTALE;
    if (!op->is_answer) {
        call_reason_add(&op->reason, in);
        return 0;
    }
    if (op->req.kind != OBJECT_READ)
        return 0;
    if (op->req.length != 0 && in.n > op->req.length - at)
        return DFS_ECORRUPT;
    op->got_bytes += in.n;
    if (op->has_crc)
        op->crc = crc32c(op->crc, in.p, in.n);
    int rc = op->req.take != NULL ? op->req.take(op, at, in) : 0;
    op->is_given_up = rc < 0 && rc != DFS_EAGAIN;
    return rc;
}

/* Whether what was read is what was promised; says so if not. */
static bool is_whole(struct object_op *op)
{
    bool is_short = op->req.length != 0 && op->got_bytes != op->req.length;
    char fid[FID_TEXT_MAX];

    if (!is_short && (!op->has_crc || op->crc == op->promised_crc))
        return true;
    fid_format(&op->fid, fid);
    if (is_short)
        note(op, DFS_ECORRUPT, "%s at %.200s:%u is corrupt: %" PRIu64 " bytes came of %" PRIu64, fid, op->addr->host,
             (unsigned)op->addr->port, op->got_bytes, op->req.length);
    else
        note(op, DFS_ECORRUPT, "%s at %.200s:%u is corrupt: what came has CRC %08x, its ETag is \"%08x\"", fid, op->addr->host,
             (unsigned)op->addr->port, op->crc, op->promised_crc);
    return false;
}

static bool may_go_elsewhere(const struct object_op *op, int call_rc)
{
    int status = op->status;

    if (call_rc != 0)
        return call_rc != DFS_ECANCELLED && !op->is_given_up;
    if (has_content(op))
        return http_write_elsewhere(status, bytes_of(op->reason.text, op->reason.n));
    /* 3xx: it has the volume no more, and says who has. */
    return op->is_answer || status == 404 || (status >= 300 && status <= 399) || http_write_elsewhere(status, BYTES_NONE);
}

/* Whether a try that may go elsewhere has failed as it does when a server is lost: that one, or one with a replica. */
static bool looks_like_outage(const struct object_op *op, int call_rc)
{
    if (call_rc != 0)
        return call_rc != DFS_ECORRUPT && call_rc != DFS_EPROTO;
    return op->status >= (op->req.kind == OBJECT_READ ? 502 : 500);
}

static bool ride_out(struct object_op *op);
static void failed(struct object_op *op, bool again);
static int send_request(struct object_op *op);

static void note_stale(struct object_op *op)
{
    char fid[FID_TEXT_MAX];

    fid_format(&op->fid, fid);
    op->stale_at = op->addr;
    note(op, DFS_ESTALE, "cannot %s %s at %.200s:%u: the replica is stale, so the file may have been overwritten or deleted",
         op->req.verb != NULL ? op->req.verb : "read", fid, op->addr->host, (unsigned)op->addr->port);
}

/* After a failed try: true if a stale response of this round has ended the operation, or is being fetched as the last resort. */
static bool settle_stale(struct object_op *op)
{
    if (op->stale_at == NULL || op->takes_stale || op->is_given_up)
        return false;
    if (op->is_gone) { /* a current replica overrules a stale one */
        char fid[FID_TEXT_MAX];

        fid_format(&op->fid, fid);
        op->rc = 0;
        op->status = 404;
        note(op, DFS_ENOTFOUND, "cannot read %s: only a stale replica still has it", fid);
        over(op);
        return true;
    }
    if (!op->req.allow_stale || op->place_count > 0)
        return false;
    op->addr = op->stale_at;
    op->takes_stale = true;
    op->resends++;
    if (send_request(op) != 0)
        over(op);
    return true;
}

static void on_done(void *arg, struct http_call *call, int rc, int status)
{
    struct object_op *op = arg;
    bool again;

    op->resends += http_call_waits(call);
    op->call = NULL;
    op->status = status;
    bool deleted_before = op->req.kind == OBJECT_DELETE && status == 404 && op->outage_ms != 0; /* by a try that seemed to fail */
    if (rc == 0 && (deleted_before || (op->is_answer && (op->req.kind != OBJECT_READ || is_whole(op))))) {
        op->rc = 0;
        over(op);
        return;
    }
    if (rejects_stale(op)) {
        rc = DFS_ESTALE;
        note_stale(op);
    } else if ((rc != 0 || !op->is_answer) && (op->stale_at == NULL || op->takes_stale || op->is_given_up)) {
        note_refusal(op, rc != 0 ? rc : status == 404 ? DFS_ENOTFOUND : DFS_EPROTO, rc);
    }
    if (settle_stale(op))
        return;
    again = may_go_elsewhere(op, rc);
    if (op->req.kind == OBJECT_WRITE && rc == 0 && again)
        op->elsewhere_ms = http_elsewhere_after_ms(op->retry_after_ms);
    if (!again || !looks_like_outage(op, rc) || !ride_out(op))
        failed(op, again);
}

static const struct http_call_ops call_ops = {on_head, on_body, on_done};

/* To op->addr. */
static int send_request(struct object_op *op)
{
    static const enum http_method methods[] = {HTTP_PUT, HTTP_PUT, HTTP_GET, HTTP_DELETE};
    const struct object_request *r = &op->req;
    char target[1 + FID_TEXT_MAX + OBJECT_QUERY_MAX], range[sizeof op->range + 16];
    int rc = r->fill != NULL ? r->fill(op) : 0;

    target[0] = '/';
    size_t n = 1 + fid_format(&op->fid, target + 1);
    if (r->query.n > 0)
        memcpy(target + n, r->query.p, r->query.n);
    struct http_call_request call = {
        .addr = op->addr,
        .method = r->form ? HTTP_POST : methods[r->kind],
        .target = bytes_of(target, n + r->query.n),
        .headers = r->headers,
        .body = r->body,
        .body_count = r->body_count,
        .deadline_ms = op->client->timeout_ms,
        .patient = r->kind != OBJECT_WRITE && (op->place_count == 0 || op->client->retries == 0),
        .ops = &call_ops,
        .arg = op,
    };
    if (r->length != 0) {
        snprintf(op->range, sizeof op->range, "%" PRIu64 "-%" PRIu64, r->offset, r->offset + r->length - 1);
        call.headers = bytes_of(range, (size_t)snprintf(range, sizeof range, "Range: bytes=%s\r\n", op->range));
    }
    op->is_answer = op->is_given_up = op->is_stale = op->has_crc = false;
    op->got_bytes = op->retry_after_ms = 0;
    op->crc = 0;
    op->reason.n = 0;
    if (rc == 0)
        rc = http_call_start(op->client->http, &call, &op->call);
    if (rc != 0)
        note_refusal(op, rc, rc);
    return rc;
}

/* ---- where to ask ---- */

static void on_assigned(struct master_assign *a, int rc)
{
    struct object_op *op = CONTAINER_OF(a, struct object_op, ask.assign);

    op->resends += a->resends;
    if (rc != 0) {
        note(op, rc, "cannot assign a file id: %s", a->reply.error);
        if (op->outage_ms == 0 || rc != DFS_ENOSPC || !ride_out(op))
            failed(op, rc == DFS_ENOSPC);
        return;
    }
    op->fid = a->reply.fid;
    op->addr = a->addr;
    op->id_count = a->reply.count;
    if (send_request(op) != 0)
        over(op);
}

static int assign(struct object_op *op)
{
    struct master_assign *a = &op->ask.assign;
    int rc;

    a->query = op->req.assign_query;
    a->done = on_assigned;
    rc = master_assign_start(op->client->masters, a);
    if (rc != 0)
        note(op, rc, "cannot assign a file id: %s", a->reply.error);
    return rc;
}

static int ask_next_place(struct object_op *op)
{
    op->addr = op->places[--op->place_count];
    return send_request(op);
}

static int retry_at_next_place(struct object_op *op)
{
    op->resends++;
    return ask_next_place(op);
}

static void on_looked_up(struct master_lookup *l, int rc)
{
    struct object_op *op = CONTAINER_OF(l, struct object_op, ask.lookup);

    if (rc != 0) {
        /* Its server may be down: that says nothing of the object. */
        note(op, rc == DFS_ENOTFOUND ? DFS_ENOVOLUME : rc, "cannot look up a volume: %s", l->error);
        if (op->outage_ms == 0 || rc != DFS_ENOTFOUND || !ride_out(op))
            failed(op, rc == DFS_ENOTFOUND);
        return;
    }
    op->is_looked_up = true;
    op->place_count = master_client_places(op->client->masters, op->fid.volume_id, op->places);
    CHECK(op->place_count > 0);
    if (ask_next_place(op) != 0)
        over(op);
}

static int look_up(struct object_op *op)
{
    struct master_lookup *l = &op->ask.lookup;
    int rc;

    *l = (struct master_lookup){.volume_id = op->fid.volume_id, .done = on_looked_up};
    rc = master_lookup_start(op->client->masters, l);
    if (rc != 0)
        note(op, rc, "cannot look up volume %u: %s", op->fid.volume_id, l->error);
    return rc;
}

/* ---- rounds ---- */

static int begin(struct object_op *op)
{
    op->rc = op->status = 0;
    op->elsewhere_ms = 0;
    op->stale_at = NULL;
    op->takes_stale = op->is_gone = false;
    if (op->req.query.n > OBJECT_QUERY_MAX) {
        note(op, DFS_ETOOBIG, "cannot send a query of %zu bytes", op->req.query.n);
        return op->rc;
    }
    if (op->retries == 0 && op->outage_ms == 0 && op->addr != NULL)
        return send_request(op);
    if (op->req.kind == OBJECT_WRITE)
        return assign(op);
    op->place_count = master_client_places(op->client->masters, op->fid.volume_id, op->places);
    return op->place_count > 0 ? ask_next_place(op) : look_up(op);
}

static void on_again(void *arg)
{
    struct object_op *op = arg;
    if (begin(op) != 0)
        over(op);
}

static void begin_after(struct object_op *op, uint64_t ms)
{
    op->resends++;
    loop_timer_init(&op->again, op->client->loop, on_again, op);
    loop_timer_set(&op->again, ms);
}

/* Whether the operation goes on through an outage, at the next place or in another round. */
static bool ride_out(struct object_op *op)
{
    struct master_client *masters = op->client->masters;
    uint64_t now_ms = loop_now_ms(op->client->loop);
    bool is_first = op->outage_ms == 0;

    if (!master_client_has_group(masters) || (op->req.is_stopped != NULL && op->req.is_stopped()))
        return false;
    if (is_first)
        op->outage_ms = now_ms;
    if (op->req.kind != OBJECT_WRITE)
        master_client_forget(masters, op->fid.volume_id);
    if (op->place_count > 0)
        return retry_at_next_place(op) == 0;
    if (!master_client_outage_may_end(masters, now_ms - op->outage_ms))
        return false;
    begin_after(op, is_first ? OBJECT_PAUSE_FIRST_MS : OBJECT_OUTAGE_PAUSE_MS);
    return true;
}

/* Another round, unless they are used up or it would be a longer wait than for an answer. */
static bool begin_later(struct object_op *op, uint64_t ms)
{
    if (op->retries == op->client->retries)
        return false;
    for (uint32_t i = 0; i < op->retries && ms < OBJECT_PAUSE_MAX_MS; i++)
        ms *= 2;
    if (ms < op->elsewhere_ms)
        ms = op->elsewhere_ms;
    if (ms >= op->client->timeout_ms)
        return false;
    op->retries++;
    begin_after(op, ms);
    return true;
}

/* again: somebody else may do it, or the same a little later. */
static void failed(struct object_op *op, bool again)
{
    struct master_client *masters = op->client->masters;
    uint32_t volume_id = op->fid.volume_id;
    bool is_missing = op->rc == DFS_ENOTFOUND && op->status == 404; /* at every place that is known */

    if (op->req.kind != OBJECT_WRITE)
        master_client_forget(masters, volume_id);
    if (!again || (op->client->retries == 0 && op->stale_at == NULL)) {
        over(op);
    } else if (op->place_count > 0) {
        if (retry_at_next_place(op) != 0)
            over(op);
    } else if (is_missing && (op->is_looked_up || master_client_places(masters, volume_id, op->places) > 0)) {
        over(op); /* the masters named these places just now */
    } else if (!begin_later(op, is_missing ? 0 : OBJECT_PAUSE_FIRST_MS)) {
        over(op);
    }
}

/* ---- a client ---- */

int object_client_open(struct object_client *c, const char *masters, bool use_public_url,
                       const struct http_client_options *connections, char error[OBJECT_ERROR_MAX])
{
    struct master_client_options mo = {
        .loop = c->loop, .masters = masters, .timeout_ms = c->timeout_ms, .use_public_url = use_public_url};
    struct http_client_options ho;
    int rc;

    http_client_options_init(&ho);
    if (connections != NULL)
        ho = *connections;
    ho.loop = c->loop;
    rc = http_client_new(&ho, &c->http);
    if (rc != 0) {
        snprintf(error, OBJECT_ERROR_MAX, "cannot make a client: %s", dfs_err_text(rc));
        return rc;
    }
    mo.http = c->http;
    rc = master_client_new(&mo, &c->masters, error);
    if (rc != 0)
        object_client_close(c);
    return rc;
}

void object_client_close(struct object_client *c)
{
    http_client_free(c->http);
    master_client_free(c->masters);
    c->http = NULL;
    c->masters = NULL;
}

void object_query_add(char *query, size_t cap, const char *key, const char *value)
{
    size_t n = strlen(query);
    if (value != NULL && value[0] != '\0')
        snprintf(query + n, cap - n, "%s%s=%s", n > 0 ? "&" : "", key, value);
}

int object_start(const struct object_client *c, struct object_op *op)
{
    op->client = c;
    op->fid = op->req.fid;
    op->addr = op->req.addr;
    op->place_count = op->retries = op->resends = 0;
    op->is_looked_up = false;
    op->id_count = op->outage_ms = 0;
    return begin(op);
}
