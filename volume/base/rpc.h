/* The gRPC server of the volume server. Each file that serves calls has a table of methods, which volume_server.c lists.
 *
 * A method is one function. It responds with rpc_send(), once or as a stream, and returns 0 or an error, which ends the call.
 * The connections have their own loop, so that copying a volume cannot delay heartbeats. If a caller disconnects, its method
 * keeps running until it checks for that. */
#ifndef DFS_VOLUME_BASE_RPC_H
#define DFS_VOLUME_BASE_RPC_H

#include "net/grpc/grpc.h"

#define RPC_ERROR_MAX 512u
/* Limits on calls that run on their own thread, and on calls that wait for one. Further calls get RESOURCE_EXHAUSTED. */
#define RPC_THREADS_MAX 64u
#define RPC_WAITING_MAX 1024u
/* Returned by a method on the control loop that continues elsewhere, for example on a pool, and calls rpc_end() later. */
#define RPC_LATER 1

struct cluster_key;
struct fence;
struct gate;
struct metric_counter;
struct rpc_server;
struct store;
struct volume_node;

/* One call, from its request to its end. */
struct rpc {
    void *arg;                 /* the argument of the method's service */
    const void *request;       /* has the method's request type */
    bool is_keyless;           /* net/auth/gate.h, volume/base/keyless.h */
    enum grpc_status status;   /* of a failure; GRPC_OK = use grpc_status_from_err() */
    char error[RPC_ERROR_MAX]; /* of a failure; "" = use the text of the error code */
};

enum rpc_effect {
    RPC_LOOKS,
    RPC_CHANGES, /* rejected if it comes from a deposed master: volume/base/fence.h */
    RPC_WRITES,  /* the same, and always rejected in maintenance mode */
};

enum rpc_executor {
    RPC_ON_STORE,    /* store_pool(): may wait for a disk */
    RPC_ON_THREAD,   /* a thread for this call: may also wait for its caller, for other servers and for loops */
    RPC_ON_RECEIVER, /* the same, and the request is the first of a stream: rpc_receive() */
    RPC_ON_CONTROL,  /* the control loop: may not wait */
};

/* A table ends with a zeroed entry. */
struct rpc_method {
    const char *path; /* "/package.Service/Method" */
    enum permission permission;
    enum rpc_effect effect;
    enum rpc_executor executor;
    const ProtobufCMessageDescriptor *request;
    int (*run)(struct rpc *c);
    size_t message_max; /* of the request; 0 = GRPC_MESSAGE_MAX_DEFAULT */
};

/* Sends a copy of the message; NULL sends an empty one. Except on a loop, it waits while 2 MB are unsent. Any thread.
 * DFS_ECANCELLED: the caller is gone or the server stops. DFS_ETIMEOUT: the caller does not read. DFS_ENOMEM. */
int rpc_send(struct rpc *c, const ProtobufCMessage *message);
/* Waits for the next message of the caller's stream, which is valid until the next call. *message is NULL at the end of the
 * stream and after an error, which is DFS_EPROTO or one of those of rpc_send(). */
int rpc_receive(struct rpc *c, const void **message);
/* Sets the text of a failure; returns rc. */
int rpc_fail(struct rpc *c, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Whether the caller is gone or the server stops. Shutdown waits for methods, so long ones must check often. Any thread. */
bool rpc_gone(struct rpc *c);
/* Sleeps, but returns DFS_ECANCELLED as soon as rpc_gone() is true. Not on a loop. */
int rpc_sleep(struct rpc *c, uint32_t ms);
/* Ends a call whose method returns RPC_LATER, and frees it.  Any thread. */
void rpc_end(struct rpc *c, int rc);

/* A table of methods, and the value that they find in rpc.arg. */
struct rpc_service {
    const struct rpc_method *methods;
    void *arg;
};

/* All of it is borrowed until rpc_server_free(). */
struct rpc_deps {
    const struct volume_node *node;
    struct loop *control;
    struct store *store;
    struct fence *fence;
    struct metric_counter *fenced_calls;
    struct gate *gate;
    struct cluster_key *cluster_key;
};

/* Starts listening. `services` ends with a zeroed entry; it and `deps` are copied. DFS_EBUSY and so on; logs nothing. */
int rpc_server_new(const struct rpc_deps *deps, const struct rpc_service *services, struct rpc_server **out);
/* Starts accepting calls. The control loop must be running. DFS_ENOTHREAD. */
int rpc_server_start(struct rpc_server *g);
/* Stops accepting connections. Control loop. */
void rpc_server_drain(struct rpc_server *g);
/* Cancels all calls, and waits for their threads. Call it while the control loop and the store still run. NULL is allowed. */
void rpc_server_stop(struct rpc_server *g);
/* After the store has stopped and the control loop has run its last messages.  NULL is allowed. */
void rpc_server_free(struct rpc_server *g);

#endif
