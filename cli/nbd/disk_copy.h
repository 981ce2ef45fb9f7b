/* Copies one disk from or to a raw image, or from a backup.  The functions block, show their progress on standard error, and return
 * 0, or a code with one line in the admin's `error`.  What they create appears only when it is complete. */
#ifndef DFS_CLI_NBD_DISK_COPY_H
#define DFS_CLI_NBD_DISK_COPY_H

#include "gateway/nbd/disk_names.h"
#include "gateway/tools/nbd/disk_ops.h"
#include "gateway/tools/nbd/open_disk.h"
#include "net/text/progress.h"
#include "volume/backup/backup_reader.h"

/* The caller zeroes it, and sets the first seven fields. */
struct disk_copy {
    struct journal_admin *admin;
    const char *replication; /* of a new disk; "" for the masters' default */
    const char *collection;  /* as a user has named it; NULL for the base, or in a restore for the saved one */
    bool is_collection_kept; /* it is that of the replaced disk, and is not checked */
    struct progress bar;     /* initialized; the caller clears it in the end */
    uint64_t replaced_id;    /* the disk that has the new one's name, and is removed once that is complete; or 0 */
    struct rate_limit limit; /* of a new disk */

    uint64_t size_bytes;
    uint64_t copied_bytes; /* without the holes */
    uint64_t total_bytes;  /* that the progress counts */
    uint64_t began_ms, shown_ms;
};

/* DFS_EEXIST: the disk or the file exists.  An imported disk has at least c->size_bytes. */
int disk_import(struct disk_copy *c, const char *path, const char *name);
/* `pin` is NULL for the current state of a disk, which must not be in use. */
int disk_export(struct disk_copy *c, uint64_t id, const char *pin, const char *path);
/* Creates the disk `name` from a disk or a snapshot in a backup.  It has no parent and no snapshots. */
int disk_restore(struct disk_copy *c, struct backup_reader *backup, const struct disk_name *source, const char *name);
/* Visits the segments with the live blocks of a checkpoint in a backup, each at least once.  It needs no cluster, and returns only
 * the first error code of the reader or of visit(). */
int disk_each_saved_segment(struct backup_reader *backup, const struct fid *manifest,
                            int (*visit)(void *arg, const struct fid *fid), void *arg);

/* Redraws the bar on a terminal, and otherwise prints a line every ten seconds.  Cheap. */
void disk_copy_show(struct disk_copy *c, uint64_t done_bytes);
/* Creates a disk of c->size_bytes, to which fill() writes the content. */
int disk_create_filled(struct disk_copy *c, const char *name, int (*fill)(void *arg, struct open_disk *d), void *arg);
/* The same for a clone of that source, which grows to c->size_bytes.  It sets the other fields of `clone`. */
int disk_create_cloned(struct disk_copy *c, struct disk_clone *clone, const char *name);

#endif
