/* `dfs nbd attach`: the process that relays one disk.  DESIGN.md in this directory describes its parts. */
#ifndef DFS_CLI_NBD_ATTACH_ATTACH_COMMAND_H
#define DFS_CLI_NBD_ATTACH_ATTACH_COMMAND_H

#include "conf/tool_options.h"

/* Returns the exit status.  Main thread, before any other has started, because it forks. */
int attach_command_run(const struct tool_options *o, int argc, char **argv);

#endif
