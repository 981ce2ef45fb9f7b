/* Keeps the restore of an earlier recovery point from giving access back that was revoked before the newest one.
 * cli/restore/DESIGN.md has the rules.  The functions print what they withhold.  They block; main thread. */
#ifndef DFS_CLI_RESTORE_OFFLINE_REVOCATIONS_H
#define DFS_CLI_RESTORE_OFFLINE_REVOCATIONS_H

#include "cli/restore/offline/map_edit.h"

/* Gives the saved root of a partition a further checkpoint, if anything was revoked.  It compares with the newest point in which
 * the partition can be read.  After a warning that there is none, the root is as it was. */
void revocations_apply(struct restore_source *source, struct journal_root *root, const struct needle_access *access);

/* One such comparison. */
struct revocations {
    struct map_edit *edit;
    struct saved_map *later; /* NULL: that point lacks the file system */
    uint64_t count;          /* of the changes */
};

/* Makes the changes in a partition of S3.  The errors are those of map_edit.h. */
int revocations_of_s3(struct revocations *r);

#endif
