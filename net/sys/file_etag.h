/* Tells whether a file has changed, without reading it.  stat() follows links, so this also sees Kubernetes replace a secret's
 * directory, and it works on network file systems, where inotify does not.  Blocks on the disk; any thread. */
#ifndef DFS_NET_SYS_FILE_ETAG_H
#define DFS_NET_SYS_FILE_ETAG_H

#include <stdint.h>

/* Changes with the file's identity, content, owner or mode, and with `etag`, which is 0 or that of other files.  The file may be
 * absent. */
uint64_t file_etag(uint64_t etag, const char *path);

#endif
