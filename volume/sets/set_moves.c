/* Queues, runs and cancels local moves. The replica table notices the switch by itself, as it does after a restart. */
#include "volume/sets/set_moves.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/base/budget.h"

#define MOVE(name) DFS_PB__MOVE_STATE__MOVE_STATE_##name

static void set_state(struct local_replica *c, DfsPb__MoveState state, const char *why)
{
    free(c->move.why);
    c->move.why = why != NULL ? strdup(why) : NULL;
    c->move.state = state;
    c->move.unreadable = false;
    c->unreported = true;
}

static uint32_t find_dir(struct store *store, const char *uuid)
{
    for (uint32_t i = 0; i < store_location_count(store); i++) {
        struct location_info info;

        store_location_info(store, i, &info);
        if (strcmp(info.uuid, uuid) == 0)
            return i;
    }
    return NOT_OURS;
}

void set_moves_obey_locked(struct replica_table *t, struct local_replica *c, const DfsPb__ReplicaOrder *order)
{
    bool is_new = order->move_id != c->move.id && c->move.state != MOVE(SWITCHED);

    c->move.id = order->move_id;
    c->unreported = true;
    if (!is_new)
        return;
    if (order->kind == DFS_PB__ORDER_KIND__ORDER_CANCEL_MOVE) {
        set_state(c, MOVE(NONE), NULL);
        return;
    }
    uint32_t to_dir = find_dir(t->store, order->to_uuid);

    c->move.to_dir = to_dir != NOT_OURS ? to_dir : c->dir_index;
    c->move.source_may_remain = order->source_may_remain;
    if (to_dir != NOT_OURS)
        set_state(c, MOVE(COPYING), NULL);
    else
        set_state(c, MOVE(FAILED), "the server does not have the target directory");
    t->has_queued_moves = true;
}

/* ---- on the job's thread ---- */

static bool is_wanted(const struct move_job *j, const struct local_replica *c)
{
    return c != NULL && c->move.state == MOVE(COPYING) && c->move.to_dir == j->move.to_dir && !j->moves->stopping;
}

static int pace(void *arg, uint32_t dir_index, uint64_t bytes)
{
    struct move_job *j = arg;
    struct replica_table *t = j->moves->table;

    if (bytes > 0)
        return budget_spend(j->moves->budget, dir_index, BUDGET_REPAIR, bytes);
    pthread_mutex_lock(&t->lock);
    struct local_replica *c = replica_table_find(t, j->move.volume_id);
    int rc = !is_wanted(j, c) ? DFS_ECANCELLED : local_replica_may_move(c) ? 0 : DFS_EDENIED;

    if (rc == 0) {
        c->unreported |= c->done_bytes != j->move.done_bytes;
        c->done_bytes = j->move.done_bytes;
        c->total_bytes = j->move.total_bytes;
    }
    pthread_mutex_unlock(&t->lock);
    if (rc == DFS_EDENIED)
        snprintf(j->move.why, sizeof j->move.why, "the replica is not an in-sync member of its replica set");
    return rc;
}

static uint32_t generation(void *arg)
{
    struct move_job *j = arg;
    struct replica_table *t = j->moves->table;

    pthread_mutex_lock(&t->lock);
    const struct local_replica *c = replica_table_find(t, j->move.volume_id);
    uint32_t now = c != NULL && c->set != NULL ? c->set->generation : 1; /* without a set, pace() cancels the move */
    pthread_mutex_unlock(&t->lock);
    return now;
}

static void run_job(struct work *w)
{
    struct move_job *j = CONTAINER_OF(w, struct move_job, work);
    struct replica_table *t = j->moves->table;
    int rc = pace(j, 0, 0);

    if (rc == 0)
        rc = store_move(t->store, &j->move);
    pthread_mutex_lock(&t->lock);
    struct local_replica *c = replica_table_get(t, j->move.volume_id);
    bool failed = rc != 0 && rc != DFS_ECANCELLED && is_wanted(j, c);

    if (failed) {
        set_state(c, MOVE(FAILED), j->move.why);
        c->move.unreadable = j->move.unreadable;
    }
    if (c != NULL) {
        c->move.running = false;
        c->done_bytes = c->total_bytes = 0;
        c->unreported = true;
        t->has_queued_moves |= c->move.state == MOVE(COPYING);
    }
    t->changed(t);
    pthread_mutex_unlock(&t->lock);
    if (failed)
        log_warning("cannot move volume %" PRIu32 " to another data directory: %s", j->move.volume_id, j->move.why);
}

/* ---- on the control loop ---- */

static void done_job(struct work *w)
{
    struct move_job *j = CONTAINER_OF(w, struct move_job, work);
    struct set_moves *h = j->moves;

    j->moves = NULL;
    set_moves_wake(h);
}

static struct move_job *unused_job(struct set_moves *h)
{
    for (struct move_job *j = h->jobs; j < h->jobs + SET_MOVES_AT_ONCE; j++)
        if (j->moves == NULL)
            return j;
    return NULL;
}

/* Returns false if the move has to wait for a job. */
static bool start_locked(struct set_moves *h, struct local_replica *c)
{
    struct move_job *j = unused_job(h);

    if (j == NULL)
        return false;
    if (h->pool == NULL && work_pool_new("vs-moves", SET_MOVES_AT_ONCE, &h->pool) != 0) {
        set_state(c, MOVE(FAILED), "the server cannot start a thread");
        return true;
    }
    *j = (struct move_job){
        .work = {.loop = h->control, .privileged = true, .run = run_job, .done = done_job}, /* it may use all threads */
        .moves = h,
        .move = {c->id, c->move.to_dir, c->move.source_may_remain, pace, generation, .arg = j},
    };
    c->move.running = true;
    c->move.from_dir = c->dir_index;
    work_submit(h->pool, &j->work);
    return true;
}

void set_moves_wake(struct set_moves *h)
{
    struct replica_table *t = h->table;
    bool waits = false;

    if (h->stopping)
        return;
    pthread_mutex_lock(&t->lock);
    for (struct local_replica *c = NULL; t->has_queued_moves && !waits && (c = replica_table_next(t, c)) != NULL;)
        if (c->move.state == MOVE(COPYING) && !c->move.running)
            waits = !start_locked(h, c);
    t->has_queued_moves = waits;
    pthread_mutex_unlock(&t->lock);
}

void set_moves_stop(struct set_moves *h)
{
    h->stopping = true;
    work_pool_free(h->pool);
    h->pool = NULL;
}
