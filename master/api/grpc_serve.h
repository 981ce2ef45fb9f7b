/* Helpers for the gRPC handlers: unpacking requests, leader-only methods, and calls that respond later.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_API_GRPC_SERVE_H
#define DFS_MASTER_API_GRPC_SERVE_H

#include "master/api/master_api.h"
#include "master/api/relay_grpc.h"
#include "master/base/job.h"
#include "net/grpc/grpc.h"
#include "net/pb/master.pb-c.h"

/* The API of the master that a call came to. */
struct master_api *api_of_call(struct grpc_call *call);
/* on_closed of calls that keep nothing. */
void grpc_ignore_closed(struct grpc_call *call, enum grpc_status status, struct bytes message);
/* The unpacked request, or NULL after the call was finished. */
void *grpc_request(struct grpc_call *call, const ProtobufCMessageDescriptor *type, struct bytes message);
/* Frees it; NULL is allowed. */
void grpc_request_free(void *request);

/* ---- leader-only methods ---- */

struct leader_method {
    struct grpc_call_ops front;
    const struct grpc_call_ops *ops; /* get messages only while this master leads, and the call has no user */
    enum handled_by by;
};
/* For a unary call in the table of methods. */
#define LEADER_OPS(ops, by) \
    &(const struct leader_method){{.on_message = leader_method_message, .on_closed = leader_method_closed}, &(ops), (by)}.front
/* The two steps of `front`. */
void leader_method_message(struct grpc_call *call, struct bytes message);
void leader_method_closed(struct grpc_call *call, enum grpc_status status, struct bytes message);
/* Forwards a message that this master accepted but cannot serve, since it is no longer the leader.  The call has no user. */
void leader_method_forward(struct grpc_call *call, struct bytes message);

/* ---- calls of such methods that wait for a job or for the Raft cluster ---- */

struct pending_call {
    struct grpc_call *call; /* NULL when the client went away: the work goes on */
    struct master_api *api;
    struct job_waiter wait;
    uint64_t token; /* of the lock that it waits for */
    size_t message_bytes;
    char message[];
};

/* Becomes the call's user.  NULL after the call was finished, for lack of memory. */
struct pending_call *pending_new(struct grpc_call *call, struct bytes message);
/* on_closed of such calls. */
void pending_closed(struct grpc_call *call, enum grpc_status status, struct bytes message);
/* These three free p.  The first leaves the response to its caller. */
void pending_free(struct pending_call *p);
/* GRPC_OK responds with an empty message. */
void pending_finish(struct pending_call *p, enum grpc_status status, const char *why);
/* A raft_done_fn for p: finishes according to rc, or with DFS_ESTALE forwards the call to the next leader. */
void pending_done(void *arg, int rc, const char *why);

#endif
