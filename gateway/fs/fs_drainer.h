/* Moves the deferred writes of the file systems that this gateway holds from their rows to needles.  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_FS_DRAINER_H
#define DFS_GATEWAY_FS_FS_DRAINER_H

#include "gateway/map/partitions/partitions.h"
#include "net/metrics.h"

struct fs_drainer;

/* The client and the partitions are borrowed.  DFS_ENOMEM. */
int fs_drainer_new(const struct object_client *objects, struct partitions *partitions, struct fs_drainer **out);
/* For fs_store.drain: begins a pass over that queue, unless one is running or has just failed.  It starts no call itself. */
void fs_drainer_wake(void *drainer, uint32_t partition, uint64_t file_system);
/* Appends its counters.  Any thread. */
void fs_drainer_metrics(const struct fs_drainer *d, struct text_buffer *out);
/* Before the partitions are freed.  NULL is allowed. */
void fs_drainer_free(struct fs_drainer *d);

#endif
