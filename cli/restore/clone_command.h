/* `dfs fs clone [SOURCE] NAME/DIR`. */
#ifndef DFS_CLI_RESTORE_CLONE_COMMAND_H
#define DFS_CLI_RESTORE_CLONE_COMMAND_H

#include "conf/tool_options.h"

/* Returns the exit status.  Main thread. */
int tool_fs_clone(const struct tool_options *o, int argc, char **argv);

#endif
