/* What all handlers share: path and query, headers, and the words of a refusal. */
#include "volume/http/handlers.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "needle/err.h"
#include "net/wire_phrases.h"
#include "volume/http/client_results.h"

#define ERROR_TEXT_MAX 1024u

struct bytes vs_keep(struct http_req *r, struct bytes b)
{
    char *p = http_req_alloc(r, b.n + 1);
    if (p == NULL)
        return BYTES_NONE;
    if (b.n > 0)
        memcpy(p, b.p, b.n);
    return bytes_of(p, b.n);
}

int vs_path(struct http_req *r, struct bytes *path)
{
    struct bytes raw = r->head.path;
    if (raw.n > VS_PATH_MAX) {
        vs_reply_error(r, 414, "path is longer than %u bytes", VS_PATH_MAX);
        return DFS_ETOOBIG;
    }
    if (memchr(raw.p, '%', raw.n) == NULL) {
        *path = raw;
        return 0;
    }
    char *out = http_req_alloc(r, raw.n + 1);
    size_t n;
    if (out == NULL || http_percent_decode(raw, false, out, &n) != 0) {
        vs_reply_error(r, 400, "bad escape in the path");
        return DFS_EINVAL;
    }
    *path = bytes_of(out, n);
    return 0;
}

int vs_params(struct http_req *r, struct http_params **params)
{
    *params = NULL;
    if (r->head.query.n == 0)
        return 0;
    struct http_params *p = http_req_alloc(r, sizeof *p);
    if (p == NULL) {
        vs_reply_error(r, 503, "out of memory");
        return DFS_ENOMEM;
    }
    http_params_init(p);
    int rc = http_params_parse(p, r->head.query);
    if (rc != 0) {
        http_params_release(p);
        vs_reply_error(r, rc == DFS_ENOMEM ? 503 : 400, "bad query: %s", dfs_err_text(rc));
        return rc;
    }
    *params = p;
    return 0;
}

/* ---- replies ---- */
void vs_etag(uint32_t crc, char out[VS_ETAG_BYTES])
{
    static const char hex[] = "0123456789abcdef";
    out[0] = out[9] = '"';
    for (int i = 0; i < 8; i++)
        out[1 + i] = hex[crc >> (28 - 4 * i) & 15];
}

void vs_reply_begin(struct http_req *r, int status)
{
    http_reply_begin(r, status);
    if (http_header_get(&r->head, REPLICA_HEADER).n > 0)
        http_reply_header(r, REPLICA_HEADER, BYTES_LIT(REPLICA_OFFER));
    phases_reply(r);
}

void vs_reply_empty(struct http_req *r, int status)
{
    vs_reply_begin(r, status);
    http_reply_bytes(r, BYTES_NONE);
}

void vs_reply_json(struct http_req *r, int status, struct bytes json)
{
    vs_reply_begin(r, status);
    http_reply_json_type(r);
    http_reply_bytes(r, json);
}

/* SeaweedFS's filer and gateways ask for another volume when a write is refused with 5xx, and some of them only when the text has
 * certain words for a passing cause.  So every such refusal ends with them. */
static void add_what_helps(const struct http_req *r, int status, char text[ERROR_TEXT_MAX])
{
    static const char words[] = "; " WIRE_UNAVAILABLE " now, " WIRE_TRY_AGAIN;
    bool changes = r->head.method != HTTP_GET && r->head.method != HTTP_HEAD;
    bool passes = status == 429 || (status >= 500 && status != 501);
    size_t n = strlen(text);
    if (!changes || !passes || strstr(text, WIRE_TRY_AGAIN) != NULL)
        return;
    if (n > ERROR_TEXT_MAX - sizeof words)
        n = ERROR_TEXT_MAX - sizeof words;
    memcpy(text + n, words, sizeof words);
}

/* reason: NULL for none; last_ns: 0 for none. */
static void refuse(struct http_req *r, int status, const char *reason, uint64_t last_ns, char text[ERROR_TEXT_MAX])
{
    client_results_error(r, status, reason, text);
    add_what_helps(r, status, text);
    vs_reply_begin(r, status);
    if (reason != NULL)
        http_reply_header(r, "X-Dfs-Reason", bytes_str(reason));
    /* 500 as from SeaweedFS, so that clients ask for another volume; but it passes when the copy is back or made again. */
    if (status == 500 && reason != NULL && strcmp(reason, "replicas") == 0)
        http_reply_header(r, "Retry-After", BYTES_LIT("5"));
    if (last_ns != 0)
        http_reply_headerf(r, "X-Dfs-Last-Ns", "%" PRIu64, last_ns);
    http_reply_error_body(r, status, bytes_str(text));
}

__attribute__((format(printf, 4, 0)))
static void reply_refused_v(struct http_req *r, int status, const char *reason, const char *fmt, va_list ap)
{
    char text[ERROR_TEXT_MAX] = "";
    vsnprintf(text, sizeof text, fmt, ap);
    refuse(r, status, reason, 0, text);
}

void vs_reply_error(struct http_req *r, int status, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    reply_refused_v(r, status, NULL, fmt, ap);
    va_end(ap);
}

void vs_reply_refused(struct http_req *r, int status, const char *reason, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    reply_refused_v(r, status, reason, fmt, ap);
    va_end(ap);
}

int vs_write_status(int rc, const char **reason)
{
    const char *dummy;
    if (reason == NULL)
        reason = &dummy;
    *reason = NULL;
    switch (rc) {
    case DFS_ENOVOLUME: /* another volume could take the write: clients take 4xx for their own mistake, and give up */
        *reason = "volume";
        return 500;
    case DFS_ENOTFOUND:
        *reason = "needle";
        return 404;
    case DFS_ECOOKIE:
        *reason = "cookie";
        return 403;
    case DFS_ELOADING:
        *reason = "loading";
        return 503;
    case DFS_EACCES:
    case DFS_EREADONLY:
        *reason = "readonly";
        return 500;
    case DFS_ESTALE:
        *reason = "stale";
        return 409;
    case DFS_EVERSION:
        *reason = "generation";
        return 503;
    case DFS_EFULL:
        *reason = "full";
        return 507;
    case DFS_ENOSPC:
        *reason = "space";
        return 507;
    case DFS_ETOOBIG:
        return 413;
    case DFS_EBUSY:
    case DFS_EAGAIN:
    case DFS_ENOMEM:
    case DFS_ENOFILES:
    case DFS_EUNAVAILABLE:
    case DFS_ECANCELLED:
        return 503;
    default:
        return 500;
    }
}

void vs_write_failed_text(struct data_path *s, uint32_t volume_id, int rc, char *out, size_t cap)
{
    struct volume_info info = {0};
    bool here = store_volume_info(s->store, volume_id, &info);
    switch (rc) {
    case DFS_ENOVOLUME:
        snprintf(out, cap, "volume %u not found on %s", volume_id, s->node->self_url);
        return;
    case DFS_ELOADING:
        snprintf(out, cap, "volume %u is still loading", volume_id);
        return;
    case DFS_EACCES:
        snprintf(out, cap, "volume %u is read only: %s", volume_id, dfs_err_text(rc));
        return;
    case DFS_EREADONLY:
        snprintf(out, cap, "volume %u is read only%s%s", volume_id, info.reason[0] != '\0' ? ": " : "", info.reason);
        return;
    case DFS_EFULL:
        if (info.logical_bytes < store_size_limit(s->store) && info.reason[0] != '\0')
            snprintf(out, cap, "volume %u is full: %s", volume_id, info.reason);
        else
            snprintf(out, cap, "volume %u is full: %" PRIu64 " of %" PRIu64 " bytes", volume_id, info.logical_bytes,
                     store_size_limit(s->store));
        return;
    case DFS_ENOSPC: {
        struct location_info loc;
        memset(&loc, 0, sizeof loc);
        if (here && info.location_index < store_location_count(s->store))
            store_location_info(s->store, info.location_index, &loc);
        snprintf(out, cap, "no space left for volume %u in '%s': %" PRIu64 " bytes free", volume_id,
                 loc.dir != NULL ? loc.dir : "?", loc.free_bytes);
        return;
    }
    case DFS_ECOOKIE:
        snprintf(out, cap, "failed to write to local disk: mismatching cookie");
        return;
    case DFS_ESTALE:
        snprintf(out, cap, "volume %u has a newer version of this file", volume_id);
        return;
    case DFS_EVERSION:
        snprintf(out, cap, "volume %u is in a replica set that the sender does not know", volume_id);
        return;
    default:
        snprintf(out, cap, "failed to write to local disk: %s", dfs_err_text(rc));
    }
}

int vs_write_refusal(struct data_path *s, uint32_t volume_id, int rc, const char **reason, char *text, size_t cap)
{
    int status = vs_write_status(rc, reason);
    bool refused = status < 500 || rc == DFS_ENOVOLUME || dfs_err_is_unwritable(rc);
    vs_write_failed_text(s, volume_id, rc, text, cap);
    server_metrics_event(&s->metrics, refused ? EVENT_WRITE_REFUSED : EVENT_WRITE_LOCAL);
    return status;
}

void vs_reply_write_failed(struct http_req *r, uint32_t volume_id, int rc, uint64_t last_ns)
{
    char text[ERROR_TEXT_MAX];
    const char *reason;
    int status = vs_write_refusal(vs_of(r), volume_id, rc, &reason, text, sizeof text);
    refuse(r, status, reason, last_ns, text);
}
