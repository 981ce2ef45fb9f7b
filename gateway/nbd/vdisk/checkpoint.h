/* Writes a disk's checkpoints: it merges the tail into the block map, cleans, writes the next slice of the map, and retires the
 * needles that are no longer used.  The client's loop. */
#ifndef DFS_GATEWAY_NBD_VDISK_CHECKPOINT_H
#define DFS_GATEWAY_NBD_VDISK_CHECKPOINT_H

#include "gateway/nbd/vdisk/cleaner.h"
#include "gateway/nbd/vdisk/context.h"
#include "gateway/nbd/vdisk/defragmenter.h"
#include "gateway/nbd/vdisk/map_writer.h"
#include "gateway/nbd/vdisk/merge.h"

/* Loading a slice on demand reads all later changes.  Slices grow so that those stay below about this size. */
#define MAP_CHANGES_BYTES_MAX (512u << 20)

/* The phases follow one another in this order, except that cleaning alternates between its two. */
enum checkpoint_phase {
    CHECKPOINT_IDLE,
    CHECKPOINT_AWAIT_MAP,
    CHECKPOINT_MERGE_TAIL,
    CHECKPOINT_DEFRAGMENT,
    CHECKPOINT_MERGE_DEFRAGMENTED,
    CHECKPOINT_CLEAN,
    CHECKPOINT_MERGE_CLEANED,
    CHECKPOINT_SLICE,
    CHECKPOINT_RETIRE,
    CHECKPOINT_RETIRE_ALL, /* the only phase of a removal */
};

struct vdisk_checkpoint {
    struct vdisk_context *context;
    enum checkpoint_phase phase;
    bool is_uncommitted; /* one has begun; the owner clears it at the commit */
    struct map_writer map_writer;
    struct layer_merge merge;
    struct defragmenter defragmenter;
    struct segment_cleaner cleaner;
    uint64_t size_bytes;
    uint32_t earlier_blobs;   /* in the manifest when it began */
    uint64_t bytes_at_start;  /* map_writer.added_bytes when it began, */
    uint64_t bytes_at_end;    /* and the value at which its slice ends */
    uint64_t slice_left;      /* the blocks after which the slice has gone round the disk */
    bool separates_changes;   /* the blob with its last changes must still be ended early */
    uint32_t next_slot;       /* that a removal retires */
};

/* No checkpoint is in progress afterwards. */
void vdisk_checkpoint_init(struct vdisk_checkpoint *k, struct vdisk_context *context);
/* Only after the journal has ended. */
void vdisk_checkpoint_release(struct vdisk_checkpoint *k);

/* Begins a checkpoint of the records that have been applied so far.  With a size of 0 it removes the disk: it retires all needles,
 * and has an empty manifest. */
void vdisk_checkpoint_begin(struct vdisk_checkpoint *k, uint64_t size_bytes);
/* Continues the checkpoint, up to journal_checkpoint_finish().  An error fails the disk. */
void vdisk_checkpoint_step(struct vdisk_checkpoint *k);

#endif
