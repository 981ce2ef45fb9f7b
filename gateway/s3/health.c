/* A probe needs no signature, so it gets its response from memory: the gateway calls the first partition at a fixed rate. */
#include "gateway/s3/health.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "gateway/s3/base/background_call.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define CALL_INTERVAL_MS 2000u
/* Longer than a failover, which would otherwise take all gateways out of their load balancer at once. */
#define READY_MS 12000u

struct s3_health {
    struct s3_gateway *gateway;
    struct background_call call;
    struct loop_timer timer;
    _Atomic uint64_t ready_until_ms;
    atomic_bool is_cut_off; /* when the main loop last looked */
};

/* "-" is not a valid bucket name, but "minio" is. */
static const struct route {
    const char *path;
    bool needs_ready, is_minios;
} routes[] = {
    {"/-/healthy", false, false},
    {"/-/ready", true, false},
    {"/minio/health/live", false, true},
    {"/minio/health/ready", true, true},
    {"/minio/health/cluster", true, true},
};

static void call_partition(void *arg)
{
    struct s3_health *h = arg;
    const S3__Call *call = S3_CALL(GET_ENTRY, get_entry, &(S3__Name)S3__NAME__INIT);

    if (background_call_start(&h->call, h->gateway, 0, call, READY_MS) != 0)
        loop_timer_set(&h->timer, CALL_INTERVAL_MS);
}

static void on_response(struct background_call *call, struct background_outcome *outcome)
{
    struct s3_health *h = CONTAINER_OF(call, struct s3_health, call);

    if (outcome->rc == 0)
        h->ready_until_ms = loop_now_ms(h->gateway->loop) + READY_MS;
    loop_timer_set(&h->timer, CALL_INTERVAL_MS);
}

int s3_health_new(struct s3_gateway *g, struct s3_health **out)
{
    struct s3_health *h = calloc(1, sizeof *h);

    if (h == NULL)
        return DFS_ENOMEM;
    h->gateway = g;
    h->call.done = on_response;
    loop_timer_init(&h->timer, g->loop, call_partition, h);
    *out = h;
    return 0;
}

void s3_health_free(struct s3_health *h)
{
    if (h == NULL)
        return;
    background_call_cancel(&h->call);
    loop_timer_release(&h->timer);
    free(h);
}

void s3_health_start(struct s3_health *h)
{
    h->ready_until_ms = loop_now_ms(h->gateway->loop) + READY_MS;
    loop_timer_set(&h->timer, CALL_INTERVAL_MS);
}

void s3_health_stop(struct s3_health *h)
{
    h->ready_until_ms = 0;
    background_call_cancel(&h->call);
    loop_timer_cancel(&h->timer);
}

bool s3_is_ready(struct s3_health *h)
{
    if (loop_is_current(h->gateway->loop))
        h->is_cut_off = partitions_view(h->gateway->partitions).is_cut_off;
    return clock_mono_ms() < h->ready_until_ms && !h->is_cut_off;
}

/* A signature shows that the client means an object of the bucket "minio". */
static bool may_be_signed(const struct http_req *req)
{
    return http_header_get(&req->head, "authorization").p != NULL || req->head.query.n > 0;
}

bool s3_serve_health(struct http_req *req)
{
    const struct s3_gateway *g = req->server_arg;

    if (req->head.method != HTTP_GET && req->head.method != HTTP_HEAD)
        return false;
    for (const struct route *route = routes; route < routes + ARRAY_LEN(routes); route++) {
        if (!bytes_eq(req->head.path, bytes_str(route->path)))
            continue;
        if (route->is_minios && (!g->options->acts_as_minio || may_be_signed(req)))
            return false;
        http_reply_empty(req, !route->needs_ready || s3_is_ready(g->health) ? 200 : 503);
        return true;
    }
    return false;
}
