/* One thread for each disk of a store, so that a slow disk holds up no other. */
#ifndef DFS_VOLUME_MAINTENANCE_CREW_H
#define DFS_VOLUME_MAINTENANCE_CREW_H

#include <stdint.h>

struct crew;
struct store;

/* Does some work on that disk (store_disk_of()), and returns the milliseconds until it is to be called again. */
typedef uint32_t crew_step_fn(void *arg, uint32_t disk);

/* name is a constant.  DFS_ENOMEM, DFS_ENOTHREAD. */
int crew_start(struct store *store, const char *name, crew_step_fn *step, void *arg, struct crew **out);
/* Waits for the steps that are under way, and frees it.  NULL is fine. */
void crew_end(struct crew *c);

#endif
