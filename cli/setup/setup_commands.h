/* `dfs init` and `dfs join`, which make a machine with the installed package a node.  They block, and return the exit status. */
#ifndef DFS_CLI_SETUP_SETUP_COMMANDS_H
#define DFS_CLI_SETUP_SETUP_COMMANDS_H

#include "conf/config.h"

/* Founds a cluster, and prints a token for two more nodes. */
int setup_init(struct config *c);
/* argv: a token, or "-" for standard input. */
int setup_join(struct config *c, int argc, char **argv);

#endif
