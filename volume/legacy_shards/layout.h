/* Where the bytes of a .dat lie in the data shards that SeaweedFS has made of it.
 *
 * The .dat is cut into rows of k blocks, and block i of each row goes to shard i.  Up to release 4.44 the first rows have blocks of
 * 1 GiB, and the rest blocks of 1 MiB.  Later releases use one block size, which the .vif names.  Pure; any thread. */
#ifndef DFS_VOLUME_LEGACY_SHARDS_LAYOUT_H
#define DFS_VOLUME_LEGACY_SHARDS_LAYOUT_H

#include "needle/erasure/code.h"
#include "volume/engine/files/volume_vif.h"

struct legacy_layout {
    struct erasure_code code;
    uint64_t large_rows;  /* rows with blocks of 1 GiB, which come first */
    uint64_t block_bytes; /* in the other rows */
};

/* A range of one shard. */
struct legacy_extent {
    unsigned shard;
    uint64_t pos, bytes;
};

/* shard_bytes is the length of a shard, which is needed only if the .vif lacks that of the .dat; 0 = unknown.  DFS_ECORRUPT: the
 * numbers are impossible, or do not determine a layout. */
int legacy_layout_make(const struct volume_vif *vif, uint64_t shard_bytes, struct legacy_layout *out);
/* The extent from that position of the .dat, which is below 2^62, to the end of its block. */
struct legacy_extent legacy_layout_find(const struct legacy_layout *l, uint64_t dat_pos);

#endif
