/* Sums over the metadata of records: flags, name, MIME type, date, TTL and pairs. Neither a record's checksum covers those, nor the
 * digest by which replicas are compared. The background verification, the *scrub*, uses the sums to detect changed metadata, and to
 * tell which replica has the original. There is one sum for each *bucket* of keys. The sums are local to a replica, and never
 * compared with another's. Dead records stay in them, so an overwrite needs no extra read. These functions do no I/O. */
#ifndef DFS_VOLUME_ENGINE_DIGEST_META_SUMS_H
#define DFS_VOLUME_ENGINE_DIGEST_META_SUMS_H

#include <stdint.h>

#include "needle/needle.h"
#include "volume/engine/store_replica.h"

/* A zeroed struct describes an empty volume. */
struct meta_sums {
    uint64_t entry_count;      /* the number of entries in the volume's index (.idx) */
    uint64_t gap_from, gap_to; /* the range of entries whose metadata is unknown; the sums lack them until scrub has read them */
    uint16_t sums[DIGEST_BUCKETS];
};

/* Returns what the metadata of a record adds to the sum of its bucket; 0 for a record without metadata. */
uint16_t meta_hash(uint8_t version, const struct needle *n);
/* Adds the record of the next index entry. */
void meta_sums_add(struct meta_sums *l, uint8_t version, const struct needle *n);
/* Advances to an .idx of entry_count entries, where the metadata of the new ones is unknown. */
void meta_sums_skip_to(struct meta_sums *l, uint64_t entry_count);

/* Returns whether the sums include the index entry with that number. */
static inline bool meta_sums_cover(const struct meta_sums *l, uint64_t row)
{
    return row < l->gap_from || row >= l->gap_to;
}

#endif
