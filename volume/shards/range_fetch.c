/* Fetches one range of one shard. The buffer is allocated when the response begins, so a silent holder takes no memory. */
#include "volume/shards/range_fetch.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/load/tenant.h"
#include "net/slow_links.h"
#include "volume/http/disk_wait.h"
#include "volume/http/request_tenant.h"
#include "volume/shards/holder_request.h"

#define RATE_PERIOD_MS 50u   /* well below the silence after which a reader asks other shards */
#define EXCUSED_MS     3000u /* a few losses in a row; the holder's disk may also hang */

struct range_fetch {
    struct range_fetch_request q; /* done is NULL after a cancellation */
    struct http_call *call;
    uint8_t *buf;
    uint64_t heard_ms;
    uint64_t queued_until_ms;         /* when the next interim response is due */
    uint64_t period_ms, period_bytes; /* when the present measurement of the rate began, and what has arrived since */
    uint64_t received_bytes;
    uint64_t call_offset; /* in the range, where the present call began */
    int refusal;          /* why the present response is of no use, or 0 */
};

static int call_holder(struct range_fetch *f);

static void finish(struct range_fetch *f, int rc)
{
    struct range_fetch_request q = f->q;
    uint8_t *data = f->buf;

    free(f);
    if (rc != 0 || q.done == NULL) {
        free(data);
        data = NULL;
    }
    if (q.done != NULL)
        q.done(q.arg, q.range.shard, rc, data);
}

static uint64_t missing_bytes(const struct range_fetch *f)
{
    return f->q.range.bytes - f->received_bytes;
}

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct range_fetch *f = arg;

    f->heard_ms = loop_now_ms(f->q.loop);
    f->period_ms = f->heard_ms;
    f->refusal = holder_status_error(head->status);
    if (f->refusal == 0 && (!head->has_length || head->content_length != missing_bytes(f)))
        f->refusal = DFS_EPROTO;
    if (f->refusal == 0 && f->buf == NULL && (f->buf = buffer_cache_get(f->q.buffers, f->q.range.bytes)) == NULL)
        f->refusal = DFS_ENOMEM;
}

/* Lets the body be received in place. */
static size_t offer_room(void *arg, void **p)
{
    struct range_fetch *f = arg;

    if (f->refusal != 0)
        return 0;
    *p = f->buf + f->received_bytes;
    return missing_bytes(f);
}

static const struct addr *holder_of(const struct range_fetch *f)
{
    return f->q.layout->holders[f->q.range.shard];
}

/* The HTTP client looks at the rate too rarely for a reader's decision to ask other shards. */
static void note_rate(struct range_fetch *f, size_t bytes)
{
    struct addr_sockets host;

    f->period_bytes += bytes;
    if (f->heard_ms - f->period_ms < RATE_PERIOD_MS)
        return;
    if (addr_sockets(holder_of(f), false, &host) == 0)
        slow_links_note(&host.v[0].any, f->period_bytes, f->heard_ms - f->period_ms, f->heard_ms);
    f->period_ms = f->heard_ms;
    f->period_bytes = 0;
}

/* The holder's disk is busy. Asking k other shards instead would multiply the load, so this also excuses the fetches
 * from that holder which are too young for an interim response of their own. */
static void on_interim(void *arg)
{
    struct range_fetch *f = arg;
    struct addr_sockets host;

    f->heard_ms = loop_now_ms(f->q.loop);
    f->queued_until_ms = f->heard_ms + DISK_WAIT_LOOK_MS;
    if (addr_sockets(holder_of(f), false, &host) == 0)
        slow_links_note(&host.v[0].any, 0, DISK_WAIT_LOOK_MS, f->heard_ms);
    if (f->q.request != NULL)
        http_req_report_progress(f->q.request);
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct range_fetch *f = arg;

    if (f->refusal != 0) /* the text of an error; dropping it keeps the connection */
        return 0;
    if (in.n > missing_bytes(f))
        return DFS_EPROTO;
    uint8_t *at = f->buf + f->received_bytes;
    if ((const void *)in.p != at)
        memcpy(at, in.p, in.n);
    f->received_bytes += in.n;
    f->heard_ms = loop_now_ms(f->q.loop);
    note_rate(f, in.n);
    return 0;
}

static void on_done(void *arg, struct http_call *, int rc, int)
{
    struct range_fetch *f = arg;

    if (f->refusal != 0 || missing_bytes(f) == 0) {
        finish(f, f->refusal);
        return;
    }
    /* A holder that meets a corrupt block within a response can only close the connection. A request for the rest tells why. */
    bool resumes = rc == DFS_ECLOSED && f->q.done != NULL && f->received_bytes > f->call_offset;
    if (!resumes || call_holder(f) != 0)
        finish(f, DFS_EUNAVAILABLE);
}

static int call_holder(struct range_fetch *f)
{
    static const struct http_call_ops ops = {.on_head = on_head, .on_body = on_body, .on_done = on_done};
    const struct range_fetch_request *q = &f->q;
    char target[HOLDER_TARGET_MAX], key[CLUSTER_KEY_LINE_MAX];
    struct http_call_request request = {
        .addr = holder_of(f),
        .method = HTTP_GET,
        .target = holder_target(target, q->layout->id, q->range.shard, "?offset=%" PRIu64 "&length=%" PRIu64 "%s",
                                q->range.offset + f->received_bytes, missing_bytes(f), q->verified ? "" : "&verify=0"),
        .headers = bytes_str(cluster_key_line(q->cluster_key, key)),
        .tenant = q->request != NULL ? request_tenant(q->request) : TENANT_MAINTENANCE,
        .asks_progress = true,
        .on_interim = on_interim,
        .room = offer_room,
        .multiplex = missing_bytes(f) <= RANGE_FETCH_MULTIPLEX_MAX,
        .ops = &ops,
        .arg = f,
    };

    f->call_offset = f->received_bytes;
    f->refusal = DFS_EUNAVAILABLE; /* until a head has arrived */
    return request.addr != NULL && http_call_start(q->http, &request, &f->call) == 0 ? 0 : DFS_EUNAVAILABLE;
}

int range_fetch_start(const struct range_fetch_request *q, struct range_fetch **out)
{
    struct range_fetch *f = malloc(sizeof *f);

    if (f == NULL)
        return DFS_ENOMEM;
    *f = (struct range_fetch){.q = *q, .heard_ms = loop_now_ms(q->loop)};
    int rc = call_holder(f);
    if (rc != 0) {
        free(f);
        return rc;
    }
    *out = f;
    return 0;
}

uint64_t range_fetch_heard_ms(const struct range_fetch *f)
{
    return f->heard_ms;
}

uint64_t range_fetch_excused_ms(const struct range_fetch *f)
{
    uint64_t excuse_ms = max_u64(slow_links_server_heard_ms(holder_of(f)), f->queued_until_ms);
    uint64_t host_ms = min_u64(excuse_ms, loop_now_ms(f->q.loop));

    return max_u64(f->heard_ms, min_u64(host_ms, f->heard_ms + EXCUSED_MS));
}

bool range_fetch_has_data(const struct range_fetch *f)
{
    return f->received_bytes > 0;
}

void range_fetch_cancel(struct range_fetch *f)
{
    f->q.done = NULL;
    http_call_cancel(f->call);
}
