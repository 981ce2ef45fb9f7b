/* The home of a partition: the site from which most of its calls come.  The holder counts them, and keeps the result in memory.
 *
 * The calls are counted in windows.  A site leads a window if it has made three quarters of its calls, and becomes the home once
 * it has led enough windows in a row.  That number doubles with each move of the partition, so alternating use ends the moves.
 * Pure; one thread. */
#ifndef DFS_GATEWAY_MAP_PARTITIONS_HOME_H
#define DFS_GATEWAY_MAP_PARTITIONS_HOME_H

#include <stdint.h>

#include "needle/label.h"
#include "net/text/text_buffer.h"

/* Begins zeroed. */
struct partition_home {
    char site[LABEL_MAX + 1]; /* "": it has none */

    /* private */
    uint32_t moves; /* that were recent */
    uint64_t moved_ms;
    char leader[LABEL_MAX + 1]; /* of the last windows; "": nobody has led them */
    uint32_t streak;            /* the number of those */
    uint64_t window_ms;         /* when the current one began */
    uint64_t calls, leader_calls;
    char candidate[LABEL_MAX + 1]; /* for the lead, by a majority vote (Boyer and Moore) */
    uint64_t candidate_margin, candidate_calls;
};

/* Counts calls from a site, which is empty if the caller has named none.  Returns true if the home has changed. */
bool partition_home_count(struct partition_home *h, struct bytes site, uint32_t calls, uint64_t now_ms);
/* Forgets the home and the calls, but not the moves. */
void partition_home_forget(struct partition_home *h);
/* Notes that the partition is being handed over to its home. */
void partition_home_note_move(struct partition_home *h, uint64_t now_ms);

/* The payload of an offer, with which the home and the moves pass to the next holder.  out->failed reports failure. */
void partition_home_encode(const struct partition_home *h, bool is_move, struct text_buffer *out);
/* Replaces *h.  Any bytes are allowed, and none mean no home. */
void partition_home_decode(struct partition_home *h, struct bytes in, uint64_t now_ms);

#endif
