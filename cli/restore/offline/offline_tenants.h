/* What the restore of a whole cluster does about the tenants whose volumes were offline during the last run of a backup without
 * recovery points.  cli/restore/DESIGN.md has the rules.  Both functions print warnings.  They block; main thread. */
#ifndef DFS_CLI_RESTORE_OFFLINE_OFFLINE_TENANTS_H
#define DFS_CLI_RESTORE_OFFLINE_OFFLINE_TENANTS_H

#include "cli/journal/new_roots.h"

/* Gives the saved root of a damaged partition a further checkpoint, in which each damaged tenant has its last whole state.
 * DFS_ENOTFOUND: the damage has another cause, or a tenant has no such state.  After any error the root is as it was. */
int offline_tenants_roll_back(struct restore_source *source, struct journal_root *root, const struct needle_access *access);
/* Names the tenants of a partition that the last run has left in its state of that Unix time. */
void offline_tenants_name(struct restore_source *source, const struct journal_root *root, uint64_t saved_s);

#endif
