/* `dfs undo` and `dfs purge` for addresses of the form fs://NAME[/PATH], and the first for paths inside mounts.  Main thread. */
#ifndef DFS_CLI_FS_FS_UNDO_H
#define DFS_CLI_FS_FS_UNDO_H

#include "cli/fs/fs_address.h"
#include "conf/tool_options.h"

/* They behave as the commands of cli/admin/tool.h do. */
int tool_fs_undo(const struct tool_options *o, int argc, char **argv);
int tool_fs_purge(const struct tool_options *o, int argc, char **argv);

#endif
