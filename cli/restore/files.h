/* The walk of a tree, for a clone.  A restore reaches it through kinds.h. */
#ifndef DFS_CLI_RESTORE_FILES_H
#define DFS_CLI_RESTORE_FILES_H

#include "cli/restore/inode_copy.h"

struct subvolume_pair {
    uint64_t source, target; /* the ids of their roots */
    bool is_empty;           /* no earlier run has written to the target */
};

/* Copies all that the target lacks, and the attributes of the root last.  The errors of other workers are only in w->run.  Blocks,
 * and fails as run.h describes; the worker's thread. */
int files_copy_subvolume(struct worker *w, const struct tree_copy *copy, struct subvolume_pair roots);

#endif
