/* Sums over what neither a record's checksum nor the digest covers: flags, name, type, date, ttl and pairs, its label.  By them
 * scrub sees that a label has changed, and which copy has the right one.  They are this copy's own, and never compared with a
 * sister's.  Dead records stay in them, so an overwrite reads nothing for them.  Pure. */
#ifndef DFS_VOLUME_ENGINE_REPLICA_META_SUMS_H
#define DFS_VOLUME_ENGINE_REPLICA_META_SUMS_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/needle.h"
#include "volume/engine/store_replica.h"

/* Zeroed memory: those of an empty volume. */
struct meta_sums {
    uint64_t rows;             /* of the .idx */
    uint64_t gap_from, gap_to; /* rows that the writer has not seen: they are left out until scrub has read them */
    uint16_t sums[DIGEST_BUCKETS];
};

/* 0 for a record that has none. */
uint16_t meta_hash(uint8_t version, const struct needle *n);
/* The record of the next row. */
void meta_sums_add(struct meta_sums *l, uint8_t version, const struct needle *n);
/* The .idx has so many rows now, and the new ones are not known. */
void meta_sums_skip_to(struct meta_sums *l, uint64_t rows);

static inline bool meta_sums_cover(const struct meta_sums *l, uint64_t row)
{
    return row < l->gap_from || row >= l->gap_to;
}

#endif
