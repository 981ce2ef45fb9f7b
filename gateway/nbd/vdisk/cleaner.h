/* Chooses the disk's least utilized segments, and copies their live blocks into the frozen layer.  The merge that follows packs
 * them into new segments, and leaves the old ones without live blocks.  The client's loop. */
#ifndef DFS_GATEWAY_NBD_VDISK_CLEANER_H
#define DFS_GATEWAY_NBD_VDISK_CLEANER_H

#include "gateway/nbd/vdisk/context.h"
#include "gateway/nbd/vdisk/earlier_segments.h"

#define CLEANER_READS_MAX 4u
/* A checkpoint waits this long for the cleaner's reads.  Then it goes on without them, and the cleaner pauses. */
#define CLEANER_TIMEOUT_MS 3000u
#define CLEANER_PAUSE_MS 30000u

struct cleaner_read {
    struct journal_read read;
    uint32_t slot; /* 0: unused */
    bool has_ended;
    int rc;
};

/* It is ready once `context` is set in a zeroed struct, and `room_bytes` and `allowed_blocks` are UINT64_MAX. */
struct segment_cleaner {
    struct vdisk_context *context;
    bool is_stopped;        /* the disk is closing; the owner sets it */
    bool spares_pinned;     /* see vdisk_options; the owner sets it */
    bool has_cleaned;       /* a batch has been stored */
    uint32_t rejections;    /* of batches in a row */
    uint64_t budget_blocks; /* that this checkpoint may still move */
    uint64_t chosen_blocks; /* live in the segments that were chosen since the last merge */
    uint64_t moved_blocks;  /* by the earlier batches of this checkpoint */
    uint64_t deadline_ms, paused_until_ms;

    uint64_t room_bytes, room_ms; /* the store's free space, and when that figure was taken */
    bool is_room_awaited; /* by a repair, at that time */
    uint64_t allowed_blocks;      /* the waste that this free space permits */
    uint64_t pinned_through;      /* segments that were born up to this checkpoint are deferred */
    bool has_stale_deferrals;     /* the deferred segments must be considered again */
    /* A purge cleans every segment up to that checkpoint that has a dead block and no pin.  The owner starts it at slot 1. */
    uint64_t purge;
    uint32_t purge_slot; /* where it goes on; UINT32_MAX at the end, and 0 once its last checkpoint is committed */
    struct earlier_segments earlier;
    struct cleaner_read reads[CLEANER_READS_MAX];
};

/* Adapts to the store's free space and to the pins.  Call it in each step in which no checkpoint is being written. */
void segment_cleaner_adapt(struct segment_cleaner *cl);
/* Whether the disk wastes more space than it may. */
bool segment_cleaner_is_behind(const struct segment_cleaner *cl);
/* Whether a checkpoint would clean now. */
bool segment_cleaner_has_work(const struct segment_cleaner *cl);
/* Adds a purge that has not ended to the report. */
void segment_cleaner_report(const struct segment_cleaner *cl, struct journal_report *report);
/* Sets the budget of a checkpoint, once its records are in the map. */
void segment_cleaner_begin(struct segment_cleaner *cl);
/* Collects a batch of blocks.  Returns 0 when it is complete; the frozen layer is then empty if this checkpoint has no more to
 * clean.  DFS_EAGAIN: a step follows, at the latest at the disk's next tick.  DFS_ENOMEM. */
int segment_cleaner_step(struct segment_cleaner *cl);
/* The merge of a batch has ended.  If the store had no room for it, the cleaner pauses, and then considers its segments again. */
void segment_cleaner_end_batch(struct segment_cleaner *cl, bool was_rejected);
/* Cancels the reads. */
void segment_cleaner_release(struct segment_cleaner *cl);

#endif
