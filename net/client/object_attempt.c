/* Builds the request of one attempt, and decides whether the response is the requested range of the right version. */
#include "net/client/object_attempt.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/delete_run.h"
#include "net/http/http_retry.h"
#include "net/http/http_util.h"
#include "net/range_list.h"
#include "net/submit.h"
#include "net/text/ascii.h"
#include "net/text/number_text.h"
#include "net/tls/encryption.h"
#include "net/tls/tls.h"

#define RANGE_LINES_MAX (OBJECT_READ_HEADERS_MAX + OBJECT_ETAG_MAX + 2 * NUMBER_TEXT_MAX + 32u)
#define TARGET_MAX      (1 + FID_TEXT_MAX + OBJECT_QUERY_MAX + 1 + OBJECT_SUBMIT_QUERY_MAX)

/* ---- errors ---- */

void object_record_error(struct object_op *op, int rc, const char *fmt, ...)
{
    va_list ap;

    if (rc == DFS_ENOTFOUND && op->rc != 0)
        return;
    op->rc = rc;
    va_start(ap, fmt);
    vsnprintf(op->error, sizeof op->error, fmt, ap);
    va_end(ap);
}

void object_record_failure(struct object_op *op, int rc, const char *why)
{
    static const char *const verbs[] = {"write", "overwrite", "read", "delete", "read"};
    const char *verb = op->req.verb != NULL ? op->req.verb : verbs[op->req.kind];
    bool lacks_key = op->status == 401 && !tokens_needed(object_is_read(op) ? TOKEN_READ : TOKEN_WRITE);
    char fid[FID_TEXT_MAX];

    fid_format(&op->fid, fid);
    if (op->addr == NULL)
        object_record_error(op, rc, "cannot %s %s: %s", verb, op->req.kind == OBJECT_WRITE ? "an object" : fid, why);
    else
        object_record_error(op, rc, "cannot %s %s at %.200s:%u: %s%s", verb, op->is_submit ? "an object" : fid, op->addr->host,
                            (unsigned)op->addr->port, why, lacks_key ? " (no signing key was found here: see -security)" : "");
}

/* ---- the headers of a response ---- */

static bool is_ranged(const struct object_op *op)
{
    return op->req.kind == OBJECT_READ && (op->req.offset != 0 || op->req.length != 0);
}

/* Removes a decimal number and the byte `end` from the front of *text; with `end` 0 the number must be all of the text. */
static bool take_number(struct bytes *text, char end, uint64_t *out)
{
    size_t n = 0;

    for (*out = 0; n < text->n && n < 18 && ascii_is_digit(text->p[n]); n++)
        *out = 10 * *out + (uint64_t)(text->p[n] - '0');
    if (n == 0 || n == text->n)
        return n > 0 && end == '\0';
    *text = bytes_of(text->p + n + 1, text->n - n - 1);
    return end != '\0' && text->p[-1] == end;
}

/* Whether Content-Range describes exactly the bytes that are still missing.  Sets *size_bytes to the size of the object. */
static bool has_missing_range(const struct object_op *op, const struct http_head *head, uint64_t *size_bytes)
{
    struct bytes text = http_header_get(head, "Content-Range"), unit;
    uint64_t first, last;

    return bytes_split(&text, ' ', &unit) && bytes_eq(unit, BYTES_LIT("bytes")) && take_number(&text, '-', &first) &&
           take_number(&text, '/', &last) && take_number(&text, '\0', size_bytes) && first == op->req.offset + op->got_bytes &&
           first <= last && last + 1 == (op->req.length != 0 ? op->req.offset + op->req.length : *size_bytes);
}

/* Whether the ETag is the CRC-32C of the body.  It is not if the object consists of chunks (the ETag is that of the manifest), or
 * is stored as gzip (the ETag is that of the stored bytes).  Only dfs signals the latter, by Vary, so other servers' ETags are not
 * relied on. */
static bool promises_crc(const struct http_head *head, struct bytes etag, uint32_t *crc)
{
    struct bytes server = http_header_get(head, "Server"), dfs = BYTES_LIT("dfs ");

    return server.n >= dfs.n && bytes_eq(bytes_of(server.p, dfs.n), dfs) && http_header_get(head, "X-File-Store").p == NULL &&
           http_header_get(head, "Vary").p == NULL && http_etag_crc(etag, crc);
}

/* The response starts at the first requested byte: it defines the version that a resumed attempt must find again. */
static void begin_version(struct object_op *op, const struct http_head *head, struct bytes etag, uint64_t size_bytes)
{
    bool is_strong = etag.n > 0 && etag.n < sizeof op->etag && etag.p[0] == '"';

    if (is_strong)
        memcpy(op->etag, etag.p, etag.n);
    op->etag[is_strong ? etag.n : 0] = '\0';
    op->size_bytes = size_bytes;
    op->got_bytes = 0;
    op->crc = 0;
    op->has_crc = op->req.kind == OBJECT_READ && !op->req.unchecked && !is_ranged(op) &&
                  promises_crc(head, etag, &op->promised_crc);
    /* The ETag of an object that the server joins does not cover its chunks. */
    op->is_resumable = op->req.resume != OBJECT_RESTART && is_strong && size_bytes != OBJECT_SIZE_UNKNOWN &&
                       http_header_get(head, "X-File-Store").p == NULL;
}

/* Returns 0 if the body of this 2xx response to a read may be passed to the caller. */
static int check_read_response(struct object_op *op, const struct http_head *head, bool *is_start)
{
    bool needs_etag = !op->req.unchecked || op->req.resume != OBJECT_RESTART || op->req.etag.n > 0;
    struct bytes etag = needs_etag ? http_header_get(head, "ETag") : BYTES_NONE;
    uint64_t size_bytes = head->has_length ? head->content_length : OBJECT_SIZE_UNKNOWN;
    bool is_resumed = op->got_bytes > 0;

    *is_start = !is_resumed || (head->status == 200 && op->req.resume == OBJECT_RESUME_OR_RESTART && !is_ranged(op));
    if (op->req.etag.n > 0 && !bytes_eq(etag, op->req.etag))
        return DFS_ECHANGED;
    if (!*is_start && !bytes_eq(etag, bytes_str(op->etag)))
        return DFS_ECHANGED;
    if (op->req.kind == OBJECT_READ && !head->has_length && !head->chunked)
        return DFS_EPROTO; /* a truncated body would go unnoticed */
    if (is_ranged(op) || !*is_start ? head->status != 206 || !has_missing_range(op, head, &size_bytes) : head->status != 200)
        return DFS_EPROTO;
    if (!*is_start)
        return size_bytes == op->size_bytes ? 0 : DFS_ECHANGED;
    begin_version(op, head, etag, size_bytes);
    return 0;
}

void object_attempt_on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct object_op *op = arg;
    bool is_start = false, ended = false;

    op->is_wanted = head->status >= 200 && head->status <= 299;
    if (!op->is_wanted) {
        struct bytes reason = http_header_get(head, "X-Dfs-Reason");

        op->retry_after_ms = http_retry_after_ms(head);
        op->has_reason = reason.n > 0;
        op->is_gone |= head->status == 404 && bytes_eq(reason, BYTES_LIT("needle"));
        op->lacks_copy = head->status == 416 || http_reason_lacks_copy(reason);
        op->lacks_volume = head->status == 404 && bytes_eq(reason, BYTES_LIT("volume"));
    }
    op->offers_submit = op->req.submit != NULL && http_header_get(head, SUBMIT_OFFER_HEADER).p != NULL;
    if (op->is_submit && op->is_wanted && fid_parse(http_header_get(head, SUBMIT_FID_HEADER), &op->fid) != 0)
        op->rejected_rc = DFS_EPROTO;
    if (!object_is_read(op)) {
        uint32_t crc;

        if (op->is_wanted && op->req.crc != NULL && !(http_etag_crc(http_header_get(head, "ETag"), &crc) && crc == *op->req.crc))
            op->rejected_rc = DFS_ECORRUPT;
        if (!bytes_u64(http_header_get(head, STORED_ON_HEADER), &op->stored_on))
            op->stored_on = 0;
        op->deletes_runs = op->req.kind == OBJECT_DELETE && http_header_get(head, DELETE_RUNS_HEADER).n > 0;
        is_start = op->is_wanted;
    } else {
        op->offers_lists = op->req.batch != NULL && http_header_get(head, RANGE_LIST_OFFER_HEADER).p != NULL;
        op->is_stale = http_header_get(head, STALE_HEADER).p != NULL;
        if (op->is_stale && !op->takes_stale)
            op->rejected_rc = DFS_ESTALE;
        else if (op->is_wanted)
            op->rejected_rc = check_read_response(op, head, &is_start);
    }
    if (op->rejected_rc != 0 || !is_start || op->req.head == NULL)
        return;
    op->ended = &ended;
    int rc = op->req.head(op, head);
    if (ended)
        return;
    op->ended = NULL;
    op->rejected_rc = rc;
    op->abort_rc = rc != DFS_ECORRUPT && !op->req.retry.is_persistent ? rc : 0;
}

/* ---- the body of a response ---- */

/* The number of bytes that a read must deliver, or OBJECT_SIZE_UNKNOWN. */
static uint64_t expected_bytes(const struct object_op *op)
{
    return op->req.length != 0 ? op->req.length : op->size_bytes - op->req.offset;
}

static int deliver(struct object_op *op, struct bytes in)
{
    uint64_t at = op->got_bytes;
    bool ended = false;

    if (in.n > expected_bytes(op) - at)
        return DFS_ECORRUPT;
    op->got_bytes += in.n;
    if (op->is_resumable) {
        op->failures = 0;
        op->progress_ms = loop_now_ms(op->client->loop);
    }
    if (op->has_crc)
        op->crc = crc32c(op->crc, in.p, in.n);
    if (op->req.take == NULL)
        return 0;
    op->ended = &ended;
    op->is_paused = true; /* object_resume() may already be called inside take() */
    int rc = op->req.take(op, at, in);
    if (ended)
        return 0;
    op->ended = NULL;
    op->is_paused &= rc == DFS_EAGAIN;
    if (rc < 0 && rc != DFS_EAGAIN)
        op->abort_rc = rc;
    return rc;
}

int object_attempt_on_body(void *arg, struct http_call *, struct bytes in)
{
    struct object_op *op = arg;
    struct bytes *response = op->req.response;

    if (op->rejected_rc != 0)
        return op->rejected_rc != DFS_EAGAIN ? op->rejected_rc : DFS_ECANCELLED;
    if (op->is_wanted && op->req.kind == OBJECT_READ)
        return deliver(op, in);
    if (!op->is_wanted || op->req.kind == OBJECT_DELETE)
        call_reason_add(&op->reason, in);
    if (response != NULL) {
        size_t n = in.n < op->req.response_cap - response->n ? in.n : op->req.response_cap - response->n;

        memcpy((char *)(uintptr_t)response->p + response->n, in.p, n);
        response->n += n;
    }
    return 0;
}

/* Whether a read has delivered all its bytes with the right checksum; records the failure if not. */
static bool is_intact(struct object_op *op)
{
    bool is_short = op->size_bytes != OBJECT_SIZE_UNKNOWN && op->got_bytes != expected_bytes(op);
    char fid[FID_TEXT_MAX];

    if (!is_short && (!op->has_crc || op->crc == op->promised_crc))
        return true;
    fid_format(&op->fid, fid);
    if (is_short)
        object_record_error(op, DFS_ECORRUPT, "%s at %.200s:%u is corrupt: received %" PRIu64 " of %" PRIu64 " bytes", fid,
                            op->addr->host, (unsigned)op->addr->port, op->got_bytes, expected_bytes(op));
    else
        object_record_error(op, DFS_ECORRUPT, "%s at %.200s:%u is corrupt: the received bytes have CRC %08x, its ETag is \"%08x\"",
                            fid, op->addr->host, (unsigned)op->addr->port, op->crc, op->promised_crc);
    return false;
}

bool object_attempt_finish(struct object_op *op, int call_rc, int status)
{
    int rc = op->abort_rc != 0 ? op->abort_rc : op->rejected_rc != 0 ? op->rejected_rc : call_rc;
    char why[CALL_REASON_TEXT_MAX];

    op->call = NULL;
    op->is_paused = false;
    op->status = status;
    op->call_rc = rc;
    if (rc == 0 && op->is_wanted && (op->req.kind != OBJECT_READ || is_intact(op)))
        return true;
    /* The bytes so far are wrong, complete, or of a version that may be gone: the next attempt cannot build on them. */
    if ((op->is_wanted && op->rejected_rc == 0 && (rc == 0 || rc == DFS_ECORRUPT || op->got_bytes == expected_bytes(op))) ||
        (op->req.resume == OBJECT_RESUME_OR_RESTART && (rc == DFS_ECHANGED || rc == DFS_EPROTO || status == 416)))
        op->is_resumable = false;
    if (op->abort_rc == 0 && op->rejected_rc == DFS_ESTALE) {
        op->stale_at = op->addr;
        object_record_failure(op, rc, "the replica is stale, so the file may have been overwritten or deleted");
    } else if ((rc != 0 || !op->is_wanted) && (op->stale_at == NULL || op->takes_stale || op->abort_rc != 0)) {
        call_reason_text(&op->reason, rc, status, why);
        if (op->abort_rc != 0 || (op->is_gone && op->rc == DFS_ENOVOLUME))
            op->rc = 0;
        if (rc == 0 && op->lacks_volume && !op->is_gone) /* which says nothing about the object */
            object_record_failure(op, DFS_ENOVOLUME, "404: the server does not have the volume");
        else
            object_record_failure(op, rc != 0 ? rc : status == 404 ? DFS_ENOTFOUND : DFS_EPROTO, why);
    }
    return false;
}

/* ---- the request ---- */

static void on_produce_failed(void *arg)
{
    http_call_cancel(((struct object_op *)arg)->call);
}

static int on_more(void *arg, struct http_call *, uint64_t at, struct bytes *out)
{
    struct object_op *op = arg;
    int rc = op->abort_rc != 0 ? DFS_EAGAIN : op->req.produce(op, at, out);

    if (rc != 0 && rc != DFS_EAGAIN) { /* a call cannot be cancelled while it sends */
        op->abort_rc = rc;
        loop_timer_init(&op->timer, op->client->loop, on_produce_failed, op);
        loop_timer_set(&op->timer, 0);
    }
    for (uint32_t i = 0; rc == 0 && i < op->req.body_count; i++)
        if (op->req.body[i].p == NULL && op->req.body[i].n > at && out->n > op->req.body[i].n - at)
            out->n = op->req.body[i].n - at;
    return rc;
}

/* A slow transfer does not use up the patience for an outage. */
static void on_progress(void *arg, uint32_t spent_ms)
{
    struct object_op *op = arg;

    op->moving_ms += spent_ms;
    op->progress_ms = min_u64(op->progress_ms + spent_ms, loop_now_ms(op->client->loop));
}

static size_t offer_room(void *arg, void **p)
{
    struct object_op *op = arg;

    return op->req.room(op, p);
}

/* With If-Range a server sends the whole new version of an object that has changed, which saves a request. */
static struct bytes range_lines(const struct object_op *op, char out[RANGE_LINES_MAX])
{
    const struct object_request *r = &op->req;
    bool has_if_range = !is_ranged(op) && r->resume == OBJECT_RESUME_OR_RESTART;
    char *w = out;

    CHECK(r->headers.n <= OBJECT_READ_HEADERS_MAX);
    if (r->headers.n > 0)
        w = mempcpy(w, r->headers.p, r->headers.n);
    w = stpcpy(w, "Range: bytes=");
    w += number_text_u64(r->offset + op->got_bytes, w);
    *w++ = '-';
    if (r->length != 0)
        w += number_text_u64(r->offset + r->length - 1, w);
    if (has_if_range)
        w = stpcpy(stpcpy(w, "\r\nIf-Range: "), op->etag);
    return bytes_of(out, (size_t)(stpcpy(w, "\r\n") - out));
}

static bool has_body(const struct object_request *r)
{
    for (uint32_t i = 0; i < r->body_count; i++)
        if (r->body[i].n > 0)
            return true;
    return false;
}

/* The small reads of gateways share a connection, and with TLS so do their writes and deletes.  The HTTP client checks the size of
 * the request.  That of the response is only expected, so a repeated read has a connection of its own. */
static bool should_multiplex(const struct object_op *op)
{
    const struct object_request *r = &op->req;

    if (op->resends > 0)
        return false;
    if (r->kind == OBJECT_READ)
        return r->retry.bytes != 0 && r->retry.bytes <= OBJECT_MUX_READ_BYTES_MAX;
    if (!tls_is_likely_towards(ADDR_OF_VOLUME_SERVER))
        return false;
    if (r->kind == OBJECT_DELETE)
        return r->trusts_absence; /* only a journal's garbage is deleted in this way */
    return r->kind == OBJECT_OVERWRITE && r->once;
}

static struct bytes format_target(const struct object_op *op, char out[TARGET_MAX])
{
    struct bytes query = op->req.query, assign = op->req.assign_query;
    char *w = out;

    if (op->is_submit) {
        w = stpcpy(w, SUBMIT_PATH);
    } else {
        *w++ = '/';
        w += fid_format(&op->fid, w);
    }
    if (query.n > 0)
        w = mempcpy(w, query.p, query.n);
    if (op->req.allow_stale) {
        *w++ = query.n > 0 ? '&' : '?';
        w = stpcpy(w, STALE_PARAMETER "=true");
    }
    if (op->is_submit && assign.n > 0) {
        *w++ = query.n > 0 ? '&' : '?';
        w = mempcpy(w, assign.p, assign.n);
    }
    return bytes_of(out, (size_t)(w - out));
}

bool object_may_be_plain(const struct object_request *r)
{
    return !r->is_of_gateway || (r->is_content && encryption_is_exempt(r->tenant));
}

void object_attempt_reset(struct object_op *op)
{
    op->is_wanted = op->is_stale = op->has_reason = op->lacks_volume = op->lacks_copy = op->is_lost = false;
    op->status = op->rejected_rc = 0;
    op->retry_after_ms = op->elsewhere_ms = 0;
    op->reason.n = 0;
    if (op->req.response != NULL)
        op->req.response->n = 0;
}

int object_attempt_start(struct object_op *op, const struct http_call_ops *ops)
{
    static const enum http_method methods[] = {HTTP_PUT, HTTP_PUT, HTTP_GET, HTTP_DELETE, HTTP_HEAD};
    const struct object_request *r = &op->req;
    char target[TARGET_MAX], range[RANGE_LINES_MAX];
    bool is_last = op->retries_max == 0 || (op->replica_count == 0 && r->locate == NULL);
    int rc = r->fill != NULL ? r->fill(op) : 0;

    struct http_call_request call = {
        .addr = op->addr,
        .method = r->form ? HTTP_POST : methods[r->kind],
        .target = format_target(op, target),
        .is_submit = op->is_submit,
        .headers = r->headers,
        .tenant = r->tenant,
        .body = r->body,
        .body_count = r->body_count,
        .more = r->produce != NULL ? on_more : NULL,
        .room = r->room != NULL ? offer_room : NULL,
        .on_progress = on_progress,
        .silence_ms = op->timeout_ms,
        .asks_progress = true,
        .has_large_response = r->kind == OBJECT_READ && r->retry.bytes >= HTTP_LARGE_CALL_BYTES,
        /* The HTTP client repeats a request without a body if a kept connection closes. */
        .fresh_connection = r->once && !has_body(r),
        .may_be_plain = object_may_be_plain(r),
        .multiplex = should_multiplex(op),
        .patient = r->kind != OBJECT_WRITE && !r->once && is_last,
        .offload = r->offload,
        .ops = ops,
        .arg = op,
    };
    if (r->is_of_gateway)
        encryption_note_gateway_volume(op->addr);
    if (!op->is_resumable)
        op->got_bytes = 0;
    if (is_ranged(op) || op->got_bytes > 0)
        call.headers = range_lines(op, range);
    object_attempt_reset(op);
    op->state = OBJECT_CALLING;
    if (rc == 0)
        rc = http_call_start(op->client->http, &call, &op->call);
    op->call_rc = rc;
    if (rc != 0)
        object_record_failure(op, rc, dfs_err_text(rc));
    return rc;
}
