/* Chooses the run that `dfs undo` restores among the removals below an address, which may arrive in any order.  Main thread. */
#ifndef DFS_CLI_UNDO_REMOVALS_H
#define DFS_CLI_UNDO_REMOVALS_H

#include <stddef.h>

#include "net/cluster/removal_run.h"

/* One removal, or several without a pause.  An *order* tells which of two removals or writes came first; 0 is unknown. */
struct removal {
    struct removal_run times; /* if they are empty, it is only a write */
    uint64_t order, written;  /* of the first removal, and of the earliest last write of what was removed; 1: long ago */
    uint64_t young, old;      /* how many were removed within REMOVAL_PAUSE_MS of that write, and how many later */
    uint64_t pending;         /* how many an undo can restore */
    bool is_undone;           /* it has a run that an undo has taken from the trash */
    uint64_t last_written;    /* private */
};

/* Zeroed, it is empty. */
struct removals {
    struct removal *bursts;
    uint64_t *writes;
    size_t count, cap, write_count, write_cap;
    bool lacks_memory;
};

struct removal_choice {
    struct removal_run run; /* empty if nothing was removed */
    uint64_t until_ms;      /* when the removals of temporary files after it have begun; or 0 */
    uint64_t left, left_ms; /* how many are pending outside the run, and the time of the first */
};

/* A lack of memory is reported at the end. */
void removals_add(struct removals *r, struct removal x);
/* Empties `r`.  With takes_churn, the undo will not stop after the run.  DFS_ENOMEM. */
int removals_finish(struct removals *r, bool takes_churn, struct removal_choice *out);

#endif
