/* Forwards gRPC calls (relay.h).  Each message goes to the leader in a call of its own, and the response and status come back
 * unchanged.  Runs on the master's loop. */
#ifndef DFS_MASTER_API_RELAY_GRPC_H
#define DFS_MASTER_API_RELAY_GRPC_H

#include "master/base/relay.h"
#include "net/grpc/grpc.h"

struct relay_message {
    struct grpc_call *call; /* has no user; its ops are not called until the response is sent */
    struct bytes message;   /* copied */
    enum handled_by by;
    bool goes_on; /* a stream: the response does not end the call */
    /* Called instead of a response when this master has become the leader, or is to serve a lookup itself after all. */
    void (*handle_locally)(struct grpc_call *call, struct bytes message);
};

/* Forwards the message and sends the response, possibly before it returns. */
void relay_grpc(struct relay *r, const struct relay_message *m);

/* ---- for relay tasks of other kinds ---- */

/* Field 1070 = true, in front of a request of any type: it was forwarded. */
#define RELAY_MARK "\xf0\x42\x01"
#define RELAY_MARK_BYTES (sizeof RELAY_MARK - 1)
/* The same with the value 2: its client was keyless (net/auth/gate.h). */
#define RELAY_KEYLESS_MARK "\xf0\x42\x02"

/* Whether the message begins with one of those marks. */
bool relay_is_marked(struct bytes message);
/* Whether the message of that call is keyless, or was forwarded for a keyless client. */
bool relay_is_keyless(struct grpc_call *call, struct bytes message);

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
