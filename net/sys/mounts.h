/* Tells on which mount a path lies, so that the empty mount point of a disk is not mistaken for the disk. */
#ifndef DFS_NET_SYS_MOUNTS_H
#define DFS_NET_SYS_MOUNTS_H

#include <limits.h>
#include <stddef.h>

#define MOUNTS_CURRENT "/proc/self/mounts"
#define MOUNTS_CONFIGURED "/etc/fstab"

/* Makes the path absolute, without symbolic links.  Returns false if it does not exist or cannot be reached.  Blocks. */
bool path_resolve(const char *path, char out[PATH_MAX]);
/* Resolves all but the last name, which is not looked up.  If the parent cannot be resolved, out is the path as given.  Returns
 * false if out is truncated.  Blocks. */
bool path_resolve_parent(const char *path, char out[PATH_MAX]);
/* Resolves as much of an absolute path as exists, and appends the rest.  Blocks. */
void path_resolve_existing(const char *path, char out[PATH_MAX]);
/* Prepends the working directory to a relative path, and drops slashes at the end.  It does not touch the path. */
void path_make_absolute(const char *path, char out[PATH_MAX]);
/* Whether this process may write to the path, or create a directory with that name.  Blocks. */
bool path_is_writable(const char *path);
bool path_can_be_created(const char *path);
/* Whether `path` is `dir` or lies below it, judged by the text alone. */
bool path_is_within(const char *path, const char *dir);

/* Finds the innermost mount point of the table that contains the resolved path; out is "" if there is none, or if the table cannot
 * be read.  It does not touch the path, so it also works for a disk that hangs. */
void mount_point_of(const char *table, const char *resolved, char out[PATH_MAX]);
/* Names the pool of btrfs or ZFS that holds the resolved path, whose subvolumes and datasets each have their own device number.
 * out is "" on other file systems, and if the name does not fit.  It does not touch the path. */
void mount_pool_of(const char *table, const char *resolved, char *out, size_t cap);
/* Returns whether the path belongs on a file system of /etc/fstab that is not mounted; out is then its mount point. */
bool mount_is_missing(const char *resolved, char out[PATH_MAX]);
/* Whether a directory is on another device than its parent.  A directory that is bound to itself is not.  Blocks. */
bool mount_has_own_device(const char *path);
/* Whether the path is on tmpfs or ramfs.  Blocks. */
bool mount_is_in_memory(const char *resolved);

#endif
