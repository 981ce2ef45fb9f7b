/* The service Node: it runs one `dfs mount` for each volume of each pod, with the key that kubelet passes along.  So the failure of
 * a mount affects one pod, and a new pod always gets the current version.  The driver itself never calls the cluster.
 * Block volumes are in block/. */
#ifndef DFS_CLI_CSI_NODE_H
#define DFS_CLI_CSI_NODE_H

#include "cli/csi/csi_server.h"

extern const struct csi_method csi_node_methods[];

#endif
