/* Runs a command whose options have been read.  Main thread. */
#ifndef DFS_CLI_COMMANDS_H
#define DFS_CLI_COMMANDS_H

#include "conf/config.h"

/* argv: the words that follow the options.  Blocks until the command has ended, and returns its exit status. */
int command_run(struct config *c, enum command_id cmd, int argc, char **argv);

#endif
