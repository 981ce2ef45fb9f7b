/* Has the task runner create, quarantine and drop replicas. */
#include "volume/sets/set_tasks.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/cluster_clock.h"
#include "net/sys/log.h"
#include "volume/engine/store_quarantine.h"

#define PURGE_EVERY_S        600u
#define PURGES_PER_RETENTION 10u
/* File ids assigned just before a replica left its set still point to this server, which forwards their writes for this long. */
#define LINGER_MS            5000u
#define REDUNDANT_LOOK_MS clock_interval_ms(5000u)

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
    const struct local_replica *c = replica_of(t);
    return t->key.kind == kind_of[c != NULL ? c->set_task : SET_TASK_NONE];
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
    const struct local_replica *c = replica_table_get(h->table, h->volume_id);
    bool usable = c != NULL && c->present && !c->broken && c->dir_index == h->dir_index;
    pthread_mutex_unlock(&h->table->lock);
    return usable;
}

static int create_replica(struct set_tasks *h, char why[REPLICA_WHY_MAX])
{
    struct store *store = h->table->store;
    const struct replica_spec *k = h->kind;
    if (has_a_use(h))
        return 0;
    int rc = k != NULL ? store_dir_writable(store, h->dir_index) : DFS_EPROTO;
    if (rc == 0)
        rc = store_quarantine(store, h->volume_id);
    if (rc == 0 || rc == DFS_ENOVOLUME)
        rc = store_quarantine_leftovers(store, h->volume_id);
    if (rc == 0)
        rc = store_allocate_in(store, h->dir_index, h->volume_id, bytes_str(k->collection), k->placement, k->ttl, k->version, why);
    return rc;
}

/* The quarantined files may be the best remaining data until the replica that replaces them is complete. */
static bool is_still_needed(struct replica_table *t, uint32_t volume_id)
{
    pthread_mutex_lock(&t->lock);
    const struct local_replica *c = replica_table_find(t, volume_id);
    bool needed = c != NULL && !c->deleted && members_ours(c->set) != NOT_OURS && (c->partial || c->stepped_down);
    pthread_mutex_unlock(&t->lock);
    return needed;
}

static int quarantine(struct set_tasks *h)
{
    struct redundant_replica r = {.volume_id = h->volume_id, .from_s = clock_wall_s()};
    struct volume_info v;
    bool is_redundant = h->is_redundant && store_volume_info(h->table->store, h->volume_id, &v);
    int rc = store_quarantine(h->table->store, h->volume_id);

    if (rc == 0 && is_redundant && ARRAY_RESERVE(h->redundant, h->redundant_cap, h->redundant_count + 1)) {
        r.dir_index = v.location_index;
        r.until_s = clock_wall_s();
        h->redundant[h->redundant_count++] = r;
    }
    return rc;
}

static bool is_low(struct store *store, uint32_t dir_index)
{
    struct location_info l;

    store_location_info(store, dir_index, &l);
    return l.low_space;
}

static struct redundant_replica *find_redundant(struct set_tasks *h, const struct quarantined *q)
{
    for (uint32_t i = 0; i < h->redundant_count; i++) {
        struct redundant_replica *r = &h->redundant[i];

        if (r->volume_id == q->volume_id && r->dir_index == q->dir_index && r->from_s <= q->since_s && q->since_s <= r->until_s)
            return r;
    }
    return NULL;
}

/* Keeps the entries whose files the last purge has seen and left. */
static void prune_redundant(struct set_tasks *h)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < h->redundant_count; i++) {
        if (!h->redundant[i].is_present)
            continue;
        h->redundant[kept] = h->redundant[i];
        h->redundant[kept++].is_present = false;
    }
    h->redundant_count = kept;
}

static bool is_purge_due(const struct set_tasks *h)
{
    for (uint32_t i = 0; i < h->redundant_count; i++)
        if (is_low(h->table->store, h->redundant[i].dir_index))
            return true;
    return clock_mono_ms() >= h->purge_due_ms;
}

static void purge(struct set_tasks *h)
{
    struct store *store = h->table->store;
    struct quarantined *v;
    uint32_t count;
    h->purge_due_ms = clock_mono_ms() + 1000 * min_u64(PURGE_EVERY_S, 1 + h->quarantine_s / PURGES_PER_RETENTION);
    if (store_list_quarantined(store, &v, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++) {
        if (!h->purged) /* a crash may have left only some files renamed */
            (void)store_quarantine_leftovers(store, v[i].volume_id);
        struct redundant_replica *r = find_redundant(h, &v[i]);
        bool is_due = cluster_clock_expiry_s() > v[i].since_s + h->quarantine_s || (r != NULL && is_low(store, r->dir_index));
        bool is_removed = is_due && !is_still_needed(h->table, v[i].volume_id) && store_remove_quarantined(store, &v[i]) == 0;
        if (r != NULL && !is_removed)
            r->is_present = true;
    }
    prune_redundant(h);
    h->purged = true;
    free(v);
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
        if (is_purge_due(h))
            purge(h);
        return 0;
    }
}

/* ---- on the control loop ---- */
/* A removal waits for an unhealthy disk, which could block this thread.  A draining disk is not expected to recover. */
static bool waits_for_disk(const struct set_tasks *h, const struct local_replica *c)
{
    struct volume_info v;
    return c->set_task != SET_TASK_CREATE && store_volume_info(h->table->store, c->id, &v) &&
           (v.no_write & (VOLUME_DISK_STALLED | VOLUME_DISK_FAILED)) != 0 &&
           !(c->set_task == SET_TASK_QUARANTINE && store_is_draining(h->table->store, v.location_index));
}

static bool is_ready(struct task *t)
{
    const struct local_replica *c = replica_of(t);
    if (t->key.kind == TASK_PURGE)
        return true;
    bool loading = c->present && !c->open && !c->broken;
    bool lingers = c->set_task == SET_TASK_QUARANTINE && clock_mono_ms() < c->full_until_ms + LINGER_MS;
    return !loading && !lingers && !waits_for_disk(t->arg, c);
}

/* A move is waited for only while it copies from a source that works. */
static bool may_overtake(struct task *t)
{
    const struct local_replica *c = replica_of(t);
    return !c->move.running || !c->present || c->dir_index != c->move.from_dir || c->disk_failed;
}

static int begin(struct task *t)
{
    struct set_tasks *h = t->arg;
    struct local_replica *c = replica_of(t);
    if (t->key.kind == TASK_PURGE)
        return 0;
    h->volume_id = c->id;
    h->generation = local_replica_generation(c);
    h->dir_index = local_replica_dir(c, c->set);
    h->is_redundant = h->yields_to_writes && c->is_redundant;
    h->why[0] = '\0';
    if (t->key.kind == TASK_CREATE) {
        h->kind = c->kind;
        c->kind = NULL;
    }
    return 0;
}

/* The leader sends an order only once, so a removal that fails stays pending. */
static void end_order(struct set_tasks *h, struct task *t, int rc)
{
    struct local_replica *c = replica_table_get(h->table, h->volume_id);
    const char *why = h->why[0] != '\0' ? h->why : dfs_err_text(rc);
    bool is_ordered = is_wanted(t) && local_replica_generation(c) == h->generation, creates = t->key.kind == TASK_CREATE;
    bool failed = rc != 0 && rc != DFS_ENOVOLUME;
    if (failed && task_fail(t, why) && rc != DFS_ECANCELLED)
        log_warning("cannot %s replica of volume %" PRIu32 ": %s", creates ? "create a" : "retire the", h->volume_id, why);
    if (is_ordered && failed && !creates && c->present)
        return;
    task_set_state(t, TASK_OVER);
    if (!is_ordered)
        return;
    c->set_task = SET_TASK_NONE;
    if (creates && rc != 0)
        local_replica_set_state(h->table, c, DFS_PB__REPLICA_STATE__REPLICA_STUCK, why);
    else if (!creates && !c->present && !store_has_unserved(h->table->store, c->id))
        local_replica_deleted(h->table, c);
    local_replica_refresh(h->table, c);
}

static void end(struct task *t, int rc)
{
    struct set_tasks *h = t->arg;
    if (t->key.kind == TASK_PURGE)
        task_postpone(t, rc == 0 ? h->purge_due_ms - min_u64(h->purge_due_ms, clock_mono_ms()) : REDUNDANT_LOOK_MS);
    else
        end_order(h, t, rc);
    if (h->redundant_count > 0 && h->purge != NULL)
        h->purge->due_ms = min_u64(h->purge->due_ms, clock_mono_ms() + REDUNDANT_LOOK_MS);
    free(h->kind);
    h->kind = NULL;
}

void set_tasks_plan_locked(struct set_tasks *h)
{
    h->purge = tasks_want(h->tasks, (struct task_key){.kind = TASK_PURGE});
    for (struct local_replica *c = NULL; (c = replica_table_next(h->table, c)) != NULL;)
        if (c->set_task != SET_TASK_NONE)
            (void)tasks_want(h->tasks, (struct task_key){.kind = kind_of[c->set_task], .volume_id = c->id});
}

void set_tasks_init(struct set_tasks *h, struct replica_table *table, struct tasks *tasks, uint64_t quarantine_s,
                    bool yields_to_writes)
{
    static const struct task_ops ops = {sizeof(struct task), false, is_wanted, is_ready, may_overtake, begin, run, end};
    *h = (struct set_tasks){.table = table, .tasks = tasks, .quarantine_s = quarantine_s, .yields_to_writes = yields_to_writes};
    tasks_register(tasks, TASK_CREATE, &ops, h);
}

void set_tasks_release(struct set_tasks *h)
{
    free(h->kind);
    free(h->redundant);
}
