/* The directory of one mount or relay, which is all that a node stores.  Its name is a hash of the mount point, or of the id of a
 * block volume.  It has the process's key, its log, and empty files as marks.  A driver takes over the directories of earlier
 * releases, so these names cannot change.
 *
 * The mount's process inherits a lock on the log in the fork, and keeps that until it exits.  So any later driver can tell whether
 * the process exists, also before it has mounted and after it was unmounted.
 *
 * The functions block, and an int is 0 or an errno.  One thread at a time for a mount point. */
#ifndef DFS_CLI_CSI_MOUNT_STATE_H
#define DFS_CLI_CSI_MOUNT_STATE_H

#include <limits.h>
#include <stddef.h>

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
/* The same for an entry of the parent. */
void mount_state_init_named(struct mount_state *s, const char *parent, const char *name);

/* Creates the directory unless it exists, and replaces the file atomically. */
int mount_state_write(const struct mount_state *s, const char *name, const char *text);
/* Returns false if there is no such file, or if it does not fit. */
bool mount_state_read(const struct mount_state *s, const char *name, char *out, size_t cap);
/* These two write and compare the key file. */
int mount_state_set_key(const struct mount_state *s, const char *text);
bool mount_state_has_key(const struct mount_state *s, const char *text);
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
/* Those whose names begin so.  UINT_MAX if that is not known. */
unsigned mount_state_count_marks(const struct mount_state *s, const char *prefix);

/* After the process has ended: copies the end of its log to the driver's, and removes the log. */
void mount_state_remove_log(const struct mount_state *s, char last_line[MOUNT_STATE_LINE_MAX]);
/* The same, and it also removes the directory if there is one. */
int mount_state_remove(const struct mount_state *s, char last_line[MOUNT_STATE_LINE_MAX]);

#endif
