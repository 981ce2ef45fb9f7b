/* The daemons as processes: `dfs server`, `dfs master`, `dfs volume`, and the gateways.  Used by cli only. */
#ifndef DFS_CLI_DAEMON_DFS_SERVER_H
#define DFS_CLI_DAEMON_DFS_SERVER_H

#include "conf/config.h"

/* Runs until a signal ends it; blocks.  Returns the exit status. */
int daemons_run(struct config *c, bool with_volume);

#endif
