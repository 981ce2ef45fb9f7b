/* gRPC calls as relay tasks (relay.h): each message goes to the leader in a call of its own, and answer and status come back as
 * they are.  Runs on the master's loop. */
#ifndef DFS_MASTER_API_RELAY_GRPC_H
#define DFS_MASTER_API_RELAY_GRPC_H

#include "master/relay.h"
#include "net/grpc/grpc.h"

struct relay_message {
    struct grpc_call *call; /* has no user; its ops hear nothing of it until the message is answered */
    struct bytes message;   /* copied */
    enum handled_by by;
    bool goes_on; /* a stream: the answer does not end the call */
    /* Called instead of an answer when this master has become the leader, or is to answer a lookup itself after all. */
    void (*handle_locally)(struct grpc_call *call, struct bytes message);
};

/* Sees to the answer, perhaps before it returns. */
void relay_grpc(struct relay *r, const struct relay_message *m);

/* ---- for relay tasks of other kinds ---- */

/* Field 1070 = true, in front of a request of any type: it was forwarded. */
#define RELAY_MARK "\xf0\x42\x01"
#define RELAY_MARK_BYTES (sizeof RELAY_MARK - 1)

struct relay_call {
    struct grpc_channel *channel; /* NULL: the one to the leader that relay tasks share */
    const char *path;
    struct bytes marked; /* its only message; copied */
    uint32_t deadline_ms;
    const struct grpc_call_ops *ops;
    void *user;
};
/* Starts the call; errors as grpc_call_start().  After one, on_closed may still come, without a user. */
int relay_grpc_call(struct relay *r, const struct relay_call *c, struct grpc_call **out);

#endif
