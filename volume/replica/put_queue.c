/* Delays the small puts (writes of a file) to a busy volume for a moment, so that they start together and share a request and a
 * flush.
 *
 * Each HTTP loop has a fixed table of queues, indexed by volume id.  A put whose slot is in use for another volume starts at once.
 * Any other put joins the queue, and look() decides at the end of the loop's step whether the waiting puts start.  They wait while
 * BUSY_PUTS others are under way, the peers are near and puts arrive quickly, but at most WAIT_MS after the last start.
 *
 * Puts can start together only on one loop.  A loop with near peers therefore names itself in the server's table
 * data_path.gathering, and the other loops send it their puts for that volume.  Such a put returns to its home loop for the
 * response.  data_path.gathering is only a hint: a put is correct on any loop.  Each queue is used only by the thread of its
 * loop. */
#include "volume/replica/put_queue.h"

#include <event2/event.h>
#include <event2/event_struct.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/store_tenants.h"
#include "volume/replica/group_format.h"
#include "volume/replica/replicate.h"

#define BUSY_PUTS   3u /* a put may have to wait while at least this many others are under way */
#define WAIT_MS     4u /* the wait ends at most this long after the queue last started puts */
/* The peers (the servers of the other replicas) count as near for NEAR_FOR_MS after they have confirmed a put within NEAR_MS of its
 * local flush. That flush must have taken less than WAIT_MS, because on a slower disk the puts share flushes anyway, and a wait
 * would only add to their time. */
#define NEAR_MS     1u
#define NEAR_FOR_MS 1000u
/* A leaky bucket measures the rate of arrivals.  Each put adds PUT_NS to the bucket, up to FULL_NS, and the bucket drains in real
 * time.  Arrivals count as heavy while it holds at least HEAVY_NS. */
#define PUT_NS      (NS_PER_MS / 2)
#define HEAVY_NS    (4 * PUT_NS)
#define FULL_NS     (32 * PUT_NS)

struct put_queue {
    struct put_queues *all;
    uint32_t volume_id;
    uint32_t running; /* the number of puts that started in the current era and have not ended */
    uint64_t era;     /* increases when the queue stops waiting for the running puts, so that those no longer count */
    uint64_t started_ms, near_until_ms;
    uint64_t drained_ns; /* when the leaky bucket of arrivals will be empty */
    STAILQ_HEAD(, queued_put) waiting;
    struct event look_event; /* runs look() after the loop has handled the events that are ready */
    struct loop_timer timer;
};

struct put_queues {
    struct vs_loop *l;
    bool is_stopped;
    struct put_queue slots[GATHERING_SLOTS];
};

static struct replicated_write *write_of(struct queued_put *p)
{
    return CONTAINER_OF(p, struct replicated_write, queued);
}

static _Atomic(struct vs_loop *) *hint_of(struct data_path *s, uint32_t volume_id)
{
    return &s->gathering[volume_id % GATHERING_SLOTS];
}

/* Whether the loop neither takes puts from other loops, nor sends its own puts away. A low-priority loop, which serves the clients
 * that are over their connection limit, would raise their priority. A loop that runs on the thread of a gateway in this process
 * (volume/http/guests.h) would make that gateway do the work of other clients. */
static bool works_alone(const struct vs_loop *l)
{
    return (uint32_t)loop_index(l->loop) >= l->data->node->o.loops;
}

static bool is_idle(const struct put_queue *q)
{
    return q->running == 0 && STAILQ_EMPTY(&q->waiting);
}

/* ---- waiting ---- */

static void count_arrival(struct put_queue *q)
{
    uint64_t now_ns = clock_mono_ns();

    q->drained_ns = min_u64(max_u64(q->drained_ns, now_ns) + PUT_NS, now_ns + FULL_NS);
}

/* Whether the queued puts should go on waiting. Waiting saves CPU time, which is scarce only when puts arrive quickly. So the
 * arrival rate is checked too: the number of running puts is no proof of load, because a slow flush also raises it. */
static bool is_worth_waiting(const struct put_queue *q, uint64_t now_ms)
{
    return q->running >= BUSY_PUTS && now_ms < q->near_until_ms && q->drained_ns >= clock_mono_ns() + HEAVY_NS;
}

/* Starts all puts that are waiting in the queue. */
static void start_waiting(struct put_queue *q)
{
    struct queued_put *next = STAILQ_FIRST(&q->waiting);

    STAILQ_INIT(&q->waiting);
    loop_timer_cancel(&q->timer);
    q->started_ms = loop_now_ms(q->all->l->loop);
    for (struct queued_put *p; (p = next) != NULL;) {
        next = STAILQ_NEXT(p, link);
        p->era = q->era;
        q->running++;
        p->go_on(write_of(p));
    }
}

/* Stops waiting for the running puts, and starts the queued ones.  The running ones belong to the old era, and no longer count. */
static void stop_waiting(void *arg)
{
    struct put_queue *q = arg;

    q->era++;
    q->running = 0;
    start_waiting(q);
}

static void look(evutil_socket_t, short, void *arg)
{
    struct put_queue *q = arg;
    uint64_t now_ms = loop_now_ms(q->all->l->loop);

    if (STAILQ_EMPTY(&q->waiting))
        return;
    if (now_ms >= q->started_ms + WAIT_MS)
        stop_waiting(q);
    else if (!is_worth_waiting(q, now_ms))
        start_waiting(q);
    else if (!loop_timer_pending(&q->timer))
        loop_timer_set(&q->timer, q->started_ms + WAIT_MS - now_ms);
}

/* Adds a put to its volume's queue on the current loop, or starts it if the slot is taken. */
static void join(struct replicated_write *w)
{
    struct vs_loop *l = w->l, *nobody = NULL;
    struct put_queue *q = &l->put_queues->slots[w->fid.volume_id % GATHERING_SLOTS];

    if (q->volume_id != w->fid.volume_id && is_idle(q)) {
        q->volume_id = w->fid.volume_id;
        q->near_until_ms = 0;
    }
    if (q->volume_id != w->fid.volume_id || q->all->is_stopped) {
        w->queued.go_on(w);
        return;
    }
    if (w->queued.home == NULL && loop_now_ms(l->loop) < q->near_until_ms && !works_alone(l))
        atomic_compare_exchange_strong(hint_of(l->data, q->volume_id), &nobody, l);
    count_arrival(q);
    w->queued.queue = q;
    STAILQ_INSERT_TAIL(&q->waiting, &w->queued, link);
    event_active(&q->look_event, EV_WRITE, 0);
}

/* Accounts for a put that has ended.  Its timing shows whether the peers are near, and its end may let the waiting puts start. */
static void count_end(struct put_queue *q, const struct replicated_write *w)
{
    struct vs_loop *l = w->l;
    uint64_t now_ms = loop_now_ms(l->loop);

    if (w->rc == 0 && w->fid.volume_id == q->volume_id && w->peers_ns < NEAR_MS * NS_PER_MS && w->local_ns < WAIT_MS * NS_PER_MS)
        q->near_until_ms = now_ms + NEAR_FOR_MS;
    q->running -= w->queued.era == q->era;
    if (is_idle(q) || now_ms >= q->near_until_ms)
        atomic_compare_exchange_strong(hint_of(l->data, q->volume_id), &l, NULL);
    if (q->running < BUSY_PUTS && !STAILQ_EMPTY(&q->waiting))
        event_active(&q->look_event, EV_WRITE, 0);
}

/* ---- to another loop and back ---- */

static bool is_moving(struct disk_wait *watch, uint64_t since_ms)
{
    struct queued_put *p = CONTAINER_OF(watch, struct queued_put, watch);

    return atomic_exchange(&p->has_progress, false) ||
           (atomic_load(&p->is_storing) &&
            store_writes_are_moving(p->home->data->store, write_of(p)->fid.volume_id, watch->began_ms, since_ms));
}

static void on_arrival(struct loop_msg *msg)
{
    struct replicated_write *w = write_of(CONTAINER_OF(msg, struct queued_put, msg));

    w->arrived_ms = min_u64(w->arrived_ms, loop_now_ms(w->l->loop)); /* this loop's cached time may be behind the home loop's */
    join(w);
}

/* Moves a put to the loop that gathers its volume's puts.  The home loop keeps sending the client its interim responses. */
static void send_away(struct replicated_write *w, struct vs_loop *to)
{
    static const struct disk_wait_ops watch_ops = {.is_moving = is_moving};
    struct queued_put *p = &w->queued;

    if (w->stage != NULL) /* let other uploads use the disk now, because the other loop may only read the buffered body */
        stage_end_turn(w->stage);
    disk_wait_start(&p->watch, w->request, &watch_ops);
    p->home = w->l;
    w->l = to;
    p->msg.run = on_arrival;
    loop_post(to->loop, &p->msg);
}

static void on_return(struct loop_msg *msg)
{
    struct queued_put *p = CONTAINER_OF(msg, struct queued_put, msg);

    disk_wait_stop(&p->watch);
    write_of(p)->l = p->home;
    p->home = NULL;
    p->go_on(write_of(p));
}

/* ---- the interface ---- */

/* Whether the write may be queued: it must be a small put of a user's blob, and the local replica must be in sync and have peers.
 * The puts of gateways (servers that keep their own data in volumes) never wait, because gateways batch small writes themselves. */
static bool may_wait(const struct replicated_write *w)
{
    struct data_path *s = w->l->data;
    struct volume_facts v;
    struct set_view set;

    if (w->is_delete || w->early != NULL || w->l->put_queues->is_stopped)
        return false;
    if (w->stage != NULL && (stage_bytes(w->stage) > GROUP_PUT_BYTES_MAX || !stage_in_memory(w->stage)))
        return false;
    sets_view(s->sets, w->fid.volume_id, &set);
    return set.role == SET_IN_SYNC && set.count > 0 && store_volume_facts(s->store, w->fid.volume_id, &v) &&
           v.role == COLLECTION_USER;
}

void put_queue_enter(struct replicated_write *w, void (*start)(struct replicated_write *w))
{
    struct vs_loop *gathering = atomic_load(hint_of(w->l->data, w->fid.volume_id));

    w->queued.go_on = start;
    if (!may_wait(w))
        start(w);
    else if (gathering != NULL && gathering != w->l && !works_alone(w->l))
        send_away(w, gathering);
    else
        join(w);
}

void put_queue_leave(struct replicated_write *w, void (*done)(struct replicated_write *w))
{
    struct queued_put *p = &w->queued;

    if (p->queue != NULL)
        count_end(p->queue, w);
    if (p->home == NULL) {
        done(w);
        return;
    }
    p->go_on = done;
    p->msg.run = on_return;
    loop_post(p->home->loop, &p->msg);
}

int put_queues_new(struct vs_loop *l, struct put_queues **out)
{
    struct put_queues *queues = calloc(1, sizeof *queues);

    if (queues == NULL)
        return DFS_ENOMEM;
    queues->l = l;
    for (struct put_queue *q = queues->slots; q < queues->slots + GATHERING_SLOTS; q++) {
        q->all = queues;
        STAILQ_INIT(&q->waiting);
        event_assign(&q->look_event, loop_base(l->loop), -1, 0, look, q);
        loop_timer_init(&q->timer, l->loop, stop_waiting, q);
    }
    *out = queues;
    return 0;
}

void put_queues_stop(struct put_queues *queues)
{
    if (queues == NULL)
        return;
    queues->is_stopped = true;
    for (struct put_queue *q = queues->slots; q < queues->slots + GATHERING_SLOTS; q++) {
        event_del(&q->look_event);
        stop_waiting(q);
    }
}

void put_queues_free(struct put_queues *queues)
{
    free(queues);
}
