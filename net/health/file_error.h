/* Explains why one of dfs's own files cannot be used.  The usual cause of a denied permission is that another user,
 * often root, has run dfs in the same directory.  These calls block; any thread but a running loop. */
#ifndef DFS_NET_HEALTH_FILE_ERROR_H
#define DFS_NET_HEALTH_FILE_ERROR_H

struct file_error {
    char text[512];
};

/* The cause of rc for `path`, which is `dir` or lies below it.  If a file of another user is in the way, the text names
 * that user, and may end with a command that changes the owner of `dir`.  So it belongs at the end of a line. */
struct file_error phrase_file_error(const char *dir, const char *path, int rc);
/* The same for a value of errno, whose text is more precise than that of its code. */
struct file_error phrase_file_errno(const char *dir, const char *path, int error);

/* Whether rc says that a file itself is unusable.  Only then may a message advise removing it. */
bool file_error_is_damage(int rc);

/* Logs a warning if root is about to create files in a directory of another user, who could then not open them. */
void warn_of_root_in(const char *dir);

#endif
