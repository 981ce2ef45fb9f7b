/* The manifest of a disk's checkpoint: the disk's size, and the map blobs that give its block map when they are applied in order.
 * DESIGN.md has the layout.  Pure; any thread. */
#ifndef DFS_GATEWAY_NBD_VDISK_DISK_MANIFEST_H
#define DFS_GATEWAY_NBD_VDISK_DISK_MANIFEST_H

#include "gateway/nbd/vdisk/disk_needle.h"

struct manifest_blob {
    struct disk_needle needle;
    uint64_t slice_blocks; /* the length of the address range whose whole map it has */
};

struct disk_manifest {
    uint64_t size_bytes;
    uint32_t depth;              /* see struct disk_needle */
    uint32_t next_slice;         /* the block at which the next slice begins */
    struct manifest_blob *blobs; /* the oldest first */
    uint32_t blob_count, blob_cap;
};

/* The caller releases *out.  DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM. */
int disk_manifest_decode(struct bytes in, struct disk_manifest *out);
/* The caller frees out->p.  DFS_ENOMEM. */
int disk_manifest_encode(const struct disk_manifest *m, struct bytes *out);
/* The size of the encoded manifest. */
size_t disk_manifest_bytes(const struct disk_manifest *m);
/* The sum of the sizes of its blobs. */
uint64_t disk_manifest_blob_bytes(const struct disk_manifest *m);
/* False only if that blob is certain to have nothing but a slice. */
bool disk_manifest_may_have_changes(const struct disk_manifest *m, uint32_t blob);
/* The number of blobs at the start that are not needed, because the slices of the others cover every address. */
uint32_t disk_manifest_obsolete_blobs(const struct disk_manifest *m);
void disk_manifest_release(struct disk_manifest *m);

#endif
