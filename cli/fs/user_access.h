/* Reaches the trash and the snapshots at a path, with no more than the rights of a user or of a key.  For a path inside a mount,
 * the process of that mount does the work.  For an fs:// address the command runs the same code itself, with the -keyFile or else
 * as the operator.  The functions block.  Main thread. */
#ifndef DFS_CLI_FS_USER_ACCESS_H
#define DFS_CLI_FS_USER_ACCESS_H

#include <limits.h>

#include "cli/fs/fs_address.h"
#include "cli/mount/mount_source.h"
#include "conf/tool_options.h"

struct user_access {
    char top[PATH_MAX];              /* the directory or the address at which paths begin, as the user would write it */
    char path[FS_TARGET_MAX + 1];    /* from there, as in struct fs_address */
    char snapshot[JOURNAL_NAME_MAX]; /* that the address or -snapshot names, or "" */
    char error[JOURNAL_ERROR_MAX];   /* one line, after a failure */

    /* For an address, these say where calls go, and at which inode `path` begins.  For a mount, they are zero. */
    struct mount_source source;
    uint32_t partition;
    uint64_t file_system, root;

    /* private */
    int fd;         /* of `top`, or -1 */
    char *received; /* room for a result of the mount */
    bool is_open;
    char source_text[FS_SYSTEM_NAME_MAX + FS_TARGET_MAX + 2];
    struct mount *mount;
    bool squashes;
    struct mount_request request;
    struct sync_wait outcome;
    struct arena *arena;
    Fs__Result *result;
};

/* Whether an argument is no file id and no address, but a path inside a mount of dfs.  The path need not exist. */
bool user_access_is_in_mount(const char *text);
/* Whether it is fs://NAME@SNAP[/PATH]. */
bool user_access_names_snapshot(const char *text);
/* Returns NULL, or a constant text that says why the argument is invalid with these options. */
const char *user_access_check(const struct tool_options *o, const char *text);

/* These two return 0, or else a code with one line in `error`.  The argument has passed the check.  *a must not move, and
 * user_access_close() follows in any case. */
int user_access_open(struct user_access *a, const char *tool, const struct tool_options *o, const char *text);
/* *out is in the arena. */
int user_access_call(struct user_access *a, const Fs__UserRequest *request, struct arena *arena, Fs__Result **out);
void user_access_close(struct user_access *a);

#endif
