/* The file systems of block volumes.  The controller makes each one in a sparse file, without privileges, and imports that.  Nodes
 * never format, so no probe that fails there can destroy data.  The features are those of Linux 5.19, which a node needs anyway. */
#ifndef DFS_CLI_CSI_BLOCK_MKFS_H
#define DFS_CLI_CSI_BLOCK_MKFS_H

#include "cli/nbd/disk_copy.h"

struct disk_format {
    const char *type; /* as the kernel and a StorageClass name it */
    uint64_t least_bytes;
    uint32_t magic_offset; /* in the first block */
    const char *magic;
    const char *const *command;       /* ends with NULL, and lacks the file */
    const char *const *newer_options; /* the same for those that an older program rejects, or NULL */
    const char *mount_option;         /* or NULL */
};

/* The first is the default.  One without a type ends the table. */
extern const struct disk_format disk_formats[];

/* NULL if there is no such type.  Pure. */
const struct disk_format *disk_format_named(const char *type);
/* The same for the first block of a disk. */
const struct disk_format *disk_format_of(const char block[VDISK_BLOCK_BYTES]);

/* These block, and return as the functions of disk_copy.h do.  The admin's thread. */

/* Creates the disk `name` of c->size_bytes.  One file at a time exists in TMPDIR, and has no name.  DFS_EUNSUPPORTED: the program
 * cannot be run, or has failed. */
int disk_create_formatted(struct disk_copy *c, const struct disk_format *format, const char *name);
/* Whether the disk's last checkpoint begins like that file system. */
int disk_has_format(struct journal_admin *a, uint64_t id, const struct disk_format *format, bool *out);

#endif
