/* What the restore of a whole cluster does about the tenants whose volumes were offline during the run that has made its state.
 * cli/restore/DESIGN.md has the rules.  The functions print warnings.  They block; main thread.  They record in `earlier` which
 * tenants get an earlier state, so the partitions of file systems go before those of S3, of which the first is the last. */
#ifndef DFS_CLI_RESTORE_OFFLINE_OFFLINE_TENANTS_H
#define DFS_CLI_RESTORE_OFFLINE_OFFLINE_TENANTS_H

#include "cli/restore/offline/access_limits.h"

/* Gives the saved root of a damaged partition a further checkpoint, in which each damaged tenant has its last whole state.
 * DFS_ENOTFOUND: the damage has another cause, or a tenant has no such state.  After any error the root is as it was. */
int offline_tenants_roll_back(struct earlier_tenants *earlier, struct restore_source *source, struct journal_root *root,
                              const struct needle_access *access);
/* For an S3 partition that is not rolled back: applies access_limits.h, in a further checkpoint.  If the partition is damaged, it
 * may only be able to name those buckets and keys.  After any error the root is as it was. */
int offline_tenants_limit_access(struct earlier_tenants *earlier, struct restore_source *source, struct journal_root *root,
                                 const struct needle_access *access);
/* Names the tenants of a partition that the last run has left in the state of that pin.  DFS_ENOMEM. */
int offline_tenants_name(struct earlier_tenants *earlier, struct restore_source *source, const struct journal_root *root,
                         const struct journal_pin *pin);

#endif
