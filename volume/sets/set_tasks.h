/* The store operations that replica sets require: creating an empty volume for a backfill, quarantining or dropping a replica,
 * and removing replicas whose quarantine has expired. They run one at a time on their own thread, so that they cannot delay the
 * lease. Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_SET_TASKS_H
#define DFS_VOLUME_SETS_SET_TASKS_H

#include "volume/sets/replica_table.h"

/* A replica that was in sync until it was quarantined, so that the other replicas have all of its data. */
struct redundant_replica {
    uint32_t volume_id, dir_index;
    uint64_t from_s, until_s; /* enclose the time in the names of its files */
    bool is_present;          /* during a purge: its files were found and kept */
};

/* All private; begins zeroed. */
struct set_tasks {
    struct replica_table *table;
    uint64_t quarantine_s;
    struct work_pool *pool;
    struct work work;
    struct loop_timer timer, again, space_timer;
    bool busy, purge_due, purged, yields_to_writes;
    struct redundant_replica *redundant; /* not stored: after a restart they stay for the whole of quarantine_s */
    uint32_t redundant_count, redundant_cap;

    /* the running task; SET_TASK_NONE stands for the purge of expired quarantines */
    enum set_task set_task;
    uint32_t volume_id, generation, dir_index;
    struct replica_spec *kind;
};

/* With yields_to_writes, a redundant replica is removed early when its directory is low on space. DFS_ENOMEM, DFS_ENOTHREAD. */
int set_tasks_init(struct set_tasks *h, struct replica_table *table, struct loop *control, uint64_t quarantine_s,
                   bool yields_to_writes);
void set_tasks_start(struct set_tasks *h);
/* Starts the next task that an entry of the table needs. */
void set_tasks_wake(struct set_tasks *h);
/* Finishes the running task, and starts no other. Call it after the loop has ended. */
void set_tasks_stop(struct set_tasks *h);

#endif
