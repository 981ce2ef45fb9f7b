/* Keeps a restore of files within the quotas of its target.  A copy is complete before it replaces a file, so for a while both
 * exist.  The holder is therefore told to ignore the quotas, and the restore counts what its result needs, also in a dry run.  The
 * functions block, and fail as run.h describes; any thread. */
#ifndef DFS_CLI_RESTORE_QUOTA_PLAN_H
#define DFS_CLI_RESTORE_QUOTA_PLAN_H

#include "cli/restore/inode_copy.h"

/* Zero it, and initialize the lock. */
struct quota_plan {
    pthread_mutex_t lock;
    struct planned_usage *v; /* of the file system, and of the subvolumes so far */
    size_t count, cap;
};

/* What an item adds to the usage.  It is negative if the item replaces more. */
struct quota_need {
    uint64_t subvolume; /* of the target, or 0 */
    int64_t bytes, files;
};

/* Before an item is restored.  EDQUOT, with a cause: it does not fit. */
int quota_plan_reserve(struct worker *w, const struct tree_copy *t, struct quota_plan *p, struct quota_need need);
/* After it, if that has succeeded. */
void quota_plan_settle(struct quota_plan *p, struct quota_need need, bool is_restored);
/* Forgets the usage, which is then read again.  No item may be in progress. */
void quota_plan_clear(struct quota_plan *p);

#endif
