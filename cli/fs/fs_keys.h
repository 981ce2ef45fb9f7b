/* `dfs fs key new|ls|rm`.  Main thread. */
#ifndef DFS_CLI_FS_FS_KEYS_H
#define DFS_CLI_FS_FS_KEYS_H

#include "cli/fs/fs_key_file.h"
#include "conf/tool_options.h"

/* Returns the exit status. */
int tool_fs_key(const struct tool_options *o, int argc, char **argv);

#endif
