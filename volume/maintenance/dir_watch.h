/* Reports when a process has written to a volume's files and closed them. The server keeps its own files open, so this nearly
 * always reveals an outside change, which the mtime of a file in use would not show. It adds no cost to writes. */
#ifndef DFS_VOLUME_MAINTENANCE_DIR_WATCH_H
#define DFS_VOLUME_MAINTENANCE_DIR_WATCH_H

#include <stdint.h>

struct store;

/* Returns one descriptor that watches all directories of the store, or -1 if the kernel cannot provide one. */
int dir_watch_open(struct store *store);
/* Also watches a directory that was added. A watch does not prevent an unmount, which ends it. Accepts -1. */
void dir_watch_add(int fd, struct store *store, uint32_t dir_index);
void dir_watch_close(int fd);
/* Calls touched() for each event since the last call. If `written` is false, a file was renamed or removed, which the server
 * also does itself. Does not block, and accepts -1. Any thread. */
void dir_watch_take(int fd, void (*touched)(void *arg, uint32_t volume_id, bool written), void *arg);

#endif
