/* `dfs csi controller` and `dfs csi node`, the two roles of the driver that gives Kubernetes its volumes. */
#ifndef DFS_CLI_CSI_CSI_COMMAND_H
#define DFS_CLI_CSI_CSI_COMMAND_H

#include "conf/config.h"

/* Both serve until SIGTERM or SIGINT, and return the exit status.  Main thread. */
int csi_controller_run(struct config *config, int argc, char **argv);
int csi_node_run(struct config *config, int argc, char **argv);

#endif
