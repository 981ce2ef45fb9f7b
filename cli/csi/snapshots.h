/* The controller's methods for snapshots.  A snapshot is a pin of one subvolume, and its id is NAME@SNAP+ID.  Those of block
 * volumes are in block/. */
#ifndef DFS_CLI_CSI_SNAPSHOTS_H
#define DFS_CLI_CSI_SNAPSHOTS_H

#include "cli/csi/csi_server.h"

extern const struct csi_method csi_snapshot_methods[];

#endif
