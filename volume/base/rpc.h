/* How a file serves gRPC calls of the volume server: it has a table of methods, which volume_server.c lists.
 *
 * A method is one function.  It sends its answer with rpc_send(), once or as a stream, and returns 0 or an error, which ends the
 * call.  The connections are on a loop of their own, so that copies of volumes do not hold up heartbeats.  When a caller goes
 * away, its method runs on until it looks. */
#ifndef DFS_VOLUME_BASE_RPC_H
#define DFS_VOLUME_BASE_RPC_H

#include "net/grpc/grpc.h"

#define RPC_ERROR_MAX 512u
/* Calls with a thread of their own at one time, and calls that wait for one; one more is refused with RESOURCE_EXHAUSTED. */
#define RPC_THREADS_MAX 64u
#define RPC_WAITING_MAX 1024u
/* From a method of the control loop: it has handed the call on, to a pool of its choice for example, and rpc_end() follows. */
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
    void *arg;                 /* of the method's service */
    const void *request;       /* of the method's type */
    enum grpc_status status;   /* of a failure; GRPC_OK = what grpc_status_from_err() says */
    char error[RPC_ERROR_MAX]; /* of a failure; "" = the text of its code */
};

enum rpc_effect {
    RPC_LOOKS,
    RPC_CHANGES, /* a deposed master is refused: volume/base/fence.h */
    RPC_WRITES,  /* the same, and everybody is refused in maintenance mode */
};

enum rpc_executor {
    RPC_ON_STORE,    /* store_pool(): may wait for a disk */
    RPC_ON_THREAD,   /* a thread for this call: may also wait for its caller, for other servers and for loops */
    RPC_ON_RECEIVER, /* the same, and the request is the first of a stream: rpc_receive() */
    RPC_ON_CONTROL,  /* the control loop: may not wait */
};

/* A table ends with a row of zeros. */
struct rpc_method {
    const char *path; /* "/package.Service/Method" */
    enum permission permission; /* PERM_ADMIN_ALLOWLISTED applies instead, unless the effect is RPC_LOOKS */
    enum rpc_effect effect;
    enum rpc_executor place;
    const ProtobufCMessageDescriptor *request;
    int (*run)(struct rpc *c);
    size_t message_max; /* of the request; 0 = GRPC_MESSAGE_MAX_DEFAULT */
};

/* Sends one message, which is copied; NULL is a message without fields.  Off a loop it waits while 2 MB are unsent.
 * DFS_ECANCELLED: the caller is gone or the server stops; DFS_ETIMEOUT: the caller reads nothing; DFS_ENOMEM.  Any thread. */
int rpc_send(struct rpc *c, const ProtobufCMessage *message);
/* Waits for the next message of the caller's stream, which is valid until the next call.  *message is NULL at its end, and with an
 * error: those of rpc_send(), DFS_EPROTO. */
int rpc_receive(struct rpc *c, const void **message);
/* Sets the text of a failure; returns rc. */
int rpc_fail(struct rpc *c, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Whether the caller is gone or the server stops.  A stop waits for methods, so long ones ask often.  Any thread. */
bool rpc_gone(struct rpc *c);
/* Waits so long; DFS_ECANCELLED as soon as rpc_gone().  Not on a loop. */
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

/* Listens at once.  `services` ends with a row of zeros; it and `deps` are copied.  DFS_EBUSY and so on; logs nothing. */
int rpc_server_new(const struct rpc_deps *deps, const struct rpc_service *services, struct rpc_server **out);
/* Begins to take calls, once the control loop runs.  DFS_ENOTHREAD. */
int rpc_server_start(struct rpc_server *g);
/* Takes no new connections.  Control loop. */
void rpc_server_drain(struct rpc_server *g);
/* Cancels all calls and waits for those with a thread.  While the control loop and the store still run.  NULL is allowed. */
void rpc_server_stop(struct rpc_server *g);
/* After the store has stopped and the control loop has run its last messages.  NULL is allowed. */
void rpc_server_free(struct rpc_server *g);

#endif
