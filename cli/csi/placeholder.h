/* An empty, read-only file system that lies under each mount.  kubelet restarts a container without asking the driver, so after a
 * mount has ended, the container would otherwise get the node's own directory, and write there.
 *
 * The paths are resolved.  The functions block, and an int is 0 or an errno.  One thread at a time for a path. */
#ifndef DFS_CLI_CSI_PLACEHOLDER_H
#define DFS_CLI_CSI_PLACEHOLDER_H

/* Whether a placeholder is the uppermost mount on the path. */
bool placeholder_is_visible(const char *path);
/* Mounts one, unless one is visible. */
int placeholder_mount(const char *path);
/* Unmounts the visible one, if there is one. */
int placeholder_unmount(const char *path);

#endif
