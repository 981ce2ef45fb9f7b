/* Creates, quarantines and drops replicas on a background thread. */
#include "volume/sets/set_tasks.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/store_quarantine.h"

#define PURGE_EVERY_S        600u
#define PURGES_PER_RETENTION 10u
/* File ids assigned just before a replica left its set still point to this server, which forwards their writes for this long. */
#define LINGER_MS 5000u
#define LOOK_AGAIN_MS 250u
#define RETRY_MS      1000u
#define REDUNDANT_LOOK_MS clock_interval_ms(5000u)

/* ---- on the task thread ---- */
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

/* The leader sends an order only once, so a removal that fails stays pending.  Returns whether the previous attempt had failed. */
static bool finish(struct set_tasks *h, int rc, const char *why)
{
    struct replica_table *t = h->table;
    pthread_mutex_lock(&t->lock);
    struct local_replica *c = replica_table_get(t, h->volume_id);
    bool is_ordered = c != NULL && c->set_task == h->set_task && local_replica_generation(c) == h->generation;
    bool was_retry = is_ordered && c->retry_ms != 0;
    if (is_ordered && h->set_task != SET_TASK_CREATE && rc != 0 && rc != DFS_ENOVOLUME && c->present) {
        c->retry_ms = clock_mono_ms() + RETRY_MS;
    } else if (is_ordered) {
        c->set_task = SET_TASK_NONE;
        c->retry_ms = 0;
        if (h->set_task == SET_TASK_CREATE && rc != 0)
            local_replica_set_state(t, c, DFS_PB__REPLICA_STATE__REPLICA_STUCK, why);
        else if (h->set_task != SET_TASK_CREATE && !c->present && !store_has_unserved(t->store, c->id))
            local_replica_deleted(t, c);
        local_replica_refresh(t, c);
    }
    pthread_mutex_unlock(&t->lock);
    return was_retry;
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

/* Must be asked before finish(), which forgets the replica. */
static bool has_become_redundant(struct set_tasks *h)
{
    pthread_mutex_lock(&h->table->lock);
    const struct local_replica *c = replica_table_find(h->table, h->volume_id);
    bool was = c != NULL && c->is_redundant;
    pthread_mutex_unlock(&h->table->lock);
    return was;
}

static int quarantine(struct set_tasks *h)
{
    struct redundant_replica r = {.volume_id = h->volume_id, .from_s = clock_wall_s()};
    struct volume_info v;
    bool is_redundant = h->yields_to_writes && has_become_redundant(h) && store_volume_info(h->table->store, h->volume_id, &v);
    int rc = store_quarantine(h->table->store, h->volume_id);

    if (rc == 0 && is_redundant && ARRAY_RESERVE(h->redundant, h->redundant_cap, h->redundant_count + 1)) {
        r.dir_index = v.location_index;
        r.until_s = clock_wall_s();
        h->redundant[h->redundant_count++] = r;
    }
    return rc;
}

/* Any thread. */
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

static void purge(struct set_tasks *h)
{
    struct store *store = h->table->store;
    struct quarantined *v;
    uint32_t count;
    if (store_list_quarantined(store, &v, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++) {
        if (!h->purged) /* a crash may have left only some files renamed */
            (void)store_quarantine_leftovers(store, v[i].volume_id);
        struct redundant_replica *r = find_redundant(h, &v[i]);
        bool is_due = clock_wall_s() > v[i].since_s + h->quarantine_s || (r != NULL && is_low(store, r->dir_index));
        bool is_removed = is_due && !is_still_needed(h->table, v[i].volume_id) && store_remove_quarantined(store, &v[i]) == 0;
        if (r != NULL && !is_removed)
            r->is_present = true;
    }
    prune_redundant(h);
    h->purged = true;
    free(v);
}

static void run_task(struct work *w)
{
    struct set_tasks *h = CONTAINER_OF(w, struct set_tasks, work);
    char why[REPLICA_WHY_MAX] = "";
    int rc = 0;
    switch (h->set_task) {
    case SET_TASK_NONE:
        purge(h);
        return;
    case SET_TASK_CREATE:
        rc = create_replica(h, why);
        break;
    case SET_TASK_QUARANTINE:
        rc = quarantine(h);
        break;
    case SET_TASK_DROP:
        rc = store_drop_volume(h->table->store, h->volume_id);
        break;
    }
    if (why[0] == '\0')
        snprintf(why, sizeof why, "%s", dfs_err_text(rc));
    bool was_retry = finish(h, rc, why);
    if (rc != 0 && rc != DFS_ENOVOLUME && (!was_retry || h->set_task == SET_TASK_CREATE))
        log_warning("cannot %s replica of volume %" PRIu32 ": %s", h->set_task == SET_TASK_CREATE ? "create a" : "retire the",
                    h->volume_id, why);
}

/* ---- on the control loop ---- */
static void done_task(struct work *w)
{
    struct set_tasks *h = CONTAINER_OF(w, struct set_tasks, work);
    free(h->kind);
    h->kind = NULL;
    h->busy = false;
    if (h->redundant_count > 0)
        loop_timer_set(&h->space_timer, REDUNDANT_LOOK_MS);
    set_tasks_wake(h);
}

/* A removal waits for an unhealthy disk, which could block this thread.  A draining disk is not expected to recover. */
static bool waits_for_disk(const struct set_tasks *h, const struct local_replica *c)
{
    struct volume_info v;
    return c->set_task != SET_TASK_CREATE && store_volume_info(h->table->store, c->id, &v) &&
           (v.no_write & (VOLUME_DISK_STALLED | VOLUME_DISK_FAILED)) != 0 &&
           !(c->set_task == SET_TASK_QUARANTINE && store_is_draining(h->table->store, v.location_index));
}

static bool has_to_wait(const struct local_replica *c)
{
    bool loading = c->present && !c->open && !c->broken;
    /* The task cancels a move. One that hangs on its source is not waited for. */
    bool moving = c->move.running && c->present && c->dir_index == c->move.from_dir && !c->disk_failed;
    bool has_failed = c->set_task != SET_TASK_CREATE && clock_mono_ms() < c->retry_ms;
    bool lingers = c->set_task == SET_TASK_QUARANTINE && clock_mono_ms() < c->full_until_ms + LINGER_MS;
    return loading || moving || has_failed || lingers;
}

/* Creating a volume comes first, because writes wait for it. */
static struct local_replica *most_urgent_locked(struct set_tasks *h)
{
    struct local_replica *best = NULL;
    for (struct local_replica *c = NULL; (c = replica_table_next(h->table, c)) != NULL;) {
        if (c->set_task == SET_TASK_NONE)
            continue;
        if (has_to_wait(c) || waits_for_disk(h, c))
            loop_timer_set(&h->again, LOOK_AGAIN_MS);
        else if (best == NULL || c->set_task == SET_TASK_CREATE)
            best = c;
    }
    return best;
}

void set_tasks_wake(struct set_tasks *h)
{
    if (h->busy || h->pool == NULL)
        return;
    pthread_mutex_lock(&h->table->lock);
    struct local_replica *c = most_urgent_locked(h);
    h->set_task = c != NULL ? c->set_task : SET_TASK_NONE;
    if (c != NULL) {
        h->volume_id = c->id;
        h->generation = local_replica_generation(c);
        h->dir_index = local_replica_dir(c, c->set);
    }
    if (c != NULL && c->set_task == SET_TASK_CREATE) {
        h->kind = c->kind;
        c->kind = NULL;
    }
    pthread_mutex_unlock(&h->table->lock);
    if (c == NULL && !h->purge_due)
        return;
    h->purge_due &= c != NULL;
    h->busy = true;
    work_submit(h->pool, &h->work);
}

static void on_again(void *arg)
{
    set_tasks_wake(arg);
}

static void on_purge(void *arg)
{
    struct set_tasks *h = arg;
    h->purge_due = true;
    set_tasks_wake(h);
    loop_timer_set(&h->timer, 1000 * min_u64(PURGE_EVERY_S, 1 + h->quarantine_s / PURGES_PER_RETENTION));
}

/* While a task runs it owns the list, and done_task() sets the timer again. */
static void on_space_timer(void *arg)
{
    struct set_tasks *h = arg;
    if (h->busy)
        return;
    for (uint32_t i = 0; i < h->redundant_count; i++)
        h->purge_due |= is_low(h->table->store, h->redundant[i].dir_index);
    if (h->redundant_count > 0)
        loop_timer_set(&h->space_timer, REDUNDANT_LOOK_MS);
    set_tasks_wake(h);
}

int set_tasks_init(struct set_tasks *h, struct replica_table *table, struct loop *control, uint64_t quarantine_s,
                   bool yields_to_writes)
{
    h->table = table;
    h->quarantine_s = quarantine_s;
    h->yields_to_writes = yields_to_writes;
    h->work = (struct work){.loop = control, .run = run_task, .done = done_task};
    loop_timer_init(&h->timer, control, on_purge, h);
    loop_timer_init(&h->space_timer, control, on_space_timer, h);
    loop_timer_init(&h->again, control, on_again, h);
    return work_pool_new("vs-set-tasks", 1, &h->pool);
}

void set_tasks_start(struct set_tasks *h)
{
    on_purge(h);
}

void set_tasks_stop(struct set_tasks *h)
{
    loop_timer_release(&h->timer);
    loop_timer_release(&h->again);
    loop_timer_release(&h->space_timer);
    work_pool_free(h->pool);
    h->pool = NULL;
    free(h->redundant);
    h->redundant = NULL;
    h->redundant_count = h->redundant_cap = 0;
}
