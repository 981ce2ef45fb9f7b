/* A probe needs no signature, so it gets its response from memory: the gateway calls the first partition at a fixed rate.
 *
 * Failed requests do not show whether their cause is this gateway, or only a bucket, a tenant or a collection.  While most of them
 * fail, the gateway therefore reads the root of the first partition, which needs the masters and a volume server but belongs to no
 * client.  It goes on until that succeeds, so it becomes ready again without any request. */
#include "gateway/s3/health.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "gateway/journal/injected_bugs.h"
#include "gateway/journal/root_ops.h"
#include "gateway/s3/base/background_call.h"
#include "gateway/s3/data/key_agreement.h"
#include "gateway/s3/s3_metrics.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/health/request_results.h"
#include "net/sys/clock.h"

#define CALL_INTERVAL_MS 2000u
/* Longer than a failover, which would otherwise take all gateways out of their load balancer at once. */
#define READY_MS 12000u
#define JUDGE_MS 1000u
#define READ_MS  8000u /* longer than an election, and than a read under overload */

struct s3_health {
    struct s3_gateway *gateway;
    struct background_call call;
    struct loop_timer timer;
    _Atomic uint64_t ready_until_ms;
    atomic_bool is_excluded, is_failing; /* when the main loop last looked */

    struct loop_timer judge_timer;
    uint64_t requests, faults; /* the counts from before most requests began to fail */
    uint64_t deadline_ms;      /* by which a read must succeed; 0: there is no doubt */
    struct root_read read;
    uint64_t read_ms;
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
    loop_timer_set(&h->timer, outcome->rc == DFS_ETIMEOUT ? 0 : CALL_INTERVAL_MS);
}

static uint64_t request_count(const struct s3_health *h)
{
    struct traffic t = request_results_traffic(h->gateway->results);

    return t.count[TRAFFIC_READS] + t.count[TRAFFIC_WRITES];
}

static void end_read(struct s3_health *h)
{
    root_read_cancel(&h->read);
    root_read_release(&h->read);
}

static void end_doubt(struct s3_health *h)
{
    end_read(h);
    h->requests = request_count(h);
    h->faults = s3_metrics_faults(h->gateway->metrics);
    h->deadline_ms = 0;
    h->is_failing = false;
}

/* A root that is damaged is so for every gateway. */
static void on_root(struct root_read *r, int rc)
{
    if (rc == 0 || rc == DFS_ECORRUPT)
        end_doubt(r->arg);
}

/* An exclusion for failed writes ends once the gateway holds nothing, so an excluded gateway must pass a read too. */
static void judge(void *arg)
{
    struct s3_health *h = arg;
    uint64_t now_ms = loop_now_ms(h->gateway->loop);
    uint64_t faults = s3_metrics_faults(h->gateway->metrics) - h->faults, requests = request_count(h) - h->requests;
    bool was_excluded = h->is_excluded;

    loop_timer_set(&h->judge_timer, JUDGE_MS);
    h->is_excluded = partitions_view(h->gateway->partitions).is_excluded;
    if (2 * faults < requests)
        end_doubt(h);
    else if (faults > 0 && h->deadline_ms == 0)
        h->deadline_ms = now_ms + READ_MS;
    if (h->is_excluded && !was_excluded)
        h->deadline_ms = now_ms;
    if (h->deadline_ms == 0)
        return;
    h->is_failing = now_ms >= h->deadline_ms;
    if (h->read.state != NULL && now_ms < h->read_ms + READ_MS)
        return;
    end_read(h);
    h->read = (struct root_read){.name = "s3/0", .arg = h, .done = on_root};
    h->read_ms = now_ms;
    (void)root_read_start(h->gateway->objects, &h->read); /* the next second tries again */
}

int s3_health_new(struct s3_gateway *g, struct s3_health **out)
{
    struct s3_health *h = calloc(1, sizeof *h);

    if (h == NULL)
        return DFS_ENOMEM;
    h->gateway = g;
    h->call.done = on_response;
    loop_timer_init(&h->timer, g->loop, call_partition, h);
    loop_timer_init(&h->judge_timer, g->loop, judge, h);
    *out = h;
    return 0;
}

void s3_health_free(struct s3_health *h)
{
    if (h == NULL)
        return;
    background_call_cancel(&h->call);
    end_read(h);
    loop_timer_release(&h->timer);
    loop_timer_release(&h->judge_timer);
    free(h);
}

void s3_health_start(struct s3_health *h)
{
    h->ready_until_ms = loop_now_ms(h->gateway->loop) + READY_MS;
    loop_timer_set(&h->timer, CALL_INTERVAL_MS);
    loop_timer_set(&h->judge_timer, 0);
}

void s3_health_stop(struct s3_health *h)
{
    h->ready_until_ms = 0;
    background_call_cancel(&h->call);
    end_read(h);
    loop_timer_cancel(&h->timer);
    loop_timer_cancel(&h->judge_timer);
}

/* NULL if it is ready.  Anybody may ask, so the texts name no server. */
static const char *why_not_ready(struct s3_health *h)
{
    uint64_t until_ms = h->ready_until_ms;

    if (until_ms == 0)
        return "it is starting or stopping";
    if (h->is_excluded)
        return "the leader has excluded it or its node as faulty";
    if (clock_mono_ms() >= until_ms)
        return "it cannot reach the first partition";
    return h->is_failing ? "its work fails, and it cannot read from the cluster" : key_agreement_obstacle();
}

bool s3_is_ready(struct s3_health *h)
{
    return why_not_ready(h) == NULL;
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
        const char *why = route->needs_ready && !INJECTED(JOURNAL_BUG_ALWAYS_READY) ? why_not_ready(g->health) : NULL;

        if (route->needs_ready && INJECTED(JOURNAL_BUG_NEVER_READY))
            why = "of an injected bug";
        if (why != NULL)
            http_reply_text(req, 503, "this gateway is not ready, because %s; see `dfs status` and its log\n", why);
        else
            http_reply_empty(req, 200);
        return true;
    }
    return false;
}
