/* `dfs config check`: reads options and keys as a daemon would, and starts nothing.  Main thread. */
#ifndef DFS_CLI_CONFIG_CHECK_H
#define DFS_CLI_CONFIG_CHECK_H

#include "conf/config.h"

/* Call after config_init().  argv: a daemon's options, preceded or followed by its name (default "server").  Prints every error
 * to standard error, or else every value to standard output, with -json as JSON.
 * Returns the same as option_parse(). */
int config_check(struct config *c, int argc, char **argv);

#endif
