/* What a rejected assign is to its client.
 *
 * Clients of SeaweedFS decide by the gRPC status and by words in the text whether to come again and whether to drop their
 * connection; ours by the HTTP status and X-Dfs-Reason.  Runs on the master's loop. */
#ifndef DFS_MASTER_ASSIGN_ASSIGN_ERROR_H
#define DFS_MASTER_ASSIGN_ASSIGN_ERROR_H

#include "master/assign/assign.h"
#include "net/grpc/grpc.h"

struct assign_error {
    /* GRPC_RESOURCE_EXHAUSTED: come again.  GRPC_UNAVAILABLE: this master is going or coming; the connection is dropped.  All
     * else: the same request has no prospect. */
    enum grpc_status grpc;
    const char *word; /* for X-Dfs-Reason */
};

/* For an assign that ended with rc, not 0.  Completes a->http_status and a->reason: where a retry helps, that is 503 and "try
 * again". */
struct assign_error assign_error_of(struct assign *a, int rc);

/* The answer to a growth that was asked for and ended with DFS_ESTALE.  Passing it on would make its volumes twice. */
#define GROWTH_IN_DOUBT "the leader changed while volumes were being created: /vol/status shows which ones exist"

#endif
