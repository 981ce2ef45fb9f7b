/* Sums over what neither a record's checksum nor the digest covers: flags, name, type, date, ttl and pairs, its label.  By them
 * scrub sees that a label has changed, and which copy has the right one.  They are this copy's own, and never compared with a
 * sister's.  Dead records stay in them, so an overwrite reads nothing for them.  Pure. */
#ifndef DFS_VOLUME_ENGINE_COPY_LABELS_H
#define DFS_VOLUME_ENGINE_COPY_LABELS_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/needle.h"
#include "volume/engine/store_copy.h"

/* Zeroed memory: those of an empty volume. */
struct labels {
    uint64_t rows;             /* of the .idx */
    uint64_t gap_from, gap_to; /* rows that the writer has not seen: they are left out until scrub has read them */
    uint16_t sums[COPY_BUCKETS];
};

/* 0 for a record that has none. */
uint16_t label_hash(uint8_t version, const struct needle *n);
/* The record of the next row. */
void labels_add(struct labels *l, uint8_t version, const struct needle *n);
/* The .idx has so many rows now, and the new ones are not known. */
void labels_skip_to(struct labels *l, uint64_t rows);

static inline bool labels_cover(const struct labels *l, uint64_t row)
{
    return row < l->gap_from || row >= l->gap_to;
}

#endif
