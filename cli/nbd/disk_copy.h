/* Copies one disk from or to a raw image, or from a backup.  The functions block, draw their progress on a terminal, and return 0,
 * or a code with one line in the admin's `error`.  What they create appears only when it is complete. */
#ifndef DFS_CLI_NBD_DISK_COPY_H
#define DFS_CLI_NBD_DISK_COPY_H

#include "cli/nbd/open_disk.h"
#include "gateway/nbd/disk_names.h"
#include "volume/engine/tools/console.h"
#include "volume/engine/tools/tools.h"

/* The caller zeroes it, and sets the first three fields. */
struct disk_copy {
    struct journal_admin *admin;
    const char *replication; /* of a new disk; "" for the masters' default */
    struct console console;  /* started.  The copy sets its total_bytes */

    uint64_t size_bytes;
    uint64_t copied_bytes; /* without the holes */
};

/* DFS_EEXIST: the disk or the file exists. */
int disk_import(struct disk_copy *c, const char *path, const char *name);
/* `pin` is NULL for the current state of a disk, which must not be in use. */
int disk_export(struct disk_copy *c, uint64_t id, const char *pin, const char *path);
/* Creates the disk `name` from a disk or a snapshot in a backup.  It has no parent and no snapshots. */
int disk_restore(struct disk_copy *c, struct restore_source *backup, const struct disk_name *source, const char *name);

/* Creates a disk of c->size_bytes, to which fill() writes the content. */
int disk_create_filled(struct disk_copy *c, const char *name, int (*fill)(void *arg, struct open_disk *d), void *arg);

#endif
