/* `dfs nbd detach`: stops the relay of a disk on this host, or removes what a killed one has left. */
#ifndef DFS_CLI_NBD_ATTACH_DETACH_COMMAND_H
#define DFS_CLI_NBD_ATTACH_DETACH_COMMAND_H

#include "conf/tool_options.h"

/* Returns the exit status.  Main thread. */
int detach_command_run(const struct tool_options *o, int argc, char **argv);

#endif
