/* The service Controller.  A volume is a subvolume, its size is the quota, and its id is NAME/DIR.  A read-only claim with a
 * source is only a pin, and its id is NAME@claim=CLAIM+ID.  The controller stores nothing itself.  Block volumes
 * are in block/. */
#ifndef DFS_CLI_CSI_CONTROLLER_H
#define DFS_CLI_CSI_CONTROLLER_H

#include "cli/csi/csi_server.h"

extern const struct csi_method csi_controller_methods[];

#endif
