/* Builds a disk's block map and segment table from the blobs of its manifest.  Until they are complete, it can also
 * load the slices that reads wait for.  The client's loop. */
#ifndef DFS_GATEWAY_NBD_VDISK_LOADER_H
#define DFS_GATEWAY_NBD_VDISK_LOADER_H

#include "gateway/nbd/vdisk/context.h"

struct map_loader;

/* Decodes the manifest into the context, whose layers are empty.  With skips_damage, the loader passes over blobs that are
 * corrupt or lost, and the map is good only for finding needles to retire.  DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM. */
int map_loader_new(struct vdisk_context *context, struct bytes manifest, bool skips_damage, struct map_loader **out);
/* Fills the context's table of slices.  The loader then loads those that are requested, and the rest only after
 * map_loader_want_all().  Call it before the first step, and not with skips_damage.  DFS_ENOMEM. */
int map_loader_serve(struct map_loader *ld);
/* Lets the following steps load the whole map. */
void map_loader_want_all(struct map_loader *ld);
/* Returns 0 when the map is complete.  DFS_EAGAIN: a step follows if there is work.  Any other code is final, and has
 * one line in `error`. */
int map_loader_step(struct map_loader *ld, char error[JOURNAL_ERROR_MAX]);
/* The blobs that are in the map so far. */
uint32_t map_loader_applied(const struct map_loader *ld);
/* Cancels the reads.  NULL is allowed. */
void map_loader_free(struct map_loader *ld);

#endif
