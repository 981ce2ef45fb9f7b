/* Reads all live records of a volume from its shards, verifies them, and writes them as the files of an ordinary volume.  It needs
 * 24 bytes of memory for each live record, and 8 for each deleted one.  Any thread but a loop; calls block. */
#ifndef DFS_VOLUME_LEGACY_SHARDS_DECODE_H
#define DFS_VOLUME_LEGACY_SHARDS_DECODE_H

#include "volume/engine/store_raw.h"
#include "volume/legacy_shards/table.h"

/* Set the first three fields, and zero the rest. */
struct legacy_decoding {
    struct legacy_shards *table;
    struct legacy_volume *volume; /* usable, with all deletes collected */
    struct rpc *call;             /* the work ends when its caller is gone */

    /* out */
    struct superblock superblock; /* of the encoded .dat */
    uint64_t dat_bytes;           /* of that .dat; if the .vif does not say, up to the end of the last record in the index */
    uint64_t live_bytes;
    char why[LEGACY_WHY_MAX]; /* of a failure, or "" */

    /* private */
    struct idx_row *rows; /* by offset */
    size_t count, cap;
    uint64_t *deleted_keys;
    size_t deleted_count, deleted_cap;
    uint64_t last_key, rows_read;
};

/* Reads the superblock and the index.  DFS_ECORRUPT, DFS_EUNAVAILABLE, DFS_EIO, DFS_ENOMEM. */
int legacy_decoding_begin(struct legacy_decoding *d);
/* Appends the files to an arrival that has begun; NULL only verifies.  The new volume is read-only, and has the replication 000.
 * Errors as above, DFS_ECANCELLED, and those of the arrival. */
int legacy_decoding_run(struct legacy_decoding *d, struct arrival *to);
void legacy_decoding_release(struct legacy_decoding *d);

#endif
