/* One lane per loop: waiting lists with one coarse sweep instead of a timer per connection, free lists, the cached date. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_conn.h"
#include "net/http/http_util.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "net/sys/thread.h"

#define SWEEP_MIN_MS 5u
#define SWEEP_MAX_MS 1000u
#define READY_STEP_NS 200000u
/* These keep a thread that was preempted from giving a long share to a flood, or none to the clients in its queue. */
#define DOUBTFUL_SHARE_MAX_NS 1000000u
#define OVERRUN_MAX_NS 5000000u
/* Each request that gets its response at once adds QUICK_NS to a leaky bucket, so a flood has over 2,000 a second. */
#define QUICK_NS (NS_PER_MS / 2)
#define FLOOD_NS (32 * QUICK_NS)
#define FULL_NS  (64 * QUICK_NS)
#define MIXED_MS 100u /* there is none for so long after a request that had to wait */

/* ---- counting ---- */

/* Clients over quota cannot lock the others out: some of their connections count only against themselves. */
uint32_t lane_connection_limit(const struct http_lane *lane, uint32_t row)
{
    const struct http_server *s = lane->server;
    uint32_t most = s->opts.max_connections;
    return ip_quota_exceeded(&s->ip_quota, row) ? most
                                                : most + (uint32_t)min_u64(ip_quota_excess(&s->ip_quota), most / RESERVE_PART);
}

uint32_t lane_opened(struct http_lane *lane)
{
    __atomic_add_fetch(&lane->connections, 1, __ATOMIC_RELAXED);
    return __atomic_add_fetch(&lane->server->connections, 1, __ATOMIC_RELAXED);
}

void lane_closed(struct http_lane *lane, uint32_t row)
{
    ip_quota_release(&lane->server->ip_quota, row);
    __atomic_sub_fetch(&lane->connections, 1, __ATOMIC_RELAXED);
    __atomic_sub_fetch(&lane->server->connections, 1, __ATOMIC_RELAXED);
}

/* ---- waiting ---- */

void lane_forget(struct http_conn *c)
{
    TAILQ_REMOVE(&c->lane->waiting[c->queue].conns, c, link);
}

static void append(struct http_conn *c, enum wait_queue q)
{
    c->queue = (uint8_t)q;
    TAILQ_INSERT_TAIL(&c->lane->waiting[q].conns, c, link);
}

void lane_add(struct http_conn *c)
{
    append(c, WAIT_NOTHING);
}

void lane_wait(struct http_conn *c, enum wait_queue q)
{
    struct http_lane *lane = c->lane;
    uint64_t now = loop_now_ms(lane->loop);
    /* Already the youngest, or as of the same millisecond: the order holds without moving. */
    if (c->queue != q || (c->since_ms != now && TAILQ_NEXT(c, link) != NULL)) {
        lane_forget(c);
        append(c, q);
    }
    c->since_ms = now;
    if (lane->waiting[q].timeout_ms != 0 && !loop_timer_pending(&lane->sweep))
        loop_timer_set(&lane->sweep, lane->sweep_ms);
}

/* False when nobody in the list is overdue any more. */
static bool expire_first(struct http_lane *lane, enum wait_queue q, uint64_t now)
{
    struct http_conn *c = TAILQ_FIRST(&lane->waiting[q].conns);
    if (c == NULL || now - c->since_ms < lane->waiting[q].timeout_ms)
        return false;
    conn_expire(c);
    return true;
}

static void on_sweep(void *arg)
{
    struct http_lane *lane = arg;
    uint64_t now = loop_now_ms(lane->loop);
    uint32_t burst = SWEEP_BURST;
    bool anyone = false;
    for (int q = 0; q < WAIT_QUEUES; q++) {
        if (lane->waiting[q].timeout_ms == 0)
            continue;
        while (burst > 0 && expire_first(lane, (enum wait_queue)q, now))
            burst--;
        anyone |= !TAILQ_EMPTY(&lane->waiting[q].conns);
    }
    if (anyone)
        loop_timer_set(&lane->sweep, burst > 0 ? lane->sweep_ms : 0);
}

static void choose_sweep(struct http_lane *lane)
{
    uint32_t least = SWEEP_MAX_MS * 4;
    for (int q = 0; q < WAIT_QUEUES; q++)
        if (lane->waiting[q].timeout_ms != 0 && lane->waiting[q].timeout_ms < least)
            least = lane->waiting[q].timeout_ms;
    lane->sweep_ms = least / 4 < SWEEP_MIN_MS ? SWEEP_MIN_MS : least / 4;
}

/* ---- taking turns ---- */

/* Chooses how the loop of a volume server wakes.  It goes first while clients are over quota, because those also keep threads of
 * normal priority busy.  It waits for its turn during a flood of cached reads, because it then serves many with one context switch.
 * A request that waits for a disk or a peer ends that, since each of its wakeups could cost a busy neighbor's time slice. */
void lane_update_wakeup(struct http_lane *lane, bool has_responded)
{
    if (lane->server->opts.low_priority_loops == 0 || lane->is_local)
        return;
    uint64_t now_ms = loop_now_ms(lane->loop), now_ns = now_ms * NS_PER_MS;

    if (has_responded)
        lane->quick_drained_ns = min_u64(max_u64(lane->quick_drained_ns, now_ns) + QUICK_NS, now_ns + FULL_NS);
    else
        lane->waited_ms = now_ms;
    bool is_flooded = lane->quick_drained_ns >= now_ns + FLOOD_NS && now_ms >= lane->waited_ms + MIXED_MS;

    thread_set_wakeup(ip_quota_excess(&lane->server->ip_quota) > 0 ? WAKEUP_FIRST : is_flooded ? WAKEUP_IN_TURN : WAKEUP_USUAL);
}

static void post_ready(struct http_lane *lane)
{
    bool anyone = false;
    for (int i = 0; i < READY_KINDS; i++)
        anyone |= lane->ready[i].first != NULL;
    if (lane->ready_posted || !anyone)
        return;
    lane->ready_posted = true;
    lane->ready_since_ns = clock_mono_ns();
    loop_post(lane->loop, &lane->ready_msg);
}

/* An evicted connection may be at the end of a long queue, and no budget counts it any more.  So its request is released here,
 * where no handler is on the stack, before the next turn allocates more.  Only its struct waits for its turn. */
static void release_evicted(struct http_lane *lane)
{
    for (struct http_conn *c; (c = TAILQ_FIRST(&lane->accounts[ACCOUNT_EVICTED].conns)) != NULL;) {
        budget_forget(c);
        conn_run(c);
    }
}

/* Those that are ready now, for as long as a step may take: a small request does not wait for a turn of each large answer. */
static void run_queue(struct http_lane *lane, struct ready_queue *q, uint64_t share_ns)
{
    const struct http_conn *last = q->last;
    if (last == NULL)
        return;
    uint64_t end_ns = clock_mono_ns() + share_ns;
    bool more;
    do {
        struct http_conn *c = q->first;
        CHECK(c != NULL); /* only this loop takes any out */
        more = c != last;
        q->first = c->ready_next;
        if (q->first == NULL)
            q->last = NULL;
        c->ready = false;
        lane->in_turn = c;
        conn_run(c);
        lane->in_turn = NULL;
        release_evicted(lane);
    } while (more && clock_mono_ns() < end_ns);
}

/* A turn cannot be interrupted, and a client without a right chooses how long it takes.  So its queue makes up for a long turn by
 * leaving out the next steps. */
static void run_doubtful(struct http_lane *lane, struct ready_queue *q, uint64_t share_ns)
{
    if (q->first != NULL && q->overrun_ns < share_ns) {
        uint64_t start_ns = clock_mono_ns();
        run_queue(lane, q, share_ns - q->overrun_ns);
        q->overrun_ns += min_u64(clock_mono_ns() - start_ns, OVERRUN_MAX_NS);
    }
    q->overrun_ns -= min_u64(q->overrun_ns, share_ns);
}

/* However long the small requests of many clients keep the loop, a third of its time is left for turns.  Promising requests may
 * take as long, other new connections up to a limit, and clients that were denied get the shortest share. */
static void run_ready(struct loop_msg *msg)
{
    struct http_lane *lane = CONTAINER_OF(msg, struct http_lane, ready_msg);
    uint64_t share_ns = max_u64((clock_mono_ns() - lane->ready_since_ns) / 2, READY_STEP_NS);

    release_evicted(lane); /* this step may have no turn */
    run_queue(lane, &lane->ready[READY_AUTHORIZED], lane_is_congested(lane) ? share_ns : READY_STEP_NS);
    run_queue(lane, &lane->ready[READY_PROMISING], share_ns);
    run_doubtful(lane, &lane->ready[READY_NEW_SMALL], min_u64(share_ns, DOUBTFUL_SHARE_MAX_NS));
    run_doubtful(lane, &lane->ready[READY_NEW_LARGE], min_u64(share_ns, DOUBTFUL_SHARE_MAX_NS));
    run_doubtful(lane, &lane->ready[READY_DENIED], READY_STEP_NS);
    lane->ready_posted = false;
    post_ready(lane);
}

static enum ready_kind ready_kind_of(struct http_conn *c)
{
    const struct http_server_options *o = &c->lane->server->opts;
    char start[SMALL_REQUEST_BYTES + 1];

    if (c->sock.fd == -1 || conn_standing(c) == STANDING_AUTHORIZED)
        return READY_AUTHORIZED;
    ssize_t n = c->read_deferred && c->buf == NULL ? sock_peek_bytes(&c->sock, start, sizeof start) : -1;
    const char *head_end = n > 0 ? memmem(start, (size_t)n, "\r\n\r\n", 4) : NULL;
    enum head_rank rank = HEAD_UNKNOWN;
    if (head_end != NULL && o->rank_head != NULL)
        rank = o->rank_head(o->arg, bytes_of(start, (size_t)(head_end - start)));
    if (rank == HEAD_PROMISING)
        return READY_PROMISING;
    if (c->standing == STANDING_DENIED)
        return READY_DENIED;
    bool is_small = c->buf == NULL && c->x == NULL && n <= SMALL_REQUEST_BYTES;
    return is_small && rank != HEAD_DOUBTFUL ? READY_NEW_SMALL : READY_NEW_LARGE;
}

void lane_make_ready(struct http_conn *c)
{
    if (c->ready)
        return;
    struct ready_queue *q = &c->lane->ready[ready_kind_of(c)];
    c->ready = true;
    c->ready_next = NULL;
    if (q->last != NULL)
        q->last->ready_next = c;
    else
        q->first = c;
    q->last = c;
    post_ready(c->lane);
}

/* ---- free lists ---- */

char *lane_get_buffer(struct http_lane *lane)
{
    void *buf = lane->spare_buffers;
    if (buf == NULL)
        return malloc(READ_BUFFER_BYTES);
    memcpy(&lane->spare_buffers, buf, sizeof(void *));
    lane->spare_buffer_count--;
    return buf;
}

void lane_put_buffer(struct http_lane *lane, char *buf, uint32_t cap)
{
    if (buf == NULL)
        return;
    if (cap != READ_BUFFER_BYTES || lane->spare_buffer_count == LANE_SPARE_BUFFERS) {
        free(buf);
        return;
    }
    memcpy(buf, &lane->spare_buffers, sizeof(void *));
    lane->spare_buffers = buf;
    lane->spare_buffer_count++;
}

struct http_exchange *lane_get_exchange(struct http_lane *lane)
{
    struct http_exchange *x = lane->spare_exchanges;
    if (x == NULL)
        return aligned_alloc(alignof(struct http_exchange), sizeof *x);
    lane->spare_exchanges = x->next_spare;
    lane->spare_exchange_count--;
    return x;
}

void lane_put_exchange(struct http_lane *lane, struct http_exchange *x)
{
    if (lane->spare_exchange_count == LANE_SPARE_EXCHANGES) {
        free(x);
        return;
    }
    x->next_spare = lane->spare_exchanges;
    lane->spare_exchanges = x;
    lane->spare_exchange_count++;
}

struct bytes lane_date(struct http_lane *lane)
{
    uint64_t now = loop_wall_s(lane->loop);
    if (now != lane->date_s || lane->date_len == 0) {
        char date[HTTP_DATE_BYTES + 1];
        http_date_format(now, date);
        int n = snprintf(lane->date, sizeof lane->date, "Date: %s\r\nServer: %.128s\r\n", date,
                         lane->server->opts.server_header);
        lane->date_len = (uint32_t)n;
        lane->date_s = now;
    }
    return bytes_of(lane->date, lane->date_len);
}

struct bytes lane_id(struct http_lane *lane, char out[HTTP_OWN_ID_BYTES])
{
    return http_own_request_id(lane->id_seed, ++lane->id_count, out);
}

/* ---- life ---- */

static void run_drain(struct loop_msg *msg)
{
    struct http_lane *lane = CONTAINER_OF(msg, struct http_lane, drain_msg);
    lane->draining = true;
    struct http_conn *c = TAILQ_FIRST(&lane->waiting[WAIT_REQUEST].conns);
    while (c != NULL) {
        struct http_conn *next = TAILQ_NEXT(c, link);
        conn_drain(c);
        c = next;
    }
}

void lane_init(struct http_lane *lane, struct http_server *s, struct loop *loop)
{
    const struct http_server_options *o = &s->opts;
    lane->server = s;
    lane->loop = loop;
    lane->id_seed = rand_u64();
    for (int q = 0; q < WAIT_QUEUES; q++)
        TAILQ_INIT(&lane->waiting[q].conns);
    lane->waiting[WAIT_REQUEST].timeout_ms = o->idle_timeout_ms;
    lane->waiting[WAIT_HEAD].timeout_ms = o->head_timeout_ms;
    lane->waiting[WAIT_BODY].timeout_ms = o->body_timeout_ms;
    lane->waiting[WAIT_WRITE].timeout_ms = o->body_timeout_ms;
    lane->waiting[WAIT_CLOSE].timeout_ms = o->drain_body_ms != 0 ? o->drain_body_ms : LINGER_MS;
    choose_sweep(lane);
    budget_init(lane);
    lane->ready_msg.run = run_ready;
    lane->drain_msg.run = run_drain;
    loop_timer_init(&lane->sweep, loop, on_sweep, lane);
}

static void kill_all(struct http_lane *lane)
{
    for (int q = 0; q < WAIT_QUEUES; q++)
        for (struct http_conn *c = TAILQ_FIRST(&lane->waiting[q].conns); c != NULL; c = TAILQ_NEXT(c, link)) {
            conn_kill(c, false);
            lane_make_ready(c); /* which keeps it from being freed while we walk */
        }
    while (lane->ready_posted) /* through the mailbox, which must not keep a message of a lane that is freed */
        loop_run_posted(lane->loop);
}

bool lane_release(struct http_lane *lane)
{
    kill_all(lane);
    bool held = false;
    for (int q = 0; q < WAIT_QUEUES; q++)
        held |= !TAILQ_EMPTY(&lane->waiting[q].conns);
    CHECK(held || (lane->kept_bytes == 0 && lane->big_heads == 0));
    loop_timer_release(&lane->sweep);
    while (lane->spare_buffers != NULL) {
        void *buf = lane->spare_buffers;
        memcpy(&lane->spare_buffers, buf, sizeof(void *));
        free(buf);
    }
    while (lane->spare_exchanges != NULL) {
        struct http_exchange *x = lane->spare_exchanges;
        lane->spare_exchanges = x->next_spare;
        free(x);
    }
    return !held;
}
