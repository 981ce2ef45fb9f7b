/* The store operations that replica sets require: creating an empty volume for a backfill, quarantining or dropping a replica,
 * and removing replicas whose quarantine has expired. They run one at a time on their own thread, so that they cannot delay the
 * lease. Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_SET_TASKS_H
#define DFS_VOLUME_SETS_SET_TASKS_H

#include "volume/base/tasks.h"
#include "volume/sets/quarantine_purge.h"
#include "volume/sets/replica_table.h"

/* All private; begins zeroed. */
struct set_tasks {
    struct replica_table *table;
    struct tasks *tasks;
    struct task *purge;
    struct quarantine_purge quarantine;

    /* of the running task */
    uint32_t volume_id, generation, dir_index;
    bool is_redundant;
    char why[REPLICA_WHY_MAX];
    struct replica_spec *kind;
};

/* With yields_to_writes, a redundant replica is removed early when its space is needed. */
void set_tasks_init(struct set_tasks *h, struct replica_table *table, struct tasks *tasks, uint64_t quarantine_s,
                    bool yields_to_writes);
/* Adds the tasks that the table asks for. */
void set_tasks_plan_locked(struct set_tasks *h);
/* After tasks_release(). */
void set_tasks_release(struct set_tasks *h);

#endif
