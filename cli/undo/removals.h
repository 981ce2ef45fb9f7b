/* Finds the last run among the times of removals, which may arrive in any order.  Main thread. */
#ifndef DFS_CLI_UNDO_REMOVALS_H
#define DFS_CLI_UNDO_REMOVALS_H

#include <stddef.h>

#include "net/cluster/removal_run.h"

/* Zeroed, it is empty. */
struct removals {
    struct removal_run *runs;
    size_t count, cap;
    bool lacks_memory;
};

/* Adds one removal, or a run of them.  Unix times. */
void removals_add(struct removals *r, uint64_t first_ms, uint64_t last_ms);
/* Sets *out to the last run, which is empty if nothing was added, and empties `r`.  DFS_ENOMEM. */
int removals_finish(struct removals *r, struct removal_run *out);

#endif
