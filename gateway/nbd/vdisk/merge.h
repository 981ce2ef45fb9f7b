/* Merges the frozen layer into the block map, in the order of addresses, and passes each change to the map writer.  Blocks that are
 * in memory are packed into new segments first.  Only during a checkpoint; the client's loop. */
#ifndef DFS_GATEWAY_NBD_VDISK_MERGE_H
#define DFS_GATEWAY_NBD_VDISK_MERGE_H

#include "gateway/nbd/vdisk/context.h"
#include "gateway/nbd/vdisk/map_writer.h"

#define PACKS_MAX 4u

/* A new segment. */
struct pack {
    enum { PACK_UNUSED, PACK_FILLING, PACK_WRITING, PACK_STORED } state;
    struct segment_builder segment;
    struct bytes payload;
    struct journal_write write;
};

/* It is ready once the first two members are set in a zeroed struct, and again after each merge. */
struct layer_merge {
    struct vdisk_context *context;
    struct map_writer *map_writer;
    uint64_t next_block;   /* where the walk over the frozen layer continues */
    struct block_run run;  /* the last run that it found outside memory, */
    struct block_run rest; /* and the part of it that is not in the map yet */
    struct pack packs[PACKS_MAX];
    /* The owner sets the first while the blocks in memory are also in the map's segments, and clears the second.  Once the store
     * has rejected a pack of such blocks, the merge drops the rest of them. */
    bool is_optional, was_rejected;
};

/* Returns 0 once the frozen layer is empty.  DFS_EAGAIN: a step follows.  DFS_ENOMEM. */
int layer_merge_step(struct layer_merge *m);
/* Only after the journal has ended. */
void layer_merge_release(struct layer_merge *m);

#endif
