/* `dfs nbd key`, which creates, lists and removes the keys of disks.  It blocks. */
#ifndef DFS_CLI_NBD_KEY_COMMANDS_H
#define DFS_CLI_NBD_KEY_COMMANDS_H

#include "conf/tool_options.h"

/* Runs the command with the words that follow its options, and returns the exit status. */
int tool_nbd_key(const struct tool_options *o, int argc, char **argv);

#endif
