/* The commands that administer file systems: `dfs fs create` and the others.  Main thread. */
#ifndef DFS_CLI_FS_FS_COMMANDS_H
#define DFS_CLI_FS_FS_COMMANDS_H

#include "conf/option.h"
#include "conf/tool_options.h"
#include "gateway/tools/fs/fs_admin.h"

/* argv has the words that are not options.  Returns the exit status. */
int fs_command(enum command_id cmd, const struct tool_options *o, int argc, char **argv);
/* Creates a file system, or completes an interrupted creation, and sets create->entry.  Fails as fs_admin_call() does; EEXIST. */
int fs_create(struct fs_admin *a, const char *name, Fs__CreateFileSystem *create);

#endif
