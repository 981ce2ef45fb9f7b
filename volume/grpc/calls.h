/* The method tables of SeaweedFS's service volume_server_pb, which masters, shells, filers and volume servers call. */
#ifndef DFS_VOLUME_GRPC_CALLS_H
#define DFS_VOLUME_GRPC_CALLS_H

#include "volume/base/node.h"
#include "volume/base/rpc.h"
#include "volume/base/volume_service.h"

/* What the calls act on: the rpc.arg of the tables below.  All of it is borrowed until rpc_server_free(). */
struct call_deps {
    struct volume_node *node;
    struct loop *control;
    struct store *store;
    struct sets *sets;
    struct budget *budget;
    struct stamps *stamps;
    struct grpc_caller *caller;
    struct data_path *data; /* its loops look up volumes, and carry out replicated writes and deletes */
    struct scrub *scrub;
    struct auto_vacuum *auto_vacuum;
    struct heartbeat *heartbeat;
    struct legacy_shards *legacy_shards;
};

static inline const struct call_deps *deps_of(const struct rpc *c)
{
    return c->arg;
}

extern const struct rpc_method copy_calls[], delete_calls[], file_calls[], list_calls[], record_calls[], scrub_calls[],
    server_calls[], tail_calls[], vacuum_calls[], volume_calls[];

#endif
