/* Derives the tasks of erasure coding (shard_sets.h) from the replica table, and reports their states.  Only removals and restores
 * are ordered by the leader.  Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_SHARD_TASKS_H
#define DFS_VOLUME_SETS_SHARD_TASKS_H

#include "net/cluster/transfer_limits.h"
#include "volume/base/tasks.h"
#include "volume/engine/store_shards.h"
#include "volume/sets/replica_table.h"

#define SHARD_TASK_KINDS (TASK_RESTORE + 1u)

/* A running task, and what its worker sees of it. */
struct task_run {
    struct task *running; /* NULL: this one is free */
    struct shard_task task;
};

/* The worker of one kind. */
struct task_lane {
    struct shard_tasks *owner;
    struct replica_table *table;
    shard_worker_fn *worker;
    void *arg;
};

/* All private; begins zeroed. */
struct shard_tasks {
    struct replica_table *table;
    struct tasks *tasks;
    struct task_lane lanes[SHARD_TASK_KINDS];
    struct task_run runs[SHARD_TASK_KINDS + SERVER_REBUILDS_MAX]; /* by kind, and then the rebuilds */
};

/* Call these two before the loop runs. */
void shard_tasks_init(struct shard_tasks *h, struct replica_table *table, struct tasks *tasks);
void shard_tasks_set_worker(struct shard_tasks *h, DfsPb__ShardTaskKind kind, shard_worker_fn *fn, void *arg);
/* Adds the tasks that the table asks for. */
void shard_tasks_plan_locked(struct shard_tasks *h);

/* ---- with the lock ---- */
/* These two take an order of the leader. */
void shard_tasks_remove_locked(struct shard_tasks *h, const DfsPb__ShardRemoval *order);
void shard_tasks_restore_locked(struct shard_tasks *h, const DfsPb__ShardRestore *order);
/* Whether a removal of the file is running.  It cannot be stopped, even if the holder has been admitted again. */
bool shard_tasks_is_removing_locked(const struct shard_tasks *h, struct shard_place place);
/* A new stream begins: all tasks are to be reported, and the orders of the last leader are void. */
void shard_tasks_restart_locked(struct shard_tasks *h);
/* Describes up to `max` tasks that have changed since they were last reported, and returns how many.  The texts are valid until
 * the lock is released. */
size_t shard_tasks_report_locked(struct shard_tasks *h, DfsPb__ShardTaskReport *out, size_t max);

#endif
