/* The parts of the master that serve gRPC calls.  They share one server, whose argument this is.  Each uses only its own field. */
#ifndef DFS_MASTER_BASE_GRPC_RECEIVERS_H
#define DFS_MASTER_BASE_GRPC_RECEIVERS_H

#include "net/grpc/grpc.h"

struct grpc_receivers {
    struct controller *controller;
    struct heartbeats *heartbeats;
    struct master_api *api;
    const struct machines *machines; /* for the admission of servers */
};

/* Those of the master that the call came to. */
static inline const struct grpc_receivers *grpc_receivers_of(struct grpc_call *call)
{
    return grpc_call_server_arg(call);
}

#endif
