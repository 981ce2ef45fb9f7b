/* The directory of one mount, which is all that a node stores.  Its name is a hash of the mount point.  It has the mount's key, its
 * log, and empty files as marks.  A driver takes over the directories of earlier releases, so these names cannot change.
 *
 * The mount's process inherits a lock on the log in the fork, and keeps that until it exits.  So any later driver can tell whether
 * the process exists, also before it has mounted and after it was unmounted.
 *
 * The functions block, and an int is 0 or an errno.  One thread at a time for a mount point. */
#ifndef DFS_CLI_CSI_MOUNT_STATE_H
#define DFS_CLI_CSI_MOUNT_STATE_H

#include <limits.h>
#include <stdbool.h>

#define MOUNT_STATE_LINE_MAX 512u

/* The first two say what was requested.  After the third, a pod may be using the mount. */
#define MARK_READ_ONLY "read-only"
#define MARK_WRITABLE  "writable"
#define MARK_PUBLISHED "published"

struct mount_state {
    char dir[PATH_MAX - NAME_MAX];
    char key[PATH_MAX], log[PATH_MAX];
};

/* Creates the parent of these directories unless it exists.  EINVAL: its path is not absolute. */
int mount_state_prepare(const char *parent);
/* Sets the paths, and touches no file. */
void mount_state_init(struct mount_state *s, const char *parent, const char *mount_point);

/* Creates the directory unless it exists, and replaces the key file atomically. */
int mount_state_set_key(const struct mount_state *s, const char *text);
/* Creates and locks the log.  The caller passes *fd to the process, and closes it. */
int mount_state_create_log(const struct mount_state *s, int *fd);
/* If the log has grown too large, copies its end to the driver's, and empties it.  Any thread, at any time. */
void mount_state_trim_log(const struct mount_state *s);
/* Whether the process may exist. */
bool mount_state_has_process(const struct mount_state *s);

/* mark: a MARK_ constant. */
int mount_state_mark(const struct mount_state *s, const char *mark);
void mount_state_unmark(const struct mount_state *s, const char *mark);
bool mount_state_has_mark(const struct mount_state *s, const char *mark);

/* After the process has ended: copies the end of its log to the driver's, and removes the directory if there is one. */
int mount_state_remove(const struct mount_state *s, char last_line[MOUNT_STATE_LINE_MAX]);

#endif
