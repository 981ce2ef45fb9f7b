/* Tells the task runner which tasks the shard sets ask for, and when each may run. */
#include "volume/sets/shard_tasks.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/store_health.h"

#define LISTED(name) DFS_PB__SHARD_SET_STATE__SHARD_SET_STATE_##name
#define ROLE(name)   DFS_PB__HOLDER_ROLE__HOLDER_ROLE_##name

#define BUSY_PAUSE_MS clock_interval_ms(1000u)

#define SAME(family, name) ((int)TASK_##name == (int)DFS_PB__SHARD_TASK_##family##__SHARD_TASK_##family##_##name)
static_assert(SAME(KIND, ENCODE) && SAME(KIND, RESTORE) && SAME(STATE, DONE) && SAME(STATE, OVER),
               "kinds and states are reported with the runner's numbers");

struct task_entry {
    struct task task;
    struct task_run *run; /* while it runs */
    bool ordered; /* a removal or a restore, on the present stream */
    atomic_bool retain; /* of a removal */
    _Atomic uint64_t done_bytes, total_bytes;
};

static struct task_entry *entry_of(struct task *t)
{
    return (struct task_entry *)t;
}

/* ---- what the sets ask for ---- */
/* A replica that uses a closed or unlisted shard set waits for the leader, whose log may be the one that is outdated. */
static bool needs_conversion(const struct local_replica *replica)
{
    uint64_t used = replica->uses.by_superblock;
    if (!replica->present || replica->set == NULL || replica->shown.role != SET_IN_SYNC ||
        used == members_current_shard_set(replica->set))
        return false;
    return used == 0 || members_shard_set_state(replica->set, used) == LISTED(OLD);
}

/* For a task that is done.  A backfill can undo a conversion, and a shard can be lost before it is admitted. */
static bool is_undone(struct store *store, const struct task_key *k)
{
    struct shard_file_info file;
    if (k->kind != TASK_REBUILD)
        return k->kind == TASK_CONVERT;
    return !store_shard_info(store, (struct shard_place){k->shard_set_id, k->shard, k->dir_index}, &file) ||
           file.state != SHARD_FILE_WHOLE;
}

static bool is_wanted(struct task *task)
{
    struct replica_table *t = ((struct task_lane *)task->arg)->table;
    const struct task_key *k = &task->key;
    const struct known_shard_set *set = shard_table_find(&t->shards, k->shard_set_id);
    const struct local_replica *replica = replica_table_find(t, k->volume_id);
    bool is_next = set != NULL && replica != NULL && members_shard_set_state(replica->set, k->shard_set_id) == LISTED(NEXT);
    if (task->state == TASK_DONE && is_undone(t->store, k))
        return false;
    switch (k->kind) {
    case TASK_ENCODE:
        return is_next && set->encodes;
    case TASK_VERIFY:
        return is_next && set->verifies;
    case TASK_CONVERT:
        return replica != NULL && needs_conversion(replica) && k->shard_set_id == members_current_shard_set(replica->set);
    case TASK_REBUILD:
        return set != NULL && known_shard_set_names(set, k->shard, k->dir_index, ROLE(INCOMING));
    case TASK_RESTORE:
        return entry_of(task)->ordered;
    default:
        return entry_of(task)->ordered && set != NULL && known_shard_set_names(set, k->shard, k->dir_index, ROLE(RELEASED));
    }
}

static void add_replica_tasks(struct shard_tasks *h, const struct local_replica *replica)
{
    if (needs_conversion(replica))
        (void)tasks_want(h->tasks, (struct task_key){.kind = TASK_CONVERT,
                                                     .volume_id = replica->id,
                                                     .shard_set_id = members_current_shard_set(replica->set)});
    for (uint32_t i = 0; replica->set != NULL && i < ARRAY_LEN(replica->set->shard_sets); i++) {
        const struct listed_shard_set *listed = &replica->set->shard_sets[i];
        const struct known_shard_set *set = listed->state == LISTED(NEXT) ? shard_table_find(&h->table->shards, listed->id) : NULL;
        if (set != NULL && (set->encodes || set->verifies))
            (void)tasks_want(h->tasks, (struct task_key){.kind = set->encodes ? TASK_ENCODE : TASK_VERIFY,
                                                         .volume_id = replica->id,
                                                         .shard_set_id = set->id});
    }
}

void shard_tasks_plan_locked(struct shard_tasks *h)
{
    struct replica_table *t = h->table;
    for (struct local_replica *replica = NULL; (replica = replica_table_next(t, replica)) != NULL;)
        add_replica_tasks(h, replica);
    for (const struct known_shard_set *set = NULL; (set = shard_table_next(&t->shards, set)) != NULL;)
        for (const struct known_holder *at = set->holders; at < set->holders + set->count; at++)
            if (at->role == ROLE(INCOMING) && at->at->dir_index != NOT_OURS)
                (void)tasks_want(h->tasks,
                                 (struct task_key){TASK_REBUILD, set->volume_id, set->id, at->shard, at->at->dir_index, 0});
}

void shard_tasks_remove_locked(struct shard_tasks *h, const DfsPb__ShardRemoval *order)
{
    const struct known_shard_set *set = shard_table_find(&h->table->shards, order->shard_set_id);
    if (set == NULL || set->generation != order->generation || order->dir_index == NOT_OURS ||
        !known_shard_set_names(set, order->shard, order->dir_index, ROLE(RELEASED)))
        return;
    struct task_entry *e =
        entry_of(tasks_want(h->tasks, (struct task_key){TASK_REMOVE, set->volume_id, set->id, order->shard, order->dir_index, 0}));
    if (e == NULL)
        return;
    e->ordered = true;
    e->retain = order->retain != 0;
}

bool shard_tasks_is_removing_locked(const struct shard_tasks *h, struct shard_place place)
{
    const struct task *t = h->runs[TASK_REMOVE].running;
    return t != NULL && t->key.shard_set_id == place.set_id && t->key.shard == place.index && t->key.dir_index == place.dir_index;
}

void shard_tasks_restore_locked(struct shard_tasks *h, const DfsPb__ShardRestore *order)
{
    struct task_key key = {.kind = TASK_RESTORE, .volume_id = order->volume_id, .shard_set_id = order->shard_set_id};
    struct task_entry *e = key.volume_id != 0 && key.shard_set_id != 0 ? entry_of(tasks_want(h->tasks, key)) : NULL;
    if (e != NULL)
        e->ordered = true;
}

/* ---- on a task's thread ---- */
static int remove_shard(void *arg, struct shard_task *task)
{
    const struct task_lane *lane = arg;
    struct shard_place place = {task->set.id, task->shard, task->dir_index};
    struct task *running = CONTAINER_OF(task, struct task_run, task)->running;
    pthread_mutex_lock(&lane->table->lock);
    if (!is_wanted(running)) /* the holder may have been admitted again since the task was picked */
        running->cancelled = true;
    pthread_mutex_unlock(&lane->table->lock);
    if (shard_task_is_cancelled(task))
        return DFS_ECANCELLED;
    return store_shard_retire(lane->table->store, place, entry_of(running)->retain ? SHARD_TO_TRASH : SHARD_REMOVE);
}

static int restore_shards(void *arg, struct shard_task *task)
{
    int rc = store_shards_restore(arg, task->set.id);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int run(struct task *t)
{
    struct task_lane *lane = t->arg;
    return lane->worker(lane->arg, &entry_of(t)->run->task);
}

void shard_task_progress(struct shard_task *task, uint64_t done_bytes, uint64_t total_bytes)
{
    struct task_entry *e = entry_of(CONTAINER_OF(task, struct task_run, task)->running);
    e->done_bytes = done_bytes;
    e->total_bytes = total_bytes;
    e->task.unreported = true;
}

bool shard_task_is_cancelled(const struct shard_task *task)
{
    return CONTAINER_OF((uintptr_t)task, struct task_run, task)->running->cancelled;
}

/* ---- starting and ending ---- */
/* Two rebuilds of one shard, into different disks, would also compete for its sources. */
static bool is_beside_rebuild(const struct task *task)
{
    const struct task_lane *lane = task->arg;
    uint32_t disk = store_disk_of(lane->table->store, task->key.dir_index);

    for (const struct task *t = NULL; (t = tasks_next(lane->owner->tasks, TASK_REBUILD, t)) != NULL;) {
        bool is_same_shard = t->key.shard_set_id == task->key.shard_set_id && t->key.shard == task->key.shard;

        if (t->state == TASK_RUNNING && (is_same_shard || store_disk_of(lane->table->store, t->key.dir_index) == disk))
            return true;
    }
    return false;
}

/* Sets from disk may be outdated, so nothing starts before a leader has responded. */
static bool is_ready(struct task *task)
{
    struct replica_table *t = ((struct task_lane *)task->arg)->table;
    const struct task_key *k = &task->key;
    const struct known_shard_set *set = shard_table_find(&t->shards, k->shard_set_id);
    const struct local_replica *replica = replica_table_find(t, k->volume_id);
    if (k->kind == TASK_RESTORE)
        return true;
    if (k->shard_set_id != 0 && (set == NULL || set->stream == 0))
        return false;
    if (k->kind == TASK_REBUILD)
        return !is_beside_rebuild(task);
    return k->kind == TASK_REMOVE || (replica->open && replica->shown.checked && replica->confirmed_by_leader);
}

static struct task_run *free_run(struct shard_tasks *h, enum task_kind kind)
{
    struct task_run *found = &h->runs[kind == TASK_REBUILD ? SHARD_TASK_KINDS : kind];

    while (kind == TASK_REBUILD && found->running != NULL && found + 1 < h->runs + ARRAY_LEN(h->runs))
        found++;
    CHECK(found->running == NULL);
    return found;
}

/* A second encoding could differ from the first, whose shards may be in use after a lost log. */
static int begin(struct task *t)
{
    struct task_lane *lane = t->arg;
    const struct task_key *k = &t->key;
    struct task_run *own = free_run(lane->owner, k->kind);
    own->task = (struct shard_task){.kind = (DfsPb__ShardTaskKind)k->kind,
                                    .volume_id = k->volume_id,
                                    .set.id = k->shard_set_id,
                                    .shard = k->shard,
                                    .dir_index = k->dir_index};
    (void)shard_table_look_up(&lane->table->shards, k->shard_set_id, &own->task.set);
    own->running = t;
    entry_of(t)->run = own;
    entry_of(t)->done_bytes = entry_of(t)->total_bytes = 0;
    if (k->kind == TASK_ENCODE) {
        struct known_shard_set *set = shard_table_find(&lane->table->shards, k->shard_set_id);
        if (!set->may_encode) {
            snprintf(own->task.why, sizeof own->task.why, "the server was restarted, or cut off from the leader");
            return DFS_EDENIED;
        }
        set->may_encode = false;
    }
    return lane->worker != NULL ? 0 : DFS_EUNSUPPORTED;
}

/* A cancelled removal may have been ordered again meanwhile, and the leader does not repeat that order. */
static void end(struct task *t, int rc)
{
    static const char *const verbs[] = {
        "encode", "verify the shards of", "convert", "rebuild a shard of", "remove a shard of", "restore the shards of"};
    struct task_lane *lane = t->arg;
    bool is_order = t->key.kind == TASK_REMOVE || t->key.kind == TASK_RESTORE;
    bool is_busy = t->cancelled || rc == DFS_EBUSY || rc == DFS_EAGAIN || rc == DFS_ELOADING;
    struct task_run *own = entry_of(t)->run;
    own->running = NULL;
    if (is_order ? rc == 0 : t->cancelled)
        task_set_state(t, TASK_OVER);
    else if (rc == 0)
        task_set_state(t, TASK_DONE);
    else if (is_busy && t->key.kind != TASK_ENCODE)
        task_postpone(t, BUSY_PAUSE_MS);
    else if (task_fail(t, own->task.why[0] != '\0' ? own->task.why : dfs_err_text(rc)))
        log_warning("cannot %s volume %" PRIu32 ": %s", verbs[t->key.kind], t->key.volume_id, t->why);
    if (t->key.kind == TASK_CONVERT)
        (void)replica_table_get(lane->table, t->key.volume_id); /* this notices the new superblock */
}

/* ---- reports ---- */
void shard_tasks_restart_locked(struct shard_tasks *h)
{
    for (enum task_kind kind = 0; kind < SHARD_TASK_KINDS; kind++)
        for (struct task *t = NULL; (t = tasks_next(h->tasks, kind, t)) != NULL;) {
            t->unreported = t->state != TASK_OVER;
            t->cancelled |= kind == TASK_REMOVE;
            entry_of(t)->ordered = false;
        }
}

static void report(struct task *t, DfsPb__ShardTaskReport *r)
{
    dfs_pb__shard_task_report__init(r);
    r->kind = (DfsPb__ShardTaskKind)t->key.kind;
    r->volume_id = t->key.volume_id;
    r->shard_set_id = t->key.shard_set_id;
    r->shard = t->key.shard;
    r->dir_index = t->key.dir_index;
    r->state = (DfsPb__ShardTaskState)t->state;
    r->done_bytes = entry_of(t)->done_bytes;
    r->total_bytes = entry_of(t)->total_bytes;
    r->failures = t->failures;
    r->why = t->why;
}

size_t shard_tasks_report_locked(struct shard_tasks *h, DfsPb__ShardTaskReport *out, size_t max)
{
    size_t count = 0;
    for (enum task_kind kind = 0; kind < SHARD_TASK_KINDS; kind++)
        for (struct task *t = NULL; count < max && (t = tasks_next(h->tasks, kind, t)) != NULL;)
            if (atomic_exchange(&t->unreported, false))
                report(t, &out[count++]);
    return count;
}

/* ---- lifecycle ---- */
void shard_tasks_set_worker(struct shard_tasks *h, DfsPb__ShardTaskKind kind, shard_worker_fn *fn, void *arg)
{
    h->lanes[kind].worker = fn;
    h->lanes[kind].arg = arg;
}

void shard_tasks_init(struct shard_tasks *h, struct replica_table *table, struct tasks *tasks)
{
    static const struct task_ops ops = {sizeof(struct task_entry), true, is_wanted, is_ready, NULL, begin, run, end};
    h->table = table;
    h->tasks = tasks;
    for (enum task_kind kind = 0; kind < SHARD_TASK_KINDS; kind++) {
        h->lanes[kind].owner = h;
        h->lanes[kind].table = table;
        tasks_register(tasks, kind, &ops, &h->lanes[kind]);
    }
    shard_tasks_set_worker(h, DFS_PB__SHARD_TASK_KIND__SHARD_TASK_KIND_REMOVE, remove_shard, &h->lanes[TASK_REMOVE]);
    shard_tasks_set_worker(h, DFS_PB__SHARD_TASK_KIND__SHARD_TASK_KIND_RESTORE, restore_shards, table->store);
}
