/* Gives a pod's fsGroup access to a volume.  kubelet could do that too, but would by default walk the whole volume whenever it
 * passes the current key, which is about once a minute. */
#ifndef DFS_CLI_CSI_FS_GROUP_H
#define DFS_CLI_CSI_FS_GROUP_H

#include <sys/types.h>

/* Unless the directory has this group, gives it and everything below it to the group, for reading and writing, and makes new files
 * inherit it.  A call that was interrupted can be repeated.  A read-only mount, other subvolumes, and what the key
 * may not change, are left alone.  Returns 0 or an errno.  EAGAIN: a directory was moved meanwhile.  Blocks; any thread. */
int fs_group_apply(const char *path, gid_t group);

#endif
