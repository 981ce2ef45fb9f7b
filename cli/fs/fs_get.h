/* `dfs get` for the files and directories of a snapshot.  Main thread. */
#ifndef DFS_CLI_FS_FS_GET_H
#define DFS_CLI_FS_FS_GET_H

#include "conf/tool_options.h"

/* It behaves as the commands of cli/admin/tool.h do. */
int tool_get_from_snapshot(const struct tool_options *o, int argc, char **argv);

#endif
