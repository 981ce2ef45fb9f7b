/* `dfs undo` and `dfs purge`.  Used by cli only. */
#ifndef DFS_CLI_UNDO_UNDO_H
#define DFS_CLI_UNDO_UNDO_H

#include "cli/admin/tool.h"

/* They behave as the commands of tool.h do.  argv holds file ids. */
int tool_undo(const struct tool_options *o, int argc, char **argv);
int tool_purge(const struct tool_options *o, int argc, char **argv);

#endif
