/* Maintenance mode. It survives a restart, because it is stored as in SeaweedFS: in state.pb of the data directories. */
#ifndef DFS_VOLUME_GRPC_MAINTENANCE_H
#define DFS_VOLUME_GRPC_MAINTENANCE_H

#include "net/pb/volume.pb-c.h"

struct store;
struct volume_node;

/* Call it at startup. If the file cannot be read, that is logged and maintenance mode is off. */
void maintenance_load(struct volume_node *node, struct store *store);
/* Any thread. */
VolumeServerPb__VolumeServerState maintenance_state(const struct volume_node *node);
/* Sets and stores the mode. DFS_ESTALE: `wanted` names a version other than the current one. Blocks. */
int maintenance_set(struct volume_node *node, struct store *store, const VolumeServerPb__VolumeServerState *wanted);

#endif
