/* Checks over HTTP whether another server has a volume, or a file with a given content. */
#include "volume/replica/replica_query.h"

#include <stdio.h>

#include "needle/crc.h"
#include "needle/err.h"

/* Notes whether the list of volumes was withheld: a /status response with X-Dfs-Reason is the minimal one for health probes. */
static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct replica_query *q = arg;
    q->withheld = q->about_volume && http_header_get(head, "X-Dfs-Reason").n != 0;
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct replica_query *q = arg;
    if (q->about_volume) {
        number_scan_feed(&q->volumes, in);
        return 0;
    }
    q->crc = crc32c(q->crc, in.p, in.n);
    q->bytes += in.n;
    return q->bytes <= q->wanted_bytes ? 0 : DFS_ECORRUPT;
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct replica_query *q = arg;
    if (rc == 0 && (status != 200 || q->withheld))
        rc = DFS_EPROTO;
    if (rc == 0 && q->about_volume)
        rc = q->volumes.has_wanted ? 0 : DFS_ENOVOLUME;
    else if (rc == 0)
        rc = q->bytes == q->wanted_bytes && q->crc == q->wanted_crc ? 0 : DFS_ECORRUPT;
    q->done(q, rc);
}

static const struct http_call_ops ops = {on_head, on_body, on_done};

static int ask(struct replica_query *q, struct http_client *c, const struct addr *at, struct bytes target, struct bytes headers,
               uint32_t deadline_ms)
{
    struct http_call *call;
    struct http_call_request req = {
        .addr = at,
        .method = HTTP_GET,
        .target = target,
        .headers = headers,
        .silence_ms = deadline_ms,
        .ops = &ops,
        .arg = q,
    };
    return http_call_start(c, &req, &call);
}

int replica_ask_volume(struct replica_query *q, struct http_client *c, const struct addr *at, uint32_t volume_id,
                       uint32_t deadline_ms)
{
    q->about_volume = true;
    q->volumes = (struct number_scan){.key = "\"Id\":", .wanted = volume_id};
    return ask(q, c, at, BYTES_LIT("/status"), BYTES_NONE, deadline_ms);
}

int replica_ask_content(struct replica_query *q, struct http_client *c, const struct addr *at, struct bytes path, uint64_t bytes,
                        uint32_t crc, bool compressed, uint32_t deadline_ms)
{
    char target[FID_TEXT_MAX + 16];
    int n = snprintf(target, sizeof target, "%.*s?cm=false", (int)path.n, path.p);
    if (n < 0 || (size_t)n >= sizeof target)
        return DFS_EINVAL;
    q->about_volume = false;
    q->bytes = 0;
    q->crc = 0;
    q->wanted_bytes = bytes;
    q->wanted_crc = crc;
    struct bytes headers = compressed ? BYTES_LIT("Accept-Encoding: gzip\r\n") : BYTES_NONE;
    return ask(q, c, at, bytes_of(target, (size_t)n), headers, deadline_ms);
}
