/* The command `dfs fs clone`, which creates a writable clone of a subvolume, or resumes one that is unfinished. */
#ifndef DFS_CLI_RESTORE_CLONE_COMMAND_H
#define DFS_CLI_RESTORE_CLONE_COMMAND_H

#include "conf/tool_options.h"

/* Returns the exit status.  Main thread. */
int tool_fs_clone(const struct tool_options *o, int argc, char **argv);

#endif
