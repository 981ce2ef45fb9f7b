/* Has the task runner carry out local moves. The replica table notices the switch by itself, as it does after a restart. */
#include "volume/sets/set_moves.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/base/budget.h"

#define MOVE(name) DFS_PB__MOVE_STATE__MOVE_STATE_##name

struct move_task {
    struct task task;
    struct store_move move;
};

static void set_state(struct local_replica *replica, DfsPb__MoveState state, const char *why)
{
    free(replica->move.why);
    replica->move.why = why != NULL ? strdup(why) : NULL;
    replica->move.state = state;
    replica->move.unreadable = false;
    replica->unreported = true;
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

void set_moves_obey_locked(struct replica_table *t, struct local_replica *replica, const DfsPb__ReplicaOrder *order)
{
    bool is_new = order->move_id != replica->move.id && replica->move.state != MOVE(SWITCHED);

    replica->move.id = order->move_id;
    replica->unreported = true;
    if (!is_new)
        return;
    if (order->kind == DFS_PB__ORDER_KIND__ORDER_CANCEL_MOVE) {
        set_state(replica, MOVE(NONE), NULL);
        return;
    }
    uint32_t to_dir = find_dir(t->store, order->to_uuid);

    replica->move.to_dir = to_dir != NOT_OURS ? to_dir : replica->dir_index;
    replica->move.source_may_remain = order->source_may_remain;
    if (to_dir != NOT_OURS)
        set_state(replica, MOVE(COPYING), NULL);
    else
        set_state(replica, MOVE(FAILED), "the server does not have the target directory");
}

/* ---- on the task's thread ---- */

static bool is_ordered(const struct move_task *j, const struct local_replica *replica)
{
    return replica != NULL && replica->move.state == MOVE(COPYING) && replica->move.to_dir == j->move.to_dir && !j->task.cancelled;
}

static int pace(void *arg, uint32_t dir_index, uint64_t bytes)
{
    struct move_task *j = arg;
    struct set_moves *h = j->task.arg;
    struct replica_table *t = h->table;

    if (bytes > 0)
        return budget_spend(h->budget, dir_index, BUDGET_REPAIR, bytes);
    pthread_mutex_lock(&t->lock);
    struct local_replica *replica = replica_table_find(t, j->move.volume_id);
    int rc = !is_ordered(j, replica) ? DFS_ECANCELLED : local_replica_may_move(replica) ? 0 : DFS_EDENIED;

    if (rc == 0) {
        replica->unreported |= replica->done_bytes != j->move.done_bytes;
        replica->done_bytes = j->move.done_bytes;
        replica->total_bytes = j->move.total_bytes;
    }
    pthread_mutex_unlock(&t->lock);
    if (rc == DFS_EDENIED)
        snprintf(j->move.why, sizeof j->move.why, "the replica is not an in-sync member of its replica set");
    return rc;
}

static uint32_t generation(void *arg)
{
    struct move_task *j = arg;
    struct set_moves *h = j->task.arg;
    struct replica_table *t = h->table;

    pthread_mutex_lock(&t->lock);
    const struct local_replica *replica = replica_table_find(t, j->move.volume_id);
    uint32_t now =
        replica != NULL && replica->set != NULL ? replica->set->generation : 1; /* without a set, pace() cancels the move */
    pthread_mutex_unlock(&t->lock);
    return now;
}

static int run(struct task *t)
{
    struct move_task *j = (struct move_task *)t;
    int rc = pace(j, 0, 0);

    return rc != 0 ? rc : store_move(((struct set_moves *)t->arg)->table->store, &j->move);
}

/* ---- on the control loop ---- */

/* A task that has failed stays for as long as the failure is reported. */
static bool is_wanted(struct task *t)
{
    const struct local_replica *replica = replica_table_find(((struct set_moves *)t->arg)->table, t->key.volume_id);

    return replica != NULL && replica->move.state == (t->state == TASK_FAILED ? MOVE(FAILED) : MOVE(COPYING));
}

static int begin(struct task *t)
{
    struct local_replica *replica = replica_table_find(((struct set_moves *)t->arg)->table, t->key.volume_id);

    ((struct move_task *)t)->move = (struct store_move){.volume_id = replica->id,
                                                        .to_dir = replica->move.to_dir,
                                                        .source_may_remain = replica->move.source_may_remain,
                                                        .pace = pace,
                                                        .generation = generation,
                                                        .arg = t};
    replica->move.running = true;
    replica->move.from_dir = replica->dir_index;
    return 0;
}

static void end(struct task *t, int rc)
{
    const struct move_task *j = (struct move_task *)t;
    struct local_replica *replica = replica_table_get(((struct set_moves *)t->arg)->table, t->key.volume_id);

    if (rc != 0 && rc != DFS_ECANCELLED && is_ordered(j, replica)) {
        (void)task_fail(t, j->move.why[0] != '\0' ? j->move.why : dfs_err_text(rc));
        set_state(replica, MOVE(FAILED), t->why);
        replica->move.unreadable = j->move.unreadable;
        log_warning("cannot move volume %" PRIu32 " to another data directory: %s", replica->id, t->why);
    } else {
        task_set_state(t, TASK_OVER);
    }
    if (replica != NULL) {
        replica->move.running = false;
        replica->done_bytes = replica->total_bytes = 0;
        replica->unreported = true;
    }
}

void set_moves_plan_locked(struct set_moves *h)
{
    for (struct local_replica *replica = NULL; (replica = replica_table_next(h->table, replica)) != NULL;)
        if (replica->move.state == MOVE(COPYING))
            (void)tasks_want(h->tasks, (struct task_key){.kind = TASK_MOVE, .volume_id = replica->id});
}

void set_moves_init(struct set_moves *h)
{
    static const struct task_ops ops = {
        .task_bytes = sizeof(struct move_task), .is_wanted = is_wanted, .begin = begin, .run = run, .end = end};

    tasks_register(h->tasks, TASK_MOVE, &ops, h);
}
