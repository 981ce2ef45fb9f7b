/* `dfs config check`: reads options and keys as a daemon would, and starts nothing.  Main thread. */
#ifndef DFS_CLI_CONFIG_CHECK_H
#define DFS_CLI_CONFIG_CHECK_H

#include "conf/config.h"

/* c: after config_init().  argv: a daemon's options, with its name in front or behind; "server" without.  Prints every mistake to
 * standard error, or else every value to standard output.  Returns what option_parse() does. */
int config_check(struct config *c, int argc, char **argv);

#endif
