/* Keeps the blocks of fragmented windows while clients read them in sequence, so that the next checkpoint can store each window in
 * one segment.  It makes no read of its own.  All of its state only steers.  The client's loop. */
#ifndef DFS_GATEWAY_NBD_VDISK_DEFRAGMENTER_H
#define DFS_GATEWAY_NBD_VDISK_DEFRAGMENTER_H

#include "gateway/nbd/vdisk/context.h"
#include "net/load/token_bucket.h"

#define DEFRAG_STREAMS_MAX  8u
#define DEFRAG_CAPTURES_MAX 32u /* of 1 MiB each */

struct capture;

/* It is ready once `context` is set in a zeroed struct. */
struct defragmenter {
    struct vdisk_context *context;
    uint64_t stream_ends[DEFRAG_STREAMS_MAX]; /* the blocks after the latest reads */
    uint32_t next_stream;
    struct capture *captures[DEFRAG_CAPTURES_MAX];
    uint32_t capture_count;
    uint64_t active_ms; /* when a capture last got a block */
    struct token_bucket budget;
};

/* A read of `count` blocks, at most those of one segment, is about to be looked up. */
void defragmenter_note_read(struct defragmenter *d, uint64_t block, uint32_t count);
/* Offers an intact stored block that was read from that needle. */
void defragmenter_note_block(struct defragmenter *d, uint64_t block, const struct fid *needle, const char *stored);
/* Ends the captures that get no more blocks.  Returns whether enough windows wait for a checkpoint to be worth it. */
bool defragmenter_review(struct defragmenter *d);
/* Adds one window to the frozen layer, in a checkpoint whose tail is merged.  Returns 0 when the batch is complete, DFS_EAGAIN if a
 * step follows, or DFS_ENOMEM. */
int defragmenter_step(struct defragmenter *d);
/* Drops all captures. */
void defragmenter_release(struct defragmenter *d);

#endif
