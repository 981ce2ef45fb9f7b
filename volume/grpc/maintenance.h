/* Maintenance mode, which outlasts a restart: it is kept as SeaweedFS keeps it, in state.pb of the first data folder. */
#ifndef DFS_VOLUME_GRPC_MAINTENANCE_H
#define DFS_VOLUME_GRPC_MAINTENANCE_H

#include "net/pb/volume.pb-c.h"

struct store;
struct volume_node;

/* At the start.  A file that cannot be read is logged, and means no maintenance. */
void maintenance_load(struct volume_node *node, struct store *store);
/* Any thread. */
VolumeServerPb__VolumeServerState maintenance_state(const struct volume_node *node);
/* DFS_ESTALE: `wanted` names a version, and not the present one.  Blocks. */
int maintenance_set(struct volume_node *node, struct store *store, const VolumeServerPb__VolumeServerState *wanted);

#endif
