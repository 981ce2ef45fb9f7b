/* Maps a failed assign to the status and text that its client gets.
 *
 * SeaweedFS's clients decide by the gRPC status and by words in the text whether to retry and whether to drop their connection.
 * Ours decide by the HTTP status and X-Dfs-Reason.  Runs on the master's loop. */
#ifndef DFS_MASTER_ASSIGN_ASSIGN_ERROR_H
#define DFS_MASTER_ASSIGN_ASSIGN_ERROR_H

#include "master/assign/assign.h"
#include "net/grpc/grpc.h"

struct assign_error {
    /* GRPC_RESOURCE_EXHAUSTED: retry.  GRPC_UNAVAILABLE: this master is stopping or starting; the connection is dropped.
     * Anything else: a retry will not help. */
    enum grpc_status grpc;
    const char *word; /* for X-Dfs-Reason */
};

/* For an assign that ended with rc, not 0.  Completes a->http_status and a->reason: where a retry helps, that is 503 and "try
 * again". */
struct assign_error assign_error_of(struct assign *a, int rc);

/* The response to a requested growth that ended with DFS_ESTALE.  Forwarding it would create its volumes twice. */
#define GROWTH_IN_DOUBT "the leader changed while volumes were being created: /vol/status shows which ones exist"

#endif
