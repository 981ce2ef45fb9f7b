/* The parts of a disk's removal that only the commands for disks need.  journal_admin.c implements them, and the conventions of
 * journal_admin.h apply. */
#ifndef DFS_GATEWAY_TOOLS_JOURNAL_DISK_REMOVAL_H
#define DFS_GATEWAY_TOOLS_JOURNAL_DISK_REMOVAL_H

#include "gateway/tools/journal/journal_admin.h"

/* As journal_admin_remove(), with the snapshots that a plan has taken.  DFS_EEXIST: it has others. */
int journal_admin_remove_with_plan(struct journal_admin *a, uint64_t id);
/* DFS_EDENIED if the admin has `needs_trash`, and the disk would now be removed permanently. */
int journal_admin_check_trash(struct journal_admin *a, const struct register_call *now);
/* Sets *out to whether a disk that has been removed can be restored.  It is no error if the disk is gone. */
int journal_admin_find_in_trash(struct journal_admin *a, uint64_t id, bool *out);

#endif
