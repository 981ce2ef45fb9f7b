/* Creates disks, snapshots and clones, and limits a disk, for `dfs nbd` and the CSI driver.  The functions block, and return 0, or
 * a code with one line in the admin's `error`.  The admin's thread. */
#ifndef DFS_GATEWAY_TOOLS_NBD_DISK_OPS_H
#define DFS_GATEWAY_TOOLS_NBD_DISK_OPS_H

#include "gateway/tools/journal/journal_admin.h"

/* Frees the manifest, whose encoder had the result `encoded`.  DFS_EEXIST. */
int disk_create_journal(struct journal_admin *a, struct journal_create *create, int encoded);

/* Copies the pin.  DFS_ENOTFOUND, possibly without a line. */
int disk_read_pin(struct journal_admin *a, uint64_t id, const char *name, struct journal_pin *out);
/* DFS_EEXIST, without a line: *out is an earlier snapshot of that name.  DFS_ENOTFOUND: the disk is gone. */
int disk_take_snapshot(struct journal_admin *a, uint64_t id, const char *name, struct journal_pin *out);
/* A later snapshot of the same name stays. */
int disk_drop_snapshot(struct journal_admin *a, uint64_t id, const struct journal_pin *pin);

struct disk_clone {
    uint64_t parent_id;
    const char *snapshot;                 /* NULL for the present state of the parent */
    const char *source;                   /* what the error line calls it */
    const char *name;                     /* of the new disk */
    const char *replication, *collection; /* "" for those of the parent; the collection has been checked */

    uint64_t id; /* a result */
};

/* DFS_ENOTFOUND: the source is gone.  DFS_EEXIST: the name is in use. */
int disk_clone(struct journal_admin *a, struct disk_clone *clone);

#endif
