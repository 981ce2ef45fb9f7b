/* Limits a disk's waste by the room of the collections that it had before, for as long as it has sparse segments
 * there.  Cleaning frees those, and copies their live blocks to the present collection.  The client's loop. */
#ifndef DFS_GATEWAY_NBD_VDISK_EARLIER_SEGMENTS_H
#define DFS_GATEWAY_NBD_VDISK_EARLIER_SEGMENTS_H

#include "gateway/nbd/vdisk/context.h"

/* Zeroed, it sets no limit. */
struct earlier_segments {
    bool is_limiting;
    uint64_t allowed_blocks; /* the waste that their room permits */

    /* private */
    uint32_t slot;       /* that the search has reached */
    bool has_found_none; /* in its last pass, and since then */
    uint64_t next_pass_ms;
};

/* Updates the limit.  It reads a bounded number of slots, and wakes the disk if more are left. */
void earlier_segments_review(struct earlier_segments *e, struct vdisk_context *c);

#endif
