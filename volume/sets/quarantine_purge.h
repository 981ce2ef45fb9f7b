/* Removes quarantined replicas: all when their time is over, and the redundant ones when their space is needed
 * (net/cluster/SPACE.md).  Internal to volume/sets. */
#ifndef DFS_VOLUME_SETS_QUARANTINE_PURGE_H
#define DFS_VOLUME_SETS_QUARANTINE_PURGE_H

#include "volume/sets/replica_table.h"

/* Set the first three fields, and zero the rest. */
struct quarantine_purge {
    struct replica_table *table;
    uint64_t quarantine_s;
    bool yields_space; /* redundant replicas may go early */

    uint64_t due_ms; /* of the next listing; set it to 0 after a replica has been quarantined */
    bool has_run;
    bool has_redundant; /* some are left that may go early, now or later */
};

/* Removes what is due, and tells the store what is left.  Blocks; on the thread of the tasks. */
void quarantine_purge_run(struct quarantine_purge *p);
/* The time until the next run is needed.  Not during a run. */
uint64_t quarantine_purge_pause_ms(const struct quarantine_purge *p);

#endif
