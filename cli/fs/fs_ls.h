/* `dfs ls fs://NAME[/PATH]`, which lists one directory of a file system without a mount.  Blocks; main thread. */
#ifndef DFS_CLI_FS_FS_LS_H
#define DFS_CLI_FS_FS_LS_H

#include "conf/tool_options.h"

/* Returns the exit status. */
int tool_ls_directory(const struct tool_options *o, int argc, char **argv);

#endif
