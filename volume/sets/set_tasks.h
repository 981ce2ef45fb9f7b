/* What sets ask of the store: an empty volume for a member that is to fill, copies that are set aside or dropped, and the removal
 * of those that have been aside for long enough.  One at a time, on a thread of its own, so that the lease does not wait for
 * them.  Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_SET_TASKS_H
#define DFS_VOLUME_SETS_SET_TASKS_H

#include "volume/sets/replica_table.h"

/* All private; begins zeroed. */
struct set_tasks {
    struct replica_table *table;
    uint64_t quarantine_s;
    struct work_pool *pool;
    struct work work;
    struct loop_timer timer, again;
    bool busy, purge_due, purged;

    /* the one under way; SET_TASK_NONE is the sweep */
    enum set_task set_task;
    uint32_t volume_id, generation, dir_index;
    struct replica_spec *kind;
};

/* DFS_ENOMEM, DFS_ENOTHREAD. */
int set_tasks_init(struct set_tasks *h, struct replica_table *table, struct loop *control, uint64_t quarantine_s);
void set_tasks_start(struct set_tasks *h);
/* Begins the next chore that an entry of the table has. */
void set_tasks_wake(struct set_tasks *h);
/* Finishes the one under way, and begins no other.  After the loop has ended. */
void set_tasks_stop(struct set_tasks *h);

#endif
