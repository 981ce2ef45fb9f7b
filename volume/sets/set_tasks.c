/* Has the task runner create, quarantine and drop replicas. */
#include "volume/sets/set_tasks.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/store_quarantine.h"
#include "volume/sets/set_file.h"

/* File ids assigned just before a replica left its set still point to this server, which forwards their writes for this long. */
#define LINGER_MS            5000u

static const enum task_kind kind_of[] = {[SET_TASK_NONE] = TASK_PURGE,
                                         [SET_TASK_CREATE] = TASK_CREATE,
                                         [SET_TASK_QUARANTINE] = TASK_QUARANTINE,
                                         [SET_TASK_DROP] = TASK_DROP};

static struct local_replica *replica_of(const struct task *t)
{
    return replica_table_find(((struct set_tasks *)t->arg)->table, t->key.volume_id);
}

static bool is_wanted(struct task *t)
{
    const struct local_replica *replica = replica_of(t);
    return t->key.kind == kind_of[replica != NULL ? replica->set_task : SET_TASK_NONE];
}

/* ---- on the task thread ---- */
/* A new generation may have been installed since the task was picked.  It voids an order, but may still ask for a new replica. */
static bool is_still_wanted(struct set_tasks *h, struct task *t)
{
    pthread_mutex_lock(&h->table->lock);
    bool wanted = is_wanted(t) && (t->key.kind == TASK_CREATE || local_replica_generation(replica_of(t)) == h->generation);
    CHECK(!wanted || !local_replica_serves(replica_of(t)));
    pthread_mutex_unlock(&h->table->lock);
    return wanted;
}

static bool has_a_use(struct set_tasks *h)
{
    pthread_mutex_lock(&h->table->lock);
    const struct local_replica *replica = replica_table_get(h->table, h->volume_id);
    bool usable = replica != NULL && replica->present && !replica->broken && replica->dir_index == h->dir_index;
    pthread_mutex_unlock(&h->table->lock);
    return usable;
}

static bool is_unsaved(struct set_tasks *h)
{
    pthread_mutex_lock(&h->table->lock);
    const struct local_replica *replica = replica_table_get(h->table, h->volume_id);
    bool unsaved = replica != NULL && replica->unsaved;
    pthread_mutex_unlock(&h->table->lock);
    return unsaved;
}

static int create_replica(struct set_tasks *h, char why[REPLICA_WHY_MAX])
{
    struct store *store = h->table->store;
    const struct replica_spec *k = h->kind;
    if (has_a_use(h))
        return 0;
    if (is_unsaved(h)) { /* it would step down at once, and be retired and created again without a pause */
        snprintf(why, REPLICA_WHY_MAX, "its directory's file " SET_FILE_NAME " cannot be written");
        return DFS_EIO;
    }
    int rc = k != NULL ? store_dir_writable(store, h->dir_index) : DFS_EPROTO;
    if (rc == 0)
        rc = store_quarantine(store, h->volume_id);
    if (rc == 0 || rc == DFS_ENOVOLUME)
        rc = store_quarantine_leftovers(store, h->volume_id);
    if (rc == 0)
        rc = store_allocate_in(store, h->dir_index, h->volume_id, bytes_str(k->collection), k->placement, k->ttl, k->version, why);
    return rc;
}

static int quarantine(struct set_tasks *h)
{
    h->quarantine.due_ms = 0;
    if (h->is_redundant)
        return store_quarantine_redundant(h->table->store, h->volume_id);
    return store_quarantine(h->table->store, h->volume_id);
}

static int run(struct task *t)
{
    struct set_tasks *h = t->arg;
    if (t->key.kind != TASK_PURGE && !is_still_wanted(h, t))
        return DFS_ECANCELLED;
    switch (t->key.kind) {
    case TASK_CREATE:
        return create_replica(h, h->why);
    case TASK_QUARANTINE:
        return quarantine(h);
    case TASK_DROP:
        return store_drop_volume(h->table->store, h->volume_id);
    default:
        quarantine_purge_run(&h->quarantine);
        return 0;
    }
}

/* ---- on the control loop ---- */
/* A removal waits for an unhealthy disk, which could block this thread.  A draining disk is not expected to recover. */
static bool waits_for_disk(const struct set_tasks *h, const struct local_replica *replica)
{
    struct volume_info v;
    return replica->set_task != SET_TASK_CREATE && store_volume_info(h->table->store, replica->id, &v) &&
           (v.no_write & (VOLUME_DISK_STALLED | VOLUME_DISK_FAILED)) != 0 &&
           !(replica->set_task == SET_TASK_QUARANTINE && store_is_draining(h->table->store, v.location_index));
}

static bool is_ready(struct task *t)
{
    const struct local_replica *replica = replica_of(t);
    if (t->key.kind == TASK_PURGE)
        return true;
    bool loading = replica->present && !replica->open && !replica->broken;
    bool lingers = replica->set_task == SET_TASK_QUARANTINE && clock_mono_ms() < replica->full_until_ms + LINGER_MS;
    return !loading && !lingers && !waits_for_disk(t->arg, replica);
}

/* A move is waited for only while it copies from a source that works. */
static bool may_overtake(struct task *t)
{
    const struct local_replica *replica = replica_of(t);
    return !replica->move.running || !replica->present || replica->dir_index != replica->move.from_dir || replica->disk_failed;
}

static int begin(struct task *t)
{
    struct set_tasks *h = t->arg;
    struct local_replica *replica = replica_of(t);
    if (t->key.kind == TASK_PURGE)
        return 0;
    h->volume_id = replica->id;
    h->generation = local_replica_generation(replica);
    h->dir_index = local_replica_dir(replica, replica->set);
    h->is_redundant = h->quarantine.yields_space && replica->is_redundant;
    h->why[0] = '\0';
    if (t->key.kind == TASK_CREATE) {
        h->kind = replica->kind;
        replica->kind = NULL;
    }
    return 0;
}

/* The leader sends an order only once, so a removal that fails stays pending. */
static void end_order(struct set_tasks *h, struct task *t, int rc)
{
    struct local_replica *replica = replica_table_get(h->table, h->volume_id);
    const char *why = h->why[0] != '\0' ? h->why : dfs_err_text(rc);
    bool is_ordered = is_wanted(t) && local_replica_generation(replica) == h->generation, creates = t->key.kind == TASK_CREATE;
    bool failed = rc != 0 && rc != DFS_ENOVOLUME;
    if (failed && task_fail(t, why) && rc != DFS_ECANCELLED)
        log_warning("cannot %s replica of volume %" PRIu32 ": %s", creates ? "create a" : "retire the", h->volume_id, why);
    if (is_ordered && failed && !creates && replica->present)
        return;
    task_set_state(t, TASK_OVER);
    if (!is_ordered)
        return;
    replica->set_task = SET_TASK_NONE;
    if (creates && rc != 0)
        local_replica_set_state(h->table, replica, DFS_PB__REPLICA_STATE__REPLICA_STUCK, why);
    else if (!creates && !replica->present && !store_has_unserved(h->table->store, replica->id))
        local_replica_deleted(h->table, replica);
    local_replica_refresh(h->table, replica);
}

static void end(struct task *t, int rc)
{
    struct set_tasks *h = t->arg;
    if (t->key.kind == TASK_PURGE)
        task_postpone(t, quarantine_purge_pause_ms(&h->quarantine));
    else
        end_order(h, t, rc);
    if (h->purge != NULL)
        h->purge->due_ms = min_u64(h->purge->due_ms, clock_mono_ms() + quarantine_purge_pause_ms(&h->quarantine));
    free(h->kind);
    h->kind = NULL;
}

void set_tasks_plan_locked(struct set_tasks *h)
{
    h->purge = tasks_want(h->tasks, (struct task_key){.kind = TASK_PURGE});
    for (struct local_replica *replica = NULL; (replica = replica_table_next(h->table, replica)) != NULL;)
        if (replica->set_task != SET_TASK_NONE)
            (void)tasks_want(h->tasks, (struct task_key){.kind = kind_of[replica->set_task], .volume_id = replica->id});
}

void set_tasks_init(struct set_tasks *h, struct replica_table *table, struct tasks *tasks, uint64_t quarantine_s,
                    bool yields_to_writes)
{
    static const struct task_ops ops = {sizeof(struct task), false, is_wanted, is_ready, may_overtake, begin, run, end};
    *h = (struct set_tasks){.table = table, .tasks = tasks};
    h->quarantine = (struct quarantine_purge){.table = table, .quarantine_s = quarantine_s, .yields_space = yields_to_writes};
    tasks_register(tasks, TASK_CREATE, &ops, h);
}

void set_tasks_release(struct set_tasks *h)
{
    free(h->kind);
}
