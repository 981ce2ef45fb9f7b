/* gRPC calls as errands (relay.h): each message goes to the leader in a call of its own, and answer and status come back as they
 * are.  Belongs to the master's loop. */
#ifndef DFS_MASTER_API_RELAY_GRPC_H
#define DFS_MASTER_API_RELAY_GRPC_H

#include "master/relay.h"
#include "net/grpc/grpc.h"

struct relay_message {
    struct grpc_call *call; /* has no user; its ops hear nothing of it until the message is answered */
    struct bytes message;   /* copied */
    enum answered_by by;
    bool goes_on; /* a stream: the answer does not end the call */
    /* Called instead of an answer when this master has become the leader, or is to answer a lookup itself after all. */
    void (*answer_here)(struct grpc_call *call, struct bytes message);
};

/* Sees to the answer, perhaps before it returns. */
void relay_grpc(struct relay *r, const struct relay_message *m);

#endif
