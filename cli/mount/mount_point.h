/* What is mounted on a directory already, and its remounting.  Paths are absolute and without symbolic links.  The functions block.
 * Main thread. */
#ifndef DFS_CLI_MOUNT_MOUNT_POINT_H
#define DFS_CLI_MOUNT_MOUNT_POINT_H

#include <limits.h>
#include <sys/types.h>

#define MOUNT_TYPE "fuse.dfs" /* in the table of mounts */

struct existing_mount {
    char source[PATH_MAX];
    unsigned flags; /* enum mount_flag, as far as the kernel knows them */
    uid_t owner;    /* who has mounted it */
};

/* Returns whether the uppermost mount on the directory is one of dfs. */
bool mount_point_find(const char *path, struct existing_mount *out);
/* Whether the directory is a volume server's, which a mount would hide. */
bool mount_point_is_data_dir(const char *path);
/* Gives that mount these flags, as far as the kernel can change them.  Returns 0 or an errno. */
int mount_point_remount(const char *path, unsigned flags);
/* Asks the mount's process whether its key is read-only.  That does not wait for the cluster. */
bool mount_point_rejects_changes(const char *path);

/* Keeps other commands from mounting on the directory.  Any user may hold that lock, so this gives up after a few seconds.  Returns
 * the argument for mount_point_unlock(). */
int mount_point_lock(const char *path);
void mount_point_unlock(int lock);

#endif
