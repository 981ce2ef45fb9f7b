/* Whether a file system lets a caller wait for the writeback of a range without a flush. */
#ifndef DFS_NET_SYS_DISK_WRITEBACK_H
#define DFS_NET_SYS_DISK_WRITEBACK_H

/* False if disk_writeback_wait() on this file may return without having reached the device.  It may block; any thread. */
bool disk_supports_writeback(int fd);

#endif
