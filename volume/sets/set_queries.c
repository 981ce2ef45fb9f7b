/* Serves the reads and writes that wait for news of a replica set. There are two kinds of wait:
 *
 *   - set_queries_await() waits for a role or a generation. The leader's update usually ends the wait. Meanwhile on_tick() asks the
 *     masters and the peers for the set, so that the wait can also end without a leader.
 *   - set_queries_confirm() lets a replica without a lease serve a read. A *poll* asks all other members whether they know a newer
 *     generation. If none does, no write can have been acknowledged without this replica.
 *
 * A newer set in any response goes to set_updates.h, which stores and installs it. A peer that fails to respond is marked as
 * silent. Polls then skip it and are inconclusive, so that no request waits for it, until a probe in the background succeeds.
 *
 * Everything runs on the control loop. Each result is posted to the loop of its waiter.
 *
 * Terms: a *replica set* lists the replicas (*members*) of a volume, and the *peers* are the servers of the other members. The
 * *leader*, which is the leading master, raises a set's *generation* with each change. The *lease* is the leader's short-lived
 * permission to serve reads without asking the peers. */
#include "volume/sets/set_queries.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define RESPONSE_MS      1000u
#define ASK_FIRST_MS     10u /* the delay before the first query, because the leader's update is usually already in flight */
#define ASK_EVERY_MS 100u
#define REFRESH_EVERY_MS 1000u
#define PROBE_FOR_MS     10000u /* a silent peer is probed for this long after a poll last needed it */

/* One query about one volume, to all other members. A waiter that arrives while the query is in flight waits for the next one,
 * because a response proves nothing about later times. */
struct poll {
    struct poll *next;
    struct set_queries *q;
    uint32_t volume_id, generation;
    uint32_t open; /* calls in flight */
    bool newer, inconclusive;
    struct set_wait *served, *later; /* the waiters for this query, and for the next */
};

struct set_query {
    struct poll *poll;
    const struct member_location *member_location;
    struct contact *contact;
};

static void deliver(struct loop_msg *msg)
{
    struct set_wait *w = CONTAINER_OF(msg, struct set_wait, msg);
    w->done(w, loop_is_current(w->loop) ? w->rc : DFS_ETIMEOUT); /* off the waiter's loop, the store has stopped meanwhile */
}

static void end_wait(struct set_wait *w, int rc)
{
    w->rc = rc;
    w->msg.run = deliver;
    loop_post(w->loop, &w->msg);
}

static void tick_in(struct set_queries *q, uint32_t ms)
{
    if (!q->stopped && !loop_timer_pending(&q->timer))
        loop_timer_set(&q->timer, ms);
}

static int get_sets(struct grpc_channel *channel, uint32_t *ids, size_t count, grpc_unary_cb *done, void *arg)
{
    DfsPb__GetSetsRequest m = DFS_PB__GET_SETS_REQUEST__INIT;
    m.volume_ids = ids;
    m.n_volume_ids = count;
    return grpc_unary(channel, GET_SETS_PATH, &m.base, &dfs_pb__set_update__descriptor, RESPONSE_MS, done, arg);
}

static bool has_newer(struct replica_table *t, const DfsPb__SetUpdate *m)
{
    bool newer = false;
    pthread_mutex_lock(&t->lock);
    for (size_t i = 0; i < m->n_sets; i++) {
        const struct local_replica *replica = replica_table_find(t, m->sets[i]->volume_id);
        newer |= replica == NULL || m->sets[i]->generation > local_replica_generation(replica);
    }
    pthread_mutex_unlock(&t->lock);
    return newer;
}

/* Submits a copy of a response for installation, if it has a newer set. Failures are ignored, because the waiters ask again. */
static void pass_on(struct set_queries *q, const DfsPb__SetUpdate *m, enum update_source source)
{
    uint8_t *packed = !q->stopped && has_newer(q->set_updates->table, m) ? malloc(dfs_pb__set_update__get_packed_size(m)) : NULL;
    if (packed == NULL)
        return;
    ProtobufCMessage *own = grpc_unpack(&dfs_pb__set_update__descriptor, bytes_of(packed, dfs_pb__set_update__pack(m, packed)));
    if (own != NULL)
        (void)set_updates_submit(q->set_updates, (DfsPb__SetUpdate *)own, source, 0);
    free(packed);
}

/* ---- peers ---- */
static void poll_step(struct poll *p);

/* Whether the response comes from the server that has the member's directory. Another server may have taken over the address. */
static bool is_from(const DfsPb__SetUpdate *m, const struct member_location *member_location)
{
    for (size_t i = 0; i < m->n_dir_uuids; i++)
        if (strcmp(m->dir_uuids[i], member_location->uuid) == 0)
            return true;
    return false;
}

/* Records one member's response to a poll. A response without the set is inconclusive, because that peer may have forgotten a newer
 * one. */
static void on_peer_response(void *arg, enum grpc_status status, struct bytes, const ProtobufCMessage *response)
{
    struct set_query *x = arg;
    struct poll *p = x->poll;
    const DfsPb__SetUpdate *m = (const DfsPb__SetUpdate *)response;
    x->contact->silent = status != GRPC_OK;
    if (status == GRPC_OK && is_from(m, x->member_location) && m->n_sets == 1 && m->sets[0]->volume_id == p->volume_id) {
        p->newer |= m->sets[0]->generation > p->generation;
        pass_on(p->q, m, UPDATE_FROM_PEER);
    } else {
        p->inconclusive = true;
        tick_in(p->q, ASK_EVERY_MS);
    }
    free(x);
    p->open--;
    poll_step(p);
}

static bool has_channel(struct set_queries *q, struct contact *c)
{
    if (c->channel != NULL)
        return true;
    if (c->peer.at.addr.host[0] == '\0' || grpc_channel_new(q->loop, &c->peer.at.addr, NULL, NULL, &c->channel) != 0)
        return false;
    grpc_channel_set_tls(c->channel, TLS_GRPC_VOLUME_CLIENT);
    return true;
}

static void ask_peer(struct poll *p, struct member_location *member_location)
{
    struct contact *c = member_location->contact;
    struct set_query *x = !p->q->stopped && !c->silent && !c->peer.is_legacy && has_channel(p->q, c) ? malloc(sizeof *x) : NULL;
    c->wanted_ms = clock_mono_ms();
    if (x != NULL)
        *x = (struct set_query){p, member_location, c};
    if (x != NULL && get_sets(c->channel, &p->volume_id, 1, on_peer_response, x) == 0) {
        p->open++;
        return;
    }
    free(x);
    p->inconclusive = true;
}

static void poll_begin(struct poll *p)
{
    struct replica_table *t = p->q->set_updates->table;
    p->served = p->later;
    p->later = NULL;
    pthread_mutex_lock(&t->lock);
    const struct local_replica *replica = replica_table_find(t, p->volume_id);
    const struct members *m = replica != NULL ? replica->set : NULL;
    p->generation = m != NULL ? m->generation : 0;
    p->newer = false;
    p->inconclusive = m == NULL;
    for (uint32_t i = 0; m != NULL && i < m->count; i++)
        if (m->v[i]->dir_index == NOT_OURS)
            ask_peer(p, m->v[i]);
    pthread_mutex_unlock(&t->lock);
}

static struct poll **find_poll(struct set_queries *q, uint32_t volume_id)
{
    struct poll **at = &q->polls;
    while (*at != NULL && (*at)->volume_id != volume_id)
        at = &(*at)->next;
    return at;
}

/* Ends a poll's waits once all its calls have ended. Then repeats the poll for the later waiters, or frees it. */
static void poll_step(struct poll *p)
{
    while (p->open == 0) {
        for (struct set_wait *w = p->served, *next; w != NULL; w = next) {
            next = w->next;
            end_wait(w, p->newer || p->generation != w->generation ? DFS_ESTALE : p->inconclusive ? DFS_EUNAVAILABLE : 0);
        }
        if (p->later == NULL) {
            *find_poll(p->q, p->volume_id) = p->next;
            free(p);
            return;
        }
        poll_begin(p);
    }
}

/* Starts a poll of the volume unless one is running. The waiter w, which may be NULL, gets the result of the next poll to begin. */
static void poll_peers(struct set_queries *q, uint32_t volume_id, struct set_wait *w)
{
    struct poll **at = find_poll(q, volume_id), *p = *at != NULL ? *at : calloc(1, sizeof *p);
    if (w != NULL && p == NULL) {
        end_wait(w, DFS_EUNAVAILABLE);
    } else if (w != NULL) {
        w->next = p->later;
        p->later = w;
    }
    if (p == *at)
        return;
    *at = p;
    p->q = q;
    p->volume_id = volume_id;
    poll_begin(p);
    poll_step(p);
}

void set_queries_confirm(struct set_queries *q, struct set_wait *w)
{
    poll_peers(q, w->volume_id, w);
}

static void on_probed(void *arg, enum grpc_status status, struct bytes, const ProtobufCMessage *)
{
    struct contact *c = arg;
    c->probing = false;
    if (status == GRPC_OK)
        c->silent = false;
}

/* Probes the silent peers in the background, so that no request has to wait for them. Returns whether there is such a peer. */
static bool probe_silent(struct set_queries *q)
{
    bool any = false;
    for (struct contact *c = q->set_updates->table->member_locations.contacts; c != NULL; c = c->next) {
        if (c->silent && clock_mono_ms() > c->wanted_ms + PROBE_FOR_MS)
            c->silent = false;
        if (c->silent && !c->probing)
            c->probing = get_sets(c->channel, NULL, 0, on_probed, c) == 0;
        any |= c->silent;
    }
    return any;
}

/* ---- waiting for a set ---- */
/* Whether a wait has ended, because its condition is met or its time is up. *rc is then its result. */
static bool is_due(struct set_queries *q, const struct set_wait *w, int *rc)
{
    struct set_view v;
    replica_table_view(q->set_updates->table, w->volume_id, &v);
    bool settled =
        v.role == SET_UNMANAGED ? v.count == 0 || v.leased : v.role != SET_IN_SYNC || (v.checked && (v.count > 0 || v.leased));
    bool met = v.role != SET_UNKNOWN && v.generation >= w->generation && (settled || !w->for_check);
    *rc = met && !q->stopped ? 0 : DFS_ETIMEOUT;
    return met || q->stopped || clock_mono_ms() >= w->until_ms;
}

void set_queries_wake(struct set_queries *q)
{
    int rc;
    for (struct set_wait **at = &q->awaiting, *w; (w = *at) != NULL;) {
        if (!is_due(q, w, &rc)) {
            at = &w->next;
            continue;
        }
        *at = w->next;
        end_wait(w, rc);
    }
}

void set_queries_await(struct set_queries *q, struct set_wait *w)
{
    int rc;
    if (is_due(q, w, &rc)) {
        end_wait(w, rc);
        return;
    }
    if (q->awaiting == NULL)
        loop_timer_set(&q->timer, ASK_FIRST_MS);
    w->next = q->awaiting;
    q->awaiting = w;
}

/* Takes the sets from any master's response. The master need not be the leader, and its election term is not checked, because a set
 * that a master has applied stays valid after that master is deposed. Only masters of this cluster are asked. */
static void on_master_response(void *arg, enum grpc_status status, struct bytes, const ProtobufCMessage *response)
{
    if (status == GRPC_OK)
        pass_on(arg, (const DfsPb__SetUpdate *)response, UPDATE_FROM_MASTER);
}

static size_t awaited_ids(const struct set_queries *q, uint32_t ids[GET_SETS_MAX])
{
    size_t count = 0;
    for (const struct set_wait *w = q->awaiting; w != NULL && count < GET_SETS_MAX; w = w->next) {
        size_t i = 0;
        while (i < count && ids[i] != w->volume_id)
            i++;
        if (i == count)
            ids[count++] = w->volume_id;
    }
    return count;
}

static void on_tick(void *arg)
{
    struct set_queries *q = arg;
    uint32_t ids[GET_SETS_MAX];
    uint64_t tried = 0;
    set_queries_wake(q);
    size_t count = awaited_ids(q, ids);
    for (struct grpc_channel *ch; count > 0 && (ch = q->master(q->master_arg, &tried)) != NULL;)
        (void)get_sets(ch, ids, count, on_master_response, q);
    for (size_t i = 0; i < count; i++)
        poll_peers(q, ids[i], NULL);
    if (probe_silent(q) || count > 0)
        tick_in(q, ASK_EVERY_MS);
}

/* Periodically asks a master for the sets of replicas that were deleted here or moved away. The leader sends no updates for such a
 * replica, but this server still uses the set to forward writes, until it forgets the volume. */
static void on_refresh(void *arg)
{
    struct set_queries *q = arg;
    struct replica_table *t = q->set_updates->table;
    uint32_t ids[GET_SETS_MAX];
    size_t count = 0;
    uint64_t tried = 0;
    pthread_mutex_lock(&t->lock);
    for (struct local_replica *replica = NULL; count < GET_SETS_MAX && (replica = replica_table_next(t, replica)) != NULL;)
        if (replica->deleted && replica->set != NULL)
            ids[count++] = replica->id;
    pthread_mutex_unlock(&t->lock);
    struct grpc_channel *channel = count > 0 && t->in_force ? q->master(q->master_arg, &tried) : NULL;
    if (channel != NULL)
        (void)get_sets(channel, ids, count, on_master_response, q);
    set_queries_start(q);
}

/* ---- lifecycle ---- */
void set_queries_init(struct set_queries *q, struct set_updates *set_updates, struct loop *control,
                      volume_lookup_channel_fn *master, void *arg)
{
    q->set_updates = set_updates;
    q->loop = control;
    q->master = master;
    q->master_arg = arg;
    loop_timer_init(&q->timer, control, on_tick, q);
    loop_timer_init(&q->refresh, control, on_refresh, q);
}

void set_queries_start(struct set_queries *q)
{
    loop_timer_set(&q->refresh, REFRESH_EVERY_MS);
}

void set_queries_stop(struct set_queries *q)
{
    q->stopped = true;
    loop_timer_release(&q->timer);
    loop_timer_release(&q->refresh);
    set_queries_wake(q);
    for (struct contact *c = q->set_updates->table->member_locations.contacts; c != NULL; c = c->next) {
        grpc_channel_free(c->channel);
        c->channel = NULL;
    }
}
