/* Connects the parts of volume/sets, and implements sets.h, sets_read.h, sets_lifecycle.h and shard_sets.h.
 *
 * All parts share the replica table (replica_table.h).  leader_stream.c sends its reports to the leader, and receives sets and the
 * lease.  set_updates.c stores those sets and installs them.  set_queries.c fetches sets for the requests that wait.  The other
 * parts create, remove and move replicas and shards as the leader orders.
 *
 * Most functions here run on the caller's thread: they lock the table, and read or change one entry.  Every change of a view posts
 * one message to the control loop, where on_wake() lets each part react.  Changes that happen before it runs share that message.
 *
 * Terms: a *replica set* lists the replicas (*members*) of a volume, and the *leader*, which is the leading master, decides it. A
 * *view* is what requests see of a set: the local replica's role and the other members, its *peers*. The *lease* is the leader's
 * short-lived permission to serve reads. */
#include "volume/sets/sets.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "needle/verify.h"
#include "net/clock/cluster_clock.h"
#include "net/grpc/pb_text.h"
#include "net/site.h"
#include "net/sys/clock.h"
#include "volume/base/node.h"
#include "volume/engine/store_quarantine.h"
#include "volume/sets/leader_stream.h"
#include "volume/sets/set_moves.h"
#include "volume/sets/set_queries.h"
#include "volume/sets/set_tasks.h"
#include "volume/sets/sets_lifecycle.h"
#include "volume/sets/sets_read.h"

#define HOUR_S 3600
/* How long a request to the leader to remove stopped members from a set stays in force. A write that waits keeps renewing its
 * request. An administrator's change of the local replica asks only once, so that request must outlast the time that the leader
 * needs to notice a server that has just been killed. */
#define NEEDS_OUT_WRITE_MS  2500u
#define NEEDS_OUT_CHANGE_MS 5000u

#define TIMED_PUT_BYTES_MIN  (128u << 10)
#define TIMED_PUT_UNIT_BYTES (1u << 20)

struct sets {
    struct replica_table table;
    struct tasks tasks;
    struct set_updates set_updates;
    struct set_tasks set_tasks;
    struct set_moves set_moves;
    struct shard_tasks shard_tasks;
    struct leader_stream leader_stream;
    struct set_queries set_queries;

    struct loop *control;
    struct loop_msg wake;
    atomic_bool woken; /* true while `wake` is posted, and before the start and after the stop, when it must not be */
    atomic_bool stopped;
    void (*listener)(void *arg);
    void *listener_arg;
};

/* ---- changes ---- */
/* Checks the invariants of the tables, in tests.  The caller holds the lock. */
static void sets_verify(struct sets *s)
{
    uint32_t count = 0;
    replica_table_verify(&s->table);
    for (const struct known_shard_set *set = NULL; (set = shard_table_next(&s->table.shards, set)) != NULL; count++)
        CHECK(shard_table_find(&s->table.shards, set->id) == set &&
              (set->stream != 0 || !(set->encodes || set->verifies || set->may_encode)));
    CHECK(count == s->table.shards.count);
}

/* Lets all parts react to changes of the table, on the control loop. */
static void on_wake(struct loop_msg *msg)
{
    struct sets *s = CONTAINER_OF(msg, struct sets, wake);
    if (s->stopped)
        return;
    s->woken = false;
    set_queries_wake(&s->set_queries);
    pthread_mutex_lock(&s->table.lock);
    shard_tasks_plan_locked(&s->shard_tasks);
    set_tasks_plan_locked(&s->set_tasks);
    set_moves_plan_locked(&s->set_moves);
    tasks_dispatch(&s->tasks);
    if (verify_enabled)
        sets_verify(s);
    pthread_mutex_unlock(&s->table.lock);
    leader_stream_wake(&s->leader_stream);
    set_updates_wake(&s->set_updates);
    if (s->listener != NULL)
        s->listener(s->listener_arg);
}

/* Schedules on_wake(), unless that is pending.  Any thread, with or without the lock. */
static void on_table_change(struct replica_table *t)
{
    struct sets *s = CONTAINER_OF(t, struct sets, table);
    if (!atomic_exchange(&s->woken, true))
        loop_post(s->control, &s->wake);
}

static void on_task_change(void *arg)
{
    on_table_change(arg);
}

static void on_store_change(void *arg)
{
    struct sets *s = arg;
    if (s->stopped)
        return;
    replica_table_scan(&s->table);
    on_table_change(&s->table); /* a task or a backfill may be waiting for a volume to open */
}

void sets_on_change(struct sets *s, void (*fn)(void *arg), void *arg)
{
    s->listener = fn;
    s->listener_arg = arg;
}

/* ---- views ---- */
/* Locks the table, and returns the volume's entry.  The table is locked even if the result is NULL. */
static struct local_replica *lock_replica(struct sets *s, uint32_t volume_id)
{
    pthread_mutex_lock(&s->table.lock);
    return replica_table_find(&s->table, volume_id);
}

static void unlock(struct sets *s)
{
    pthread_mutex_unlock(&s->table.lock);
}

void sets_view(struct sets *s, uint32_t volume_id, struct set_view *out)
{
    replica_table_view(&s->table, volume_id, out);
}

int sets_list(struct sets *s, uint32_t **out, uint32_t *count)
{
    uint32_t n = 0;
    pthread_mutex_lock(&s->table.lock);
    uint32_t *ids = calloc(s->table.count + 1, sizeof *ids);
    for (struct local_replica *replica = NULL; ids != NULL && (replica = replica_table_next(&s->table, replica)) != NULL;)
        if (!replica->deleted && (replica->set != NULL || replica->shown.role == SET_UNKNOWN))
            ids[n++] = replica->id;
    unlock(s);
    if (ids == NULL)
        return DFS_ENOMEM;
    *out = ids;
    *count = n;
    return 0;
}

bool sets_in_force(struct sets *s)
{
    return s->table.in_force;
}

bool sets_may_move(struct sets *s)
{
    return s->table.in_force || s->table.masters == MASTERS_KEEP_SETS;
}

bool sets_is_partial(struct sets *s, uint32_t volume_id)
{
    const struct local_replica *replica = lock_replica(s, volume_id);
    bool partial = replica != NULL && replica->partial;
    unlock(s);
    return partial;
}

bool sets_hides(struct sets *s, uint32_t volume_id)
{
    const struct local_replica *replica = lock_replica(s, volume_id);
    bool hidden = replica != NULL && (replica->shown.lacks_writes || (replica->partial && s->table.masters != MASTERS_KEEP_SETS));
    unlock(s);
    return hidden;
}

bool sets_is_silent(struct sets *s, const char *url)
{
    for (struct contact *c = s->table.member_locations.contacts; c != NULL; c = c->next)
        if (c->silent && strcmp(c->peer.at.url, url) == 0)
            return true;
    return false;
}

/* ---- shard sets ---- */
bool sets_find_shard_set(struct sets *s, uint64_t id, struct shard_set_info *out)
{
    return shard_table_look_up(&s->table.shards, id, out);
}

void sets_on_shard_task(struct sets *s, DfsPb__ShardTaskKind kind, shard_worker_fn *fn, void *arg)
{
    shard_tasks_set_worker(&s->shard_tasks, kind, fn, arg);
}

/* ---- waits ---- */
static void on_await(struct loop_msg *msg)
{
    struct set_wait *w = CONTAINER_OF(msg, struct set_wait, msg);
    set_queries_await(&w->sets->set_queries, w);
}

static void on_confirm(struct loop_msg *msg)
{
    struct set_wait *w = CONTAINER_OF(msg, struct set_wait, msg);
    set_queries_confirm(&w->sets->set_queries, w);
}

/* Hands a wait to the control loop, where `run` begins it. After a stop, `run` is called directly, because the control loop handles
 * its last messages after the waiters' loops do, which would then miss the result. */
static void post_wait(struct sets *s, struct set_wait *w, void (*run)(struct loop_msg *msg))
{
    w->sets = s;
    w->msg.run = run;
    if (s->stopped)
        run(&w->msg);
    else
        loop_post(s->control, &w->msg);
}

void sets_await(struct sets *s, struct set_wait *w)
{
    w->for_check = false;
    w->until_ms = clock_mono_ms() + w->deadline_ms;
    post_wait(s, w, on_await);
}

void sets_await_settled(struct sets *s, struct set_wait *w)
{
    const struct local_replica *replica = lock_replica(s, w->volume_id);
    w->for_check = true;
    w->until_ms = replica != NULL ? replica->since_ms + SETS_SETTLE_MS : 0;
    unlock(s);
    post_wait(s, w, on_await);
}

void sets_confirm(struct sets *s, struct set_wait *w)
{
    post_wait(s, w, on_confirm);
}

/* ---- reports ---- */
void sets_report(struct sets *s, uint32_t volume_id, uint32_t generation, DfsPb__ReplicaState state, const char *why)
{
    struct local_replica *replica = lock_replica(s, volume_id);
    if (replica != NULL && local_replica_generation(replica) == generation)
        local_replica_set_state(&s->table, replica, state, why != NULL ? why : "");
    unlock(s);
}

bool sets_skip_put(struct sets *s, uint32_t volume_id, uint64_t time_ns)
{
    struct local_replica *replica = lock_replica(s, volume_id);
    bool skips = replica != NULL && replica->shown.role == SET_BACKFILLING &&
                 replica->reported_state != DFS_PB__REPLICA_STATE__REPLICA_BACKFILLED;
    if (skips)
        replica->skipped_ns = max_u64(replica->skipped_ns, time_ns);
    unlock(s);
    return skips;
}

uint64_t sets_report_backfilled(struct sets *s, uint32_t volume_id, uint32_t generation, uint64_t opening, uint64_t watermark_ns)
{
    pthread_mutex_lock(&s->table.lock);
    /* Refresh first: a reopening noticed later voids the report. */
    struct local_replica *replica = replica_table_get(&s->table, volume_id);
    uint64_t skipped_ns = replica != NULL && replica->skipped_ns > watermark_ns ? replica->skipped_ns : 0;
    if (replica != NULL && replica->open && replica->opening == opening && local_replica_generation(replica) == generation &&
        skipped_ns == 0) {
        replica->skipped_ns = 0;
        local_replica_set_state(&s->table, replica, DFS_PB__REPLICA_STATE__REPLICA_BACKFILLED, "");
    }
    unlock(s);
    return skipped_ns;
}

void sets_report_progress(struct sets *s, uint32_t volume_id, uint64_t done_bytes, uint64_t total_bytes)
{
    struct local_replica *replica = lock_replica(s, volume_id);
    if (replica != NULL) {
        replica->done_bytes = done_bytes;
        replica->total_bytes = total_bytes;
        replica->unreported = true;
    }
    unlock(s);
}

bool sets_advised_source(struct sets *s, uint32_t volume_id, const struct set_view *view, uint32_t *peer)
{
    const struct local_replica *replica = lock_replica(s, volume_id);
    uint32_t source = replica != NULL ? replica->advised_source : 0;

    unlock(s);
    if (source == 0 || source > view->full)
        return false;
    *peer = source - 1;
    return true;
}

void sets_report_source(struct sets *s, uint32_t volume_id, uint32_t generation, uint32_t peer)
{
    struct local_replica *replica = lock_replica(s, volume_id);

    if (replica != NULL && local_replica_generation(replica) == generation) {
        replica->unreported |= replica->source != peer + 1;
        replica->source = peer + 1;
    }
    unlock(s);
}

void sets_report_arriving(struct sets *s, uint32_t volume_id)
{
    pthread_mutex_lock(&s->table.lock);
    struct local_replica *replica = replica_table_get(&s->table, volume_id);
    if (replica != NULL) {
        replica->arriving = true;
        replica->since_ms = clock_mono_ms();
    }
    unlock(s);
}

void sets_report_brought(struct sets *s, uint32_t volume_id, bool mounted)
{
    pthread_mutex_lock(&s->table.lock);
    struct local_replica *replica = replica_table_get(&s->table, volume_id);
    if (replica != NULL) {
        replica->arriving = false;
        replica->brought |= mounted && (members_ours(replica->set) == NOT_OURS || replica->stepped_down);
        replica->checked &= !mounted;
        local_replica_refresh(&s->table, replica);
    }
    unlock(s);
}

bool sets_report_checked(struct sets *s, uint32_t volume_id, uint32_t generation, uint64_t opening)
{
    pthread_mutex_lock(&s->table.lock);
    struct local_replica *replica = replica_table_get(&s->table, volume_id);
    bool retired = replica != NULL && local_replica_uses_retired_shards(replica);
    if (replica != NULL && replica->open && replica->opening == opening && local_replica_generation(replica) == generation &&
        !retired) {
        replica->checked = true;
        local_replica_refresh(&s->table, replica);
    }
    unlock(s);
    return !retired;
}

void sets_report_compared(struct sets *s, uint32_t volume_id, uint32_t generation, uint64_t opening)
{
    pthread_mutex_lock(&s->table.lock);
    struct local_replica *replica = replica_table_get(&s->table, volume_id);
    if (replica != NULL && replica->open && replica->opening == opening && local_replica_generation(replica) == generation) {
        replica->compared = replica->unreported = true;
        local_replica_refresh(&s->table, replica);
    }
    unlock(s);
}

void sets_report_scrub(struct sets *s, uint32_t volume_id, const struct scrub_report *r)
{
    pthread_mutex_lock(&s->table.lock);
    struct local_replica *replica = replica_table_get(&s->table, volume_id);
    if (replica != NULL) {
        replica->scrub = *r;
        replica->unreported = true;
    }
    unlock(s);
}

void sets_report_loss(struct sets *s, uint32_t volume_id)
{
    pthread_mutex_lock(&s->table.lock);
    (void)replica_table_get(&s->table, volume_id);
    unlock(s);
}

/* Asks the leader, for the next for_ms, to remove a member from the replica's set. until_ms points to the field of `replica` that
 * holds the deadline for this kind of request. */
static void need_out_locked(struct sets *s, struct local_replica *replica, uint64_t *until_ms, uint32_t for_ms)
{
    replica->unreported |= *until_ms == 0;
    *until_ms = max_u64(*until_ms, clock_mono_ms() + for_ms);
    on_table_change(&s->table);
}

void sets_report_needs_out(struct sets *s, uint32_t volume_id, uint32_t generation)
{
    struct local_replica *replica = lock_replica(s, volume_id);
    if (replica != NULL && local_replica_generation(replica) == generation)
        need_out_locked(s, replica, &replica->needs_out_until_ms, NEEDS_OUT_WRITE_MS);
    unlock(s);
}

void sets_report_put_needs_out(struct sets *s, uint32_t volume_id, uint32_t generation)
{
    struct local_replica *replica = lock_replica(s, volume_id);
    if (replica != NULL && local_replica_generation(replica) == generation)
        need_out_locked(s, replica, &replica->put_needs_out_until_ms, NEEDS_OUT_WRITE_MS);
    unlock(s);
}

void sets_report_rejected_put(struct sets *s, uint32_t volume_id, uint32_t generation)
{
    struct local_replica *replica = lock_replica(s, volume_id);
    if (replica != NULL && local_replica_generation(replica) == generation && !replica->low_space)
        need_out_locked(s, replica, &replica->rejected_put_until_ms, NEEDS_OUT_WRITE_MS);
    unlock(s);
}

void sets_report_local_change(struct sets *s, uint32_t volume_id)
{
    struct local_replica *replica = lock_replica(s, volume_id);
    if (replica != NULL && replica->set != NULL)
        need_out_locked(s, replica, &replica->needs_out_until_ms, NEEDS_OUT_CHANGE_MS);
    unlock(s);
}

void sets_report_silent(struct sets *s, const char *url)
{
    leader_stream_report_silent(&s->leader_stream, url);
}

/* Returns the struct contact in which `peer` is embedded. Dropping the const is safe, because only the embedded peer is
 * immutable. */
static struct contact *contact_of(const struct peer *peer)
{
    return CONTAINER_OF((uintptr_t)peer, struct contact, peer);
}

void sets_report_no_response(struct sets *s, const struct peer *peer)
{
    contact_of(peer)->has_failed = true;
    on_table_change(&s->table);
}

void sets_report_write(struct sets *s, const struct peer *peer, const struct write_outcome *outcome)
{
    write_evidence_note(&contact_of(peer)->writes, outcome);
    if (outcome->rc != 0)
        sets_report_no_response(s, peer);
}

/* Records the time of the peer's quickest put, for the next report to the leader. The time of a put above 1 MiB is scaled down to 1
 * MiB. Small puts are ignored because they are quick on a slow link too, and peers at other sites because their links are expected
 * to be slow. If two threads race, either time will do. */
void sets_report_put_time(struct sets *s, const struct peer *peer, uint64_t bytes, uint64_t took_ms)
{
    if (bytes < TIMED_PUT_BYTES_MIN || (site_is_set() && !site_is_near(peer->at.data_center)))
        return;
    uint64_t scaled_ms = took_ms * TIMED_PUT_UNIT_BYTES / max_u64(bytes, TIMED_PUT_UNIT_BYTES);
    uint32_t put_ms = (uint32_t)min_u64(scaled_ms + 1, UINT32_MAX);

    for (struct contact *c = s->table.member_locations.contacts; c != NULL; c = c->next)
        if (&c->peer == peer && (c->quickest_put_ms == 0 || put_ms < c->quickest_put_ms))
            c->quickest_put_ms = put_ms;
}

bool sets_is_unreachable(struct sets *s, const struct peer *peer)
{
    for (const struct contact *c = s->table.member_locations.contacts; c != NULL; c = c->next)
        if (&c->peer == peer)
            return c->is_unreachable;
    return false;
}

static void on_deleted(void *arg, uint32_t volume_id)
{
    struct sets *s = arg;
    struct local_replica *replica = lock_replica(s, volume_id);
    if (replica != NULL)
        local_replica_deleted(&s->table, replica);
    unlock(s);
}

/* ---- queries from peers ---- */
static void list_with_shard_sets_locked(struct sets *s, const struct local_replica *replica, struct set_list *list)
{
    set_list_add(list, replica->id, replica->set);
    for (uint32_t i = 0; i < ARRAY_LEN(replica->set->shard_sets); i++) {
        const struct known_shard_set *set = shard_table_find(&s->table.shards, replica->set->shard_sets[i].id);
        if (set != NULL)
            known_shard_set_list(set, list);
    }
}

/* Serves GetSets, with which a peer asks for this server's sets of some volumes.  The response also names this server's
 * directories, so that the peer can tell whether it reached the member that it meant. */
static int get_sets(struct rpc *call)
{
    const DfsPb__GetSetsRequest *q = call->request;
    struct sets *s = call->arg;
    struct set_list list = {.failed = false};
    if (q->n_volume_ids > GET_SETS_MAX)
        return rpc_fail(call, DFS_ETOOBIG, "at most %u volumes in one call", GET_SETS_MAX);
    for (size_t i = 0; i < q->n_volume_ids; i++) {
        const struct local_replica *replica = lock_replica(s, q->volume_ids[i]);
        if (replica != NULL && replica->set != NULL)
            list_with_shard_sets_locked(s, replica, &list);
        unlock(s);
    }
    DfsPb__SetUpdate m = set_list_news(&list);
    char *uuids[STORE_LOCATIONS_MAX];
    m.dir_uuids = uuids;
    pthread_mutex_lock(&s->table.lock);
    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX; i++)
        if (s->set_updates.uuids[i] != NULL)
            uuids[m.n_dir_uuids++] = s->set_updates.uuids[i];
    unlock(s);
    int rc = list.failed ? DFS_ENOMEM : rpc_send(call, &m.base);
    set_list_release(&list);
    return rc;
}

const struct rpc_method sets_calls[] = {
    {GET_SETS_PATH, PERM_STATUS, RPC_LOOKS, RPC_ON_CONTROL, &dfs_pb__get_sets_request__descriptor, get_sets, 0},
    {0},
};

/* ---- lifecycle ---- */
struct tasks *sets_tasks(struct sets *s)
{
    return &s->tasks;
}

void sets_follow(struct sets *s, struct grpc_channel *leader, bool keeps_sets)
{
    enum masters masters = keeps_sets ? MASTERS_KEEP_SETS : MASTERS_KEEP_NONE;
    if (s->stopped)
        return;
    pthread_mutex_lock(&s->table.lock);
    if (leader != NULL && s->table.masters != masters) {
        s->table.masters = masters;
        s->table.in_force = s->table.in_force && keeps_sets;
        replica_table_refresh_all(&s->table);
    }
    unlock(s);
    if (leader != NULL && !keeps_sets) /* a master that keeps no replica sets does not send its time either */
        cluster_clock_hear((struct clock_reading){.time_ns = 0});
    leader_stream_follow(&s->leader_stream, keeps_sets ? leader : NULL);
}

void sets_mark_duplicate(struct sets *s, bool duplicate)
{
    pthread_mutex_lock(&s->table.lock);
    if (s->table.duplicate != duplicate) {
        s->table.duplicate = duplicate;
        replica_table_refresh_all(&s->table);
    }
    unlock(s);
}

int sets_add_dir(struct sets *s, uint32_t dir_index)
{
    return set_updates_change_dir(&s->set_updates, dir_index, true);
}

void sets_remove_dir(struct sets *s, uint32_t dir_index)
{
    (void)set_updates_change_dir(&s->set_updates, dir_index, false);
}

bool sets_is_dispensable(struct sets *s, uint32_t volume_id)
{
    const struct local_replica *replica = lock_replica(s, volume_id);
    const struct members *m = replica != NULL && s->table.masters != MASTERS_KEEP_NONE ? replica->set : NULL;
    bool dispensable = m != NULL && members_ours(m) >= m->full;
    unlock(s);
    return dispensable;
}

struct link_probes *sets_link_probes(struct sets *s)
{
    return s->leader_stream.probes;
}

void sets_leave(struct sets *s, void (*left)(void *arg), void *arg)
{
    leader_stream_leave(&s->leader_stream, left, arg);
}

int sets_new(const struct sets_deps *deps, struct sets **out)
{
    DfsPb__Location self = DFS_PB__LOCATION__INIT;
    struct sets *s = calloc(1, sizeof *s);
    if (s == NULL)
        return DFS_ENOMEM;
    *out = s;
    s->control = deps->control;
    s->wake.run = on_wake;
    s->woken = true;
    s->set_moves = (struct set_moves){&s->table, &s->tasks, deps->budget};
    self.url = pb_text(deps->node->self_url);
    self.public_url = pb_text(deps->node->public_url);
    self.data_center = pb_text(site_name());
    self.grpc_port = deps->node->o.port_grpc;
    replica_table_init(&s->table, deps->store, on_table_change);
    s->tasks = (struct tasks){.lock = &s->table.lock, .control = s->control, .changed = on_task_change, .arg = &s->table};
    int rc = set_updates_init(&s->set_updates, &s->table, s->control, self);
    shard_tasks_init(&s->shard_tasks, &s->table, &s->tasks);
    set_moves_init(&s->set_moves);
    int stream_rc = leader_stream_init(&s->leader_stream, deps, &s->set_updates, &s->shard_tasks);
    set_queries_init(&s->set_queries, &s->set_updates, s->control, deps->master, deps->master_arg);
    replica_table_scan(&s->table);
    store_on_delete(deps->store, on_deleted, s);
    set_tasks_init(&s->set_tasks, &s->table, &s->tasks, (uint64_t)(deps->node->o.quarantine_hours * HOUR_S),
                   !deps->node->o.is_quarantine_set);
    return rc != 0 ? rc : stream_rc;
}

void sets_start(struct sets *s)
{
    s->woken = false;
    store_on_change(s->table.store, s->control, on_store_change, s);
    on_store_change(s);
    set_updates_start(&s->set_updates);
    set_queries_start(&s->set_queries);
}

void sets_stop(struct sets *s)
{
    if (s == NULL)
        return;
    s->stopped = true;
    s->woken = true;
    leader_stream_stop(&s->leader_stream);
    tasks_release(&s->tasks);
    set_tasks_release(&s->set_tasks);
    set_updates_stop(&s->set_updates);
    set_queries_stop(&s->set_queries);
}

void sets_free(struct sets *s)
{
    if (s == NULL)
        return;
    set_updates_release(&s->set_updates);
    replica_table_release(&s->table);
    free(s);
}
