/* A range list: one GET for several small ranges of journals' needles, which a volume server reads without verifying them.
 *
 *     GET /3,01637037d6?ranges=3,01637037d6:4100:4100;5,02a1b2c3d4:0:16400
 *
 * The path names the first needle, and each range is FID:FIRST:BYTES.  The list is in the target, so the proof of the cluster key
 * covers all of it.  The response is 200, and has the ranges in the order of the list.  A range that the server declines
 * consists of zeros, and lacks its bit in RANGE_LIST_SERVED_HEADER.  A single read of it finds another replica or the reason.
 *
 * A client sends a list only for volumes for which the server has offered it.  Pure; any thread. */
#ifndef DFS_NET_RANGE_LIST_H
#define DFS_NET_RANGE_LIST_H

#include "needle/fid.h"

#define RANGE_LIST_MAX           16u
#define RANGE_LIST_BYTES_MAX     (256u << 10) /* of all ranges together */
#define RANGE_LIST_QUERY         "ranges="
#define RANGE_LIST_TARGET_MAX    (sizeof "/?" RANGE_LIST_QUERY + (RANGE_LIST_MAX + 1) * (FID_TEXT_MAX + 2 * sizeof ":4294967295"))
/* In the response to a read with verify=false: this server takes lists for that volume. */
#define RANGE_LIST_OFFER_HEADER  "X-Dfs-Ranges"
/* In the response to a list: a decimal number, whose bit i is set if range i is served. */
#define RANGE_LIST_SERVED_HEADER "X-Dfs-Served"

struct listed_range {
    struct fid fid;
    uint32_t first, bytes; /* within the needle's data */
};

/* It is empty if it is zeroed. */
struct range_list {
    uint32_t count, bytes;
    struct listed_range ranges[RANGE_LIST_MAX];
};

/* Appends a range.  Returns false, and changes nothing, if it is empty or a limit would be exceeded. */
bool range_list_add(struct range_list *l, const struct fid *fid, uint64_t first, uint64_t bytes);
/* Writes the path and the query for a list that is not empty, and returns them. */
struct bytes range_list_target(const struct range_list *l, char out[RANGE_LIST_TARGET_MAX]);
/* Whether a query, without its question mark, is meant as a list. */
bool range_list_is_query(struct bytes query);
/* Parses such a query, which may be any bytes.  DFS_EINVAL: it is malformed, or exceeds a limit. */
int range_list_parse(struct bytes query, struct range_list *out);

#endif
