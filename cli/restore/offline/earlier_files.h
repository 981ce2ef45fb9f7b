/* Keeps a bucket from serving an earlier state of its files with its newest settings, which may publish what was deleted before
 * them, and from serving newer files with earlier settings.  The errors are those of map_edit.h.  Blocks; main thread. */
#ifndef DFS_CLI_RESTORE_OFFLINE_EARLIER_FILES_H
#define DFS_CLI_RESTORE_OFFLINE_EARLIER_FILES_H

#include "cli/restore/offline/map_edit.h"

/* The subvolumes and S3 partitions that a restore gives an earlier state.  Zeroed, it is empty.  The owner frees `v`. */
struct earlier_files {
    struct earlier_subvolume *v;
    size_t count, cap;
};

/* Likewise. */
struct unbound_buckets {
    struct unbound_bucket *v;
    size_t count, cap;
};

/* Adds a subvolume of the partition, or with the id 0 the rest of its file system, in the state of that pin.  An S3 partition
 * is added as a whole, with the id 0. */
int earlier_files_add(struct earlier_files *files, const struct journal_root *root, uint64_t subvolume,
                      const struct journal_pin *pin);
/* Suspends the binding of each bucket of an S3 partition that serves such files, unless the backup shows that it had the same
 * settings then.  It also suspends that of a bucket with the newest files, if its partition is in `files` or the edit has changed
 * its settings.  Adds those buckets to *out.  The caller commits the edit. */
int earlier_files_unbind(const struct earlier_files *files, struct backup_reader *reader, struct map_edit *e,
                         struct unbound_buckets *out);
/* Prints a warning for each of those buckets, whether the edit was committed or not. */
void unbound_buckets_warn(const struct unbound_buckets *list, bool is_committed);

#endif
