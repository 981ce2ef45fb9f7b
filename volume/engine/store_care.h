/* What the server's own upkeep needs of the engine: which folders share a disk, and how that disk is doing. */
#ifndef DFS_VOLUME_ENGINE_STORE_CARE_H
#define DFS_VOLUME_ENGINE_STORE_CARE_H

#include <stdint.h>

struct store;

/* The first folder that lies on the same device: its index stands for the disk.  Any thread. */
uint32_t store_disk_of(const struct store *s, uint32_t folder);
/* A number that rises whenever a client's write is paced on that disk, or a read takes long there.  Any thread. */
uint64_t store_disk_hold_ups(struct store *s, uint32_t disk);

#endif
