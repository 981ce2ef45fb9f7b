/* Reads bytes of the former .dat from local and remote shards, and reconstructs what cannot be read.  The calls to the holders of
 * one read run at the same time.  Any thread but a loop; calls block. */
#ifndef DFS_VOLUME_LEGACY_SHARDS_FETCH_H
#define DFS_VOLUME_LEGACY_SHARDS_FETCH_H

#include "volume/legacy_shards/table.h"

/* Set the first fields as needed, and zero the rest. */
struct legacy_fetch {
    struct legacy_shards *table;
    struct legacy_volume *volume; /* usable */
    uint64_t key;                 /* the file that the bytes are for, about which the holders are asked; 0 = none */
    uint32_t excluded;            /* shards that are not to be read; those that fail are added */

    /* out */
    uint32_t used; /* shards whose bytes have gone into the result */
};

/* The bytes are not verified.  It needs up to k MiB beside `out`.  DFS_EUNAVAILABLE: too few shards; DFS_ENOTFOUND: a holder knows
 * the file as deleted; DFS_ENOMEM. */
int legacy_fetch_range(struct legacy_fetch *f, uint64_t pos, uint64_t bytes, uint8_t *out);

/* Decodes and verifies the record of that row.  The views point into `record`.  DFS_ECORRUPT.  Pure. */
int legacy_record_check(uint8_t version, const struct idx_row *row, struct bytes record, struct needle *n, struct bytes *data);
/* Reads the row's record, which takes needle_record_bytes(), and verifies it.  If that fails, it tries without each of the shards
 * that were used, so one corrupt shard does no harm.  Errors as above, and DFS_ECORRUPT. */
int legacy_fetch_record(const struct legacy_fetch *f, const struct idx_row *row, uint8_t *out, struct needle *n,
                        struct bytes *data);
/* Like that, but reads only the record's header, and compares it with the row.  An .ecx has no checksum, so a size that has not
 * been confirmed may be anything up to 2 GiB. */
int legacy_fetch_confirm_row(const struct legacy_fetch *f, const struct idx_row *row);

#endif
