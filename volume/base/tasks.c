/* Keeps a queue of tasks for each kind, and starts them from the control loop.  Its invariants are:
 *
 *  - A task is RUNNING exactly while it has a slot of its queue, and is neither restarted nor freed meanwhile.
 *  - Each slot has its own thread, so a task that hangs holds up only the tasks that wait for its slot or for its volume. */
#include "volume/base/tasks.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/transfer_limits.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/store_health.h"

/* Not every reason to wait or to end is announced, so a queue is also reviewed this often: if it has a task, and if a task that is
 * due is not ready. */
#define REVIEW_MS      1000u
#define UNREADY_MS     250u
#define RETRY_FIRST_MS 1000u

/* A task does not start while one of the kinds in `waits_for` is running on its volume.  If that one names a shard, only a task of
 * the same shard file waits. */
static const struct {
    const char *name;
    const char *thread;    /* NULL: it shares the queue of the kind before it */
    int priority;          /* within the queue; the highest goes first */
    uint32_t limit;        /* of tasks that run at once */
    uint32_t retry_max_ms; /* the longest pause after a failure; 0 = a failure is final */
    uint32_t waits_for;
} kinds[TASK_KINDS] = {
    [TASK_ENCODE] = {.name = "encode", .thread = "vs-encode", .limit = 1, .waits_for = TASK_BIT(TASK_MOVE)},
    [TASK_VERIFY] = {.name = "verify", .thread = "vs-verify", .limit = 1, .waits_for = TASK_BIT(TASK_MOVE)},
    [TASK_CONVERT] =
        {.name = "convert", .thread = "vs-convert", .limit = 1, .retry_max_ms = 64000, .waits_for = TASK_BIT(TASK_MOVE)},
    [TASK_REBUILD] = {.name = "rebuild-shard",
                      .thread = "vs-rebuild",
                      .limit = SERVER_REBUILDS_MAX,
                      .retry_max_ms = 64000,
                      .waits_for = TASK_BIT(TASK_REMOVE)},
    [TASK_REMOVE] = {.name = "remove-shard",
                     .thread = "vs-shard-remove",
                     .limit = 1,
                     .retry_max_ms = 64000,
                     .waits_for = TASK_BIT(TASK_REBUILD)},
    [TASK_RESTORE] = {.name = "restore-shards", .thread = "vs-shard-undo", .limit = 1, .retry_max_ms = 64000},
    /* Writes wait for a new replica.  These three cancel a move, and overtake one that hangs on its source. */
    [TASK_CREATE] = {.name = "create", .thread = "vs-set-tasks", .priority = 1, .limit = 1, .waits_for = TASK_BIT(TASK_MOVE)},
    [TASK_QUARANTINE] = {.name = "quarantine", .retry_max_ms = 1000, .waits_for = TASK_BIT(TASK_MOVE)},
    [TASK_DROP] = {.name = "drop", .retry_max_ms = 1000, .waits_for = TASK_BIT(TASK_MOVE)},
    [TASK_PURGE] = {.name = "purge-quarantine", .priority = -1},
    [TASK_MOVE] = {.name = "move", .thread = "vs-moves", .limit = 4}, /* the leader decides whether to try again */
    [TASK_SCRUB] = {.name = "scrub", .thread = "vs-scrub", .limit = STORE_LOCATIONS_MAX, .retry_max_ms = 1000},
    [TASK_VACUUM] = {.name = "vacuum", .thread = "vs-vacuum", .limit = STORE_LOCATIONS_MAX, .retry_max_ms = 1000},
    [TASK_RECLAIM] = {.name = "reclaim", .thread = "vs-reclaim", .limit = STORE_LOCATIONS_MAX, .retry_max_ms = 1000},
    [TASK_LEGACY_COMPARE] = {.name = "compare-legacy", .thread = "dfs-legacy", .limit = 1, .retry_max_ms = 1000},
    [TASK_LEGACY_SHARDS] = {.name = "update-legacy-shards", .thread = "vs-legacy-ec", .limit = 1, .retry_max_ms = 1000},
};

struct task_row {
    uint32_t id; /* of the volume; the tasks without one share the row of volume 1 */
    struct task *first;
};

static enum task_kind queue_of(enum task_kind kind)
{
    while (kinds[kind].thread == NULL)
        kind--;
    return kind;
}

static uint32_t row_of(const struct task_key *key)
{
    return key->volume_id != 0 ? key->volume_id : 1;
}

static bool is_same_object(const struct task_key *a, const struct task_key *b)
{
    return a->volume_id == b->volume_id && a->shard_set_id == b->shard_set_id && a->shard == b->shard &&
           a->dir_index == b->dir_index && a->disk == b->disk;
}

struct task *tasks_next(const struct tasks *r, enum task_kind kind, const struct task *t)
{
    if (t != NULL && t->next != NULL)
        return t->next;
    const struct task_row *row = id_table_next(&r->queues[queue_of(kind)].volumes, t != NULL ? row_of(&t->key) : 0);
    return row != NULL ? row->first : NULL;
}

/* ---- states ---- */
void task_set_state(struct task *t, enum task_state state)
{
    struct task_queue *q = t->queue;
    if (t->state == state && state != TASK_FAILED)
        return;
    t->state = state;
    t->unreported = q->ops->is_reported;
    if (t->key.volume_id != 0)
        q->tasks->changed(q->tasks->arg);
}

void task_postpone(struct task *t, uint64_t pause_ms)
{
    t->due_ms = clock_mono_ms() + pause_ms;
    task_set_state(t, TASK_WAITING);
}

bool task_fail(struct task *t, const char *why)
{
    bool is_new = t->failures++ == 0 || strcmp(t->why, why) != 0;
    uint32_t pause_ms = backoff_ms((struct backoff){RETRY_FIRST_MS, kinds[t->key.kind].retry_max_ms, false}, t->failures);
    snprintf(t->why, sizeof t->why, "%s", why);
    t->due_ms = pause_ms != 0 ? clock_mono_ms() + clock_interval_ms(pause_ms) : UINT64_MAX;
    task_set_state(t, TASK_FAILED);
    return is_new;
}

struct task *tasks_want(struct tasks *r, struct task_key key)
{
    struct task_queue *q = &r->queues[queue_of(key.kind)];
    struct task_row *row = id_table_find(&q->volumes, row_of(&key));
    struct task *t = row != NULL ? row->first : NULL;
    while (t != NULL && !(t->key.kind == key.kind && is_same_object(&t->key, &key)))
        t = t->next;
    if (t != NULL && t->state != TASK_OVER)
        return t;
    if (t == NULL) {
        t = q->stopped ? NULL : malloc(q->ops->task_bytes);
        row = t != NULL ? id_table_get(&q->volumes, row_of(&key), sizeof *row) : NULL;
        if (row == NULL) {
            free(t);
            return NULL;
        }
        t->next = row->first;
        row->first = t;
    }
    *t = (struct task){.key = key, .arg = q->arg, .state = TASK_OVER, .next = t->next, .queue = q, .number = ++r->last_number};
    memset(t + 1, 0, q->ops->task_bytes - sizeof *t);
    task_set_state(t, TASK_WAITING);
    return t;
}

static void free_ended(struct task_queue *q, bool all)
{
    uint32_t id = 0;
    for (struct task_row *row; (row = id_table_next(&q->volumes, id)) != NULL;) {
        id = row->id;
        for (struct task **at = &row->first, *t; (t = *at) != NULL;) {
            if (all || (t->state == TASK_OVER && !t->unreported)) {
                *at = t->next;
                free(t);
            } else {
                at = &t->next;
            }
        }
        if (row->first == NULL)
            id_table_remove(&q->volumes, id);
    }
}

/* ---- running ---- */
static void end(struct task_slot *s, int rc)
{
    struct task *t = s->running;
    CHECK(t->state == TASK_RUNNING);
    s->running = NULL;
    s->queue->ops->end(t, rc);
    CHECK(t->state != TASK_RUNNING);
}

static void run(struct work *w)
{
    struct task_slot *s = CONTAINER_OF(w, struct task_slot, work);
    s->rc = s->queue->ops->run(s->running);
}

static void dispatch(struct task_queue *q);

static void done(struct work *w)
{
    struct task_slot *s = CONTAINER_OF(w, struct task_slot, work);
    pthread_mutex_lock(s->queue->tasks->lock);
    if (!s->queue->stopped)
        end(s, s->rc);
    dispatch(s->queue);
    pthread_mutex_unlock(s->queue->tasks->lock);
}

static void start(struct task_slot *s, struct task *t)
{
    struct task_queue *q = t->queue;
    *s = (struct task_slot){{.loop = q->tasks->control, .run = run, .done = done}, q, s->thread, t, 0};
    t->cancelled = false;
    task_set_state(t, TASK_RUNNING);
    int rc = q->ops->begin != NULL ? q->ops->begin(t) : 0;
    if (rc == 0 && s->thread == NULL)
        rc = work_pool_new(kinds[queue_of(t->key.kind)].thread, 1, &s->thread);
    if (rc == 0)
        work_submit(s->thread, &s->work);
    else
        end(s, rc);
}

/* ---- picking ---- */
static bool is_ready(const struct tasks *r, struct task *candidate)
{
    const struct task_ops *ops = candidate->queue->ops;
    const struct task_key *key = &candidate->key;
    if (ops->is_ready != NULL && !ops->is_ready(candidate))
        return false;
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++)
        for (uint32_t slot = 0; (kinds[key->kind].waits_for & TASK_BIT(kind)) != 0 && slot < kinds[kind].limit; slot++) {
            const struct task *t = r->queues[kind].slots[slot].running;
            if (t != NULL && t->key.volume_id == key->volume_id && (t->key.shard_set_id == 0 || is_same_object(&t->key, key)))
                return ops->may_overtake != NULL && ops->may_overtake(candidate);
        }
    return true;
}

static bool goes_before(const struct task *a, const struct task *b)
{
    if (kinds[a->key.kind].priority != kinds[b->key.kind].priority)
        return kinds[a->key.kind].priority > kinds[b->key.kind].priority;
    return a->failures != b->failures ? a->failures < b->failures : a->number < b->number;
}

/* Returns the task to start, if there is a slot for one, and sets the time of the next review. */
static struct task *review(struct tasks *r, enum task_kind kind, bool has_slot)
{
    struct task_queue *q = &r->queues[kind];
    struct task *first = NULL;
    uint64_t now_ms = clock_mono_ms(), pause_ms = REVIEW_MS;
    for (struct task *t = NULL; (t = tasks_next(r, kind, t)) != NULL;) {
        bool is_wanted = q->ops->is_wanted == NULL || q->ops->is_wanted(t);
        if (!is_wanted && t->state == TASK_RUNNING)
            t->cancelled = true;
        else if (!is_wanted)
            task_set_state(t, TASK_OVER);
        if (!has_slot || (t->state != TASK_WAITING && t->state != TASK_FAILED) || (first != NULL && !goes_before(t, first)))
            continue;
        if (t->due_ms <= now_ms && is_ready(r, t))
            first = t;
        else
            pause_ms = min_u64(pause_ms, t->due_ms > now_ms ? t->due_ms - now_ms : UNREADY_MS);
    }
    loop_timer_set(&q->timer, pause_ms);
    return first;
}

static void dispatch(struct task_queue *q)
{
    enum task_kind kind = (enum task_kind)(q - q->tasks->queues);
    for (uint32_t slot = 0; !q->stopped && q->volumes.count > 0;) {
        while (slot < kinds[kind].limit && q->slots[slot].running != NULL)
            slot++;
        struct task *t = review(q->tasks, kind, slot < kinds[kind].limit);
        if (t == NULL)
            break;
        start(&q->slots[slot], t);
    }
    free_ended(q, false);
}

void tasks_dispatch(struct tasks *r)
{
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++)
        if (r->queues[kind].ops != NULL)
            dispatch(&r->queues[kind]);
}

static void on_timer(void *arg)
{
    struct task_queue *q = arg;
    pthread_mutex_lock(q->tasks->lock);
    dispatch(q);
    pthread_mutex_unlock(q->tasks->lock);
}

/* ---- tasks that repeat ---- */
static int run_step(struct task *t)
{
    return (int)t->queue->step(t->arg, t->key.disk);
}

static void end_step(struct task *t, int pause_ms)
{
    if (pause_ms >= 0)
        task_postpone(t, (uint64_t)pause_ms);
    else if (task_fail(t, dfs_err_text(pause_ms))) /* it has no thread */
        log_warning("cannot start the task '%s': %s", kinds[t->key.kind].name, t->why);
}

int tasks_repeat(struct tasks *r, enum task_kind kind, struct store *store, task_step_fn *step, void *arg)
{
    static const struct task_ops ops = {.task_bytes = sizeof(struct task), .run = run_step, .end = end_step};
    struct task_queue *q = &r->queues[kind];
    int rc = 0;
    pthread_mutex_lock(r->lock);
    if (q->ops == NULL) {
        tasks_register(r, kind, &ops, arg);
        q->step = step;
    }
    for (uint32_t i = 0; i < (store != NULL ? store_location_count(store) : 1); i++)
        if (tasks_want(r, (struct task_key){.kind = kind, .disk = store != NULL ? store_disk_of(store, i) : 0}) == NULL)
            rc = DFS_ENOMEM;
    r->changed(r->arg);
    pthread_mutex_unlock(r->lock);
    return rc;
}

/* ---- status ---- */
void task_status(const struct task *t, const char *kind, struct jsonw *w)
{
    static const char *const states[] = {"waiting", "running", "done", "failed"};
    jsonw_object(w);
    jsonw_put_str(w, "Kind", kind);
    if (t->key.volume_id != 0)
        jsonw_put_u64(w, "Volume", t->key.volume_id);
    jsonw_put_str(w, "State", states[t->state]);
    jsonw_put_u64(w, "Failures", t->failures);
    jsonw_put_str(w, "LastError", t->why);
    if ((t->state == TASK_WAITING || t->state == TASK_FAILED) && t->due_ms != UINT64_MAX)
        jsonw_put_u64(w, "NextAttemptMs", t->due_ms - min_u64(t->due_ms, clock_mono_ms()));
    jsonw_object_end(w);
}

void tasks_status(struct tasks *r, struct jsonw *w)
{
    pthread_mutex_lock(r->lock);
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++)
        for (const struct task *t = NULL; kind == queue_of(kind) && (t = tasks_next(r, kind, t)) != NULL;)
            if (t->state != TASK_OVER)
                task_status(t, kinds[t->key.kind].name, w);
    pthread_mutex_unlock(r->lock);
}

/* ---- lifecycle ---- */
void tasks_register(struct tasks *r, enum task_kind kind, const struct task_ops *ops, void *arg)
{
    struct task_queue *q = &r->queues[kind];
    CHECK(q->ops == NULL && kind == queue_of(kind));
    q->tasks = r;
    q->ops = ops;
    q->arg = arg;
    loop_timer_init(&q->timer, r->control, on_timer, q);
}

void tasks_stop(struct tasks *r, uint32_t kind_bits)
{
    pthread_mutex_lock(r->lock);
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++) {
        r->queues[kind].stopped |= (kind_bits & TASK_BIT(kind)) != 0;
        for (struct task *t = NULL; r->queues[kind].stopped && (t = tasks_next(r, kind, t)) != NULL;)
            t->cancelled = true;
    }
    pthread_mutex_unlock(r->lock);
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++)
        for (uint32_t slot = 0; (kind_bits & TASK_BIT(kind)) != 0 && slot < kinds[kind].limit; slot++) {
            work_pool_free(r->queues[kind].slots[slot].thread);
            r->queues[kind].slots[slot].thread = NULL;
        }
}

void tasks_release(struct tasks *r)
{
    tasks_stop(r, UINT32_MAX);
    pthread_mutex_lock(r->lock);
    for (struct task_queue *q = r->queues; q < r->queues + TASK_KINDS; q++) {
        loop_timer_release(&q->timer);
        free_ended(q, true);
        id_table_release(&q->volumes);
    }
    pthread_mutex_unlock(r->lock);
}
