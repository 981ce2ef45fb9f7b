/* The server as a whole: options, listener, one lane per loop, start and end. */
#include "net/http/http_server.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_conn.h"
#include "net/http/http_local.h"
#include "net/sys/log.h"

void http_server_options_init(struct http_server_options *o)
{
    *o = (struct http_server_options){
        .server_header = "dfs",
        .max_connections = 65536,
        .connections_per_ip = IP_QUOTA_DEFAULT,
        .idle_timeout_ms = 60000,
        .head_timeout_ms = 20000,
        .body_timeout_ms = 60000,
        .skip_body_max = 256 * 1024,
    };
}

static struct http_lane *lane_of(struct http_server *s, const struct loop *loop)
{
    for (uint32_t i = 0; i < s->lane_count; i++)
        if (s->lanes[i].loop == loop)
            return &s->lanes[i];
    return NULL;
}

static void evict_owed(void *arg)
{
    struct http_lane *lane = arg;
    struct account *denied = &lane->accounts[ACCOUNT_DENIED];

    for (uint32_t n = __atomic_exchange_n(&lane->owed_evictions, 0, __ATOMIC_RELAXED); n > 0 && denied->count > 0; n--)
        conn_evict(TAILQ_FIRST(&denied->conns));
}

static uint32_t denied_in(const struct http_lane *lane)
{
    return __atomic_load_n(&lane->accounts[ACCOUNT_DENIED].count, __ATOMIC_RELAXED);
}

/* Connections that were refused at the limit count as denied.  Closing one in vain would take the 503 from a client that is
 * still sending, so nothing is closed if there are fewer than `count`.  Other lanes close theirs a moment later, and those that
 * they still owe are part of `count`. */
static bool evict_denied(struct http_lane *own, uint32_t count)
{
    struct http_server *s = own->server;
    uint32_t denied = 0, owed = 0;

    for (const struct http_lane *lane = s->lanes; lane < s->lanes + s->lane_count; lane++) {
        denied += denied_in(lane);
        owed += __atomic_load_n(&lane->owed_evictions, __ATOMIC_RELAXED);
    }
    if (denied < count)
        return false;
    for (uint32_t i = 0; i < s->lane_count && owed < count; i++) {
        struct http_lane *lane = &s->lanes[((uint32_t)(own - s->lanes) + i) % s->lane_count];
        uint32_t has = denied_in(lane), owes = __atomic_load_n(&lane->owed_evictions, __ATOMIC_RELAXED);
        uint32_t share = has > owes ? (uint32_t)min_u64(has - owes, count - owed) : 0;

        owed += share;
        __atomic_add_fetch(&lane->owed_evictions, share, __ATOMIC_RELAXED);
        if (lane == own)
            evict_owed(lane);
        else if (share != 0)
            loop_signal_raise(&lane->evict);
    }
    return true;
}

static void on_accept(void *arg, struct loop *loop, int fd, const struct sockaddr_storage *peer)
{
    struct http_server *s = arg;
    struct http_lane *lane = lane_of(s, loop);
    CHECK(lane != NULL);
    uint32_t row = ip_quota_bucket(&s->ip_quota, peer), open = lane_opened(lane), limit = lane_connection_limit(lane, row);
    if (s->opts.prefix.n != 0)
        open += listener_undecided(s->listener);
    if (open > limit && evict_denied(lane, open - limit))
        open = limit;
    if (open <= limit && !budget_is_exhausted(lane)) {
        conn_open(lane, fd, peer, false);
        return;
    }
    STAT_ADD(lane, refused, 1);
    if (open <= limit + REFUSED_MAX) {
        conn_open(lane, fd, peer, true);
        return;
    }
    lane_closed(lane, row);
    sock_drop(fd);
}

static uint32_t lane_load(void *arg, uint32_t i)
{
    const struct http_server *s = arg;
    return __atomic_load_n(&s->lanes[i].connections, __ATOMIC_RELAXED);
}

int http_server_new(const struct http_server_options *o, struct http_server **out)
{
    CHECK(o->loop_count > 0 && o->handler != NULL);
    struct http_server *s = calloc(1, sizeof *s);
    struct http_lane *lanes = calloc(o->loop_count, sizeof *lanes);
    if (s == NULL || lanes == NULL) {
        free(lanes);
        free(s);
        return DFS_ENOMEM;
    }
    s->opts = *o;
    ip_quota_init(&s->ip_quota, o->connections_per_ip);
    s->lanes = lanes;
    s->lane_count = o->loop_count;
    for (uint32_t i = 0; i < o->loop_count; i++) {
        lane_init(&lanes[i], s, o->loops[i]);
        loop_signal_init(&lanes[i].evict, o->loops[i], evict_owed, &lanes[i]);
    }

    struct listener_options lo = {
        .accept_loop = o->accept_loop,
        .loops = o->loops,
        .loop_count = o->loop_count,
        .host = o->host,
        .port = o->port,
        .on_accept = on_accept,
        .load = lane_load,
        .gather_local = o->gather_local,
        .unpaced_local = o->unpaced_local,
        .ip_quota = &s->ip_quota,
        .low_priority_loops = o->low_priority_loops,
        .prefix = o->prefix,
        .undecided_max = o->max_connections,
        .arg = s,
    };
    int rc = listener_new(&lo, &s->listener);
    if (rc != 0) {
        free(s->lanes); /* nothing is registered with the loops yet, which may be running */
        free(s);
        return rc;
    }
    *out = s;
    return 0;
}

int http_server_add_local(struct http_server *s, struct loop *loop, struct http_local *l)
{
    struct http_lane *lane = l->lane = calloc(1, sizeof *lane);

    if (lane == NULL)
        return DFS_ENOMEM;
    lane_init(lane, s, loop);
    lane->is_local = true;
    do
        lane->next_local = s->local_lanes;
    while (!atomic_compare_exchange_weak(&s->local_lanes, &(struct http_lane *){lane->next_local}, lane));
    return 0;
}

/* Walks over all lanes, beginning at s->lanes.  The local ones come last. */
static struct http_lane *next_lane(const struct http_server *s, struct http_lane *lane)
{
    return lane->is_local ? lane->next_local : lane + 1 < s->lanes + s->lane_count ? lane + 1 : s->local_lanes;
}

uint16_t http_server_port(const struct http_server *s)
{
    return listener_port(s->listener);
}

void http_server_drain(struct http_server *s)
{
    listener_stop(s->listener);
    if (s->draining)
        return;
    s->draining = true;
    for (struct http_lane *lane = s->lanes; lane != NULL; lane = next_lane(s, lane))
        loop_post(lane->loop, &lane->drain_msg);
}

uint32_t http_server_connections(const struct http_server *s)
{
    return __atomic_load_n(&s->connections, __ATOMIC_RELAXED);
}

void http_server_stats(const struct http_server *s, struct http_server_stats *out)
{
    *out = (struct http_server_stats){.connections = http_server_connections(s)};
    for (struct http_lane *lane = s->lanes; lane != NULL; lane = next_lane(s, lane)) {
        const struct lane_stats *l = &lane->stats;
        out->requests += __atomic_load_n(&l->requests, __ATOMIC_RELAXED);
        out->bad_requests += __atomic_load_n(&l->bad_requests, __ATOMIC_RELAXED);
        out->refused += __atomic_load_n(&l->refused, __ATOMIC_RELAXED);
        out->evicted += __atomic_load_n(&l->evicted, __ATOMIC_RELAXED);
        out->timeouts += __atomic_load_n(&l->timeouts, __ATOMIC_RELAXED);
        out->dropped_headers += __atomic_load_n(&l->dropped_headers, __ATOMIC_RELAXED);
        out->unanswered += __atomic_load_n(&l->unanswered, __ATOMIC_RELAXED);
    }
}

uint64_t http_server_local_requests(const struct http_server *s)
{
    uint64_t count = 0;

    for (const struct http_lane *lane = s->local_lanes; lane != NULL; lane = lane->next_local)
        count += __atomic_load_n(&lane->stats.requests, __ATOMIC_RELAXED);
    return count;
}

void http_server_free(struct http_server *s)
{
    if (s == NULL)
        return;
    bool all = true;
    listener_free(s->listener);
    for (struct http_lane *lane = s->lanes; lane != NULL; lane = next_lane(s, lane)) {
        loop_run_posted(lane->loop); /* sockets on their way, results of work elsewhere */
        all &= lane_release(lane);
    }
    for (uint32_t i = 0; i < s->lane_count; i++)
        loop_signal_release(&s->lanes[i].evict);
    if (!all) {
        log_error("the HTTP server was freed with requests in progress: their memory is not released");
        return;
    }
    for (struct http_lane *lane = s->local_lanes, *next; lane != NULL; lane = next) {
        next = lane->next_local;
        free(lane);
    }
    free(s->lanes);
    free(s);
}
