/* The master's requests about volumes that SeaweedFS has erasure-coded.  They run on the leader's loop. */
#ifndef DFS_MASTER_API_LEGACY_SHARDS_API_H
#define DFS_MASTER_API_LEGACY_SHARDS_API_H

#include "master/api/master_req.h"
#include "net/grpc/grpc.h"
#include "net/pb/master.pb-c.h"

/* LookupEcVolume. */
extern const struct grpc_call_ops lookup_ec_volume_ops;
/* A holder as lookups name it.  The result points into n. */
MasterPb__Location legacy_shards_location(const struct data_node *n);
/* /ec/adopt. */
void master_adopt(struct master_req *q);

#endif
