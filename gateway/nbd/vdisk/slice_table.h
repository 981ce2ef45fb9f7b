/* Divides the addresses of a disk by the newest slice that covers them, and tracks which of those parts reads have
 * asked for.  Pure; one thread at a time. */
#ifndef DFS_GATEWAY_NBD_VDISK_SLICE_TABLE_H
#define DFS_GATEWAY_NBD_VDISK_SLICE_TABLE_H

#include "gateway/nbd/vdisk/disk_manifest.h"

/* The map of these addresses follows from blob `blob` of the manifest and from the changes in the later ones. */
struct slice {
    uint64_t first_block, end_block;
    uint32_t blob;
    enum { SLICE_ABSENT, SLICE_WANTED, SLICE_LOADED } state;
};

/* A zeroed table is empty. */
struct slice_table {
    struct slice *slices; /* sorted; they cover every address once */
    uint32_t count;
    struct slice **requested; /* in the order of their first requests; those before `loaded_count` are loaded */
    uint32_t requested_count, loaded_count;
};

/* A table in which no slice is loaded.  DFS_ENOMEM. */
int slice_table_init(struct slice_table *t, const struct disk_manifest *m);
/* Leaves the table empty. */
void slice_table_release(struct slice_table *t);
/* Returns whether the slices of these blocks are loaded.  Otherwise it adds the absent ones to `requested`.  The range
 * is not empty, and the table neither. */
bool slice_table_request(struct slice_table *t, uint64_t first_block, uint64_t end_block);
/* The next `count` of the requested slices are loaded. */
void slice_table_set_loaded(struct slice_table *t, uint32_t count);

#endif
