/* The commands below `dfs nbd`, such as `create` and `rm`.  Used by cli only. */
#ifndef DFS_CLI_NBD_DISK_COMMANDS_H
#define DFS_CLI_NBD_DISK_COMMANDS_H

#include "conf/option.h"
#include "conf/tool_options.h"

/* Runs one of these commands with the words that follow its options.  Blocks, and returns the exit status: 1 after an error, and 2
 * for an invalid command line. */
int disk_command(enum command_id cmd, const struct tool_options *o, int argc, char **argv);

#endif
