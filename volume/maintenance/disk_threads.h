/* One thread for each disk of a store, so that a slow disk holds up no other. */
#ifndef DFS_VOLUME_MAINTENANCE_DISK_THREADS_H
#define DFS_VOLUME_MAINTENANCE_DISK_THREADS_H

#include <stdint.h>

struct disk_threads;
struct store;

/* Does some work on that disk (store_disk_of()), and returns the milliseconds until it is to be called again. */
typedef uint32_t disk_threads_step_fn(void *arg, uint32_t disk);

/* Starts the threads. name must be a constant. DFS_ENOMEM, DFS_ENOTHREAD. */
int disk_threads_start(struct store *store, const char *name, disk_threads_step_fn *step, void *arg, struct disk_threads **out);
/* Starts threads for disks that were added since.  Only one thread may call it.  DFS_ENOTHREAD. */
int disk_threads_add(struct disk_threads *c);
/* Waits for the steps that are in progress, and frees it.  NULL is allowed. */
void disk_threads_stop(struct disk_threads *c);

#endif
