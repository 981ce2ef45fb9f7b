/* Ranges in which a scan has found only tombstones, so that the next scan can jump over them.
 *
 * A gap is a fact about the map's keys, not about its tables, so it stays true until a key is put into it.  Gaps are kept in memory
 * only, and any of them may be dropped.  One thread. */
#ifndef DFS_GATEWAY_MAP_GAPS_H
#define DFS_GATEWAY_MAP_GAPS_H

#include "needle/bytes.h"

/* There is no key from `from` up to and excluding `to`. */
struct lsm_gap {
    struct bytes from, to;
    uint64_t record; /* the last one that deleted a key in it */
    uint64_t used_ms;
};

/* Sorted and disjoint.  Zeroed memory is an empty set. */
struct lsm_gaps {
    struct lsm_gap **v;
    uint32_t count, cap;
};

/* The gap that includes the key, or NULL.  It is valid until the set changes. */
struct lsm_gap *lsm_gaps_find(const struct lsm_gaps *gaps, struct bytes key);
/* Copies a gap, and joins it with those that it overlaps.  gap->used_ms is the present time.  Does nothing if there is no room. */
void lsm_gaps_add(struct lsm_gaps *gaps, const struct lsm_gap *gap);
/* Takes a key out of its gap, if it is in one. */
void lsm_gaps_split(struct lsm_gaps *gaps, struct bytes key);
/* Frees all gaps. */
void lsm_gaps_release(struct lsm_gaps *gaps);

#endif
