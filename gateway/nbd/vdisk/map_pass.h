/* One pass over the blobs of a disk's manifest, from the oldest to the newest.  A whole pass builds the block map and
 * its counts of live blocks.  A partial pass reads only the blobs that some slices need, and adds those slices to the
 * partial map.  The manifest must not change meanwhile.  The client's loop. */
#ifndef DFS_GATEWAY_NBD_VDISK_MAP_PASS_H
#define DFS_GATEWAY_NBD_VDISK_MAP_PASS_H

#include "gateway/nbd/vdisk/context.h"
#include "gateway/nbd/vdisk/map_blob.h"

#define PASS_READS_MAX  8u
#define PASS_SLICES_MAX 16u

/* Blobs name a segment by its file id.  This hash table leads from ids to slots, so that all passes give a segment the
 * same one.  No segment may leave the segment table while it is in use. */
struct segment_index {
    uint32_t *buckets; /* the first slot of each chain, or 0 */
    uint32_t bucket_count;
    uint32_t *chain; /* by slot: the next one, or 0 */
    uint32_t chain_cap;
};

/* An empty index for the segments of that manifest.  DFS_ENOMEM. */
int segment_index_init(struct segment_index *index, const struct disk_manifest *m);
/* A zeroed index is allowed. */
void segment_index_release(struct segment_index *index);

struct blob_read {
    struct journal_read read; /* its buffer is NULL if it is unused */
    uint32_t blob;
    bool has_ended;
    int rc;
};

/* It is ready once the members of the first group are set in a zeroed struct. */
struct map_pass {
    struct vdisk_context *context;
    struct segment_index *index;
    bool skips_damage;           /* see map_loader_new() */
    struct slice *const *slices; /* borrowed */
    uint32_t slice_count;        /* at most PASS_SLICES_MAX; 0 in a whole pass */

    uint32_t next_blob;                     /* of the manifest, to be read or passed over */
    uint32_t applied, requested;            /* reads */
    struct blob_read reads[PASS_READS_MAX]; /* by their numbers */
    bool is_applying;                       /* the next blob has arrived, and `blob` reads it */
    struct map_blob_reader blob;
    struct block_run rest;         /* of its current extent, in a whole pass */
    struct blob_segment *segments; /* that it has described, by their numbers */
    uint32_t segment_cap;
};

/* Returns 0 when all blobs are applied, also in later calls.  DFS_EAGAIN: a step follows.  Any other code is final,
 * and has one line in `error`. */
int map_pass_step(struct map_pass *p, char error[JOURNAL_ERROR_MAX]);
/* Cancels the reads, and zeroes the pass.  A zeroed pass is allowed. */
void map_pass_release(struct map_pass *p);

#endif
