/* Tells when somebody has written to the files of a volume and closed them.  The server keeps its own open, so that is nearly
 * always somebody else, whom the time of a file that the server writes to would not show.  It costs a write nothing. */
#ifndef DFS_VOLUME_MAINTENANCE_DIR_WATCH_H
#define DFS_VOLUME_MAINTENANCE_DIR_WATCH_H

#include <stdbool.h>
#include <stdint.h>

struct store;

/* A descriptor for all folders of the store; -1: the kernel has none to give. */
int dir_watch_open(struct store *store);
void dir_watch_close(int fd);
/* Calls touched() for what has happened since the last call.  Unless `written`, a file was renamed or removed, which the server
 * does too.  Does not block; -1 is fine.  Any thread. */
void dir_watch_take(int fd, void (*touched)(void *arg, uint32_t volume_id, bool written), void *arg);

#endif
