/* Maintenance mode, which outlasts a restart: it is kept as SeaweedFS keeps it, in state.pb of the first data folder. */
#ifndef DFS_VOLUME_GRPC_MAINTENANCE_H
#define DFS_VOLUME_GRPC_MAINTENANCE_H

#include "net/pb/volume.pb-c.h"

struct volume_server;

/* At the start.  A file that cannot be read is logged, and means no maintenance. */
void maintenance_load(struct volume_server *s);
/* Any thread. */
VolumeServerPb__VolumeServerState maintenance_state(struct volume_server *s);
/* DFS_ESTALE: `wanted` names a version, and not the present one.  Blocks. */
int maintenance_set(struct volume_server *s, const VolumeServerPb__VolumeServerState *wanted);

#endif
