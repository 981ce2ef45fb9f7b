/* Runs a command whose options have been read.  Main thread. */
#ifndef DFS_CLI_COMMANDS_H
#define DFS_CLI_COMMANDS_H

#include "conf/config.h"

/* argv: the words that follow the options.  Blocks until the command has ended, and returns its exit status. */
int command_run(struct config *c, enum command_id cmd, int argc, char **argv);
/* Whether the command is about paths inside mounts, and so needs neither the masters nor the settings for security.  Blocks. */
bool command_needs_only_mounts(const struct config *c, enum command_id cmd, int argc, char **argv);

/* The command whose keys this one needs.  `dfs get` uses the cluster key only for a snapshot, which it reads as `dfs ls` does. */
enum command_id command_for_security(enum command_id cmd, int argc, char **argv);

#endif
