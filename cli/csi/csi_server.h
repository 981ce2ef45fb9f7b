/* Serves the unary methods of a CSI driver at a Unix socket, whose permissions decide who may call.  Each call has a thread to
 * itself, where it may block.  The caller gets its response by its deadline, but the thread goes on until it chooses to end. */
#ifndef DFS_CLI_CSI_CSI_SERVER_H
#define DFS_CLI_CSI_CSI_SERVER_H

#include "conf/tool_options.h"
#include "gateway/service/arena.h"
#include "net/grpc/grpc.h"
#include "net/pb/csi.pb-c.h"

#define CSI_ERROR_MAX 1024u

/* A message that lives as long as the enclosing block: CSI_MESSAGE(NodeInfo, node_info, .node_id = name). */
#define CSI_MESSAGE(Type, type, ...) (&(Csi__##Type){.base = PROTOBUF_C_MESSAGE_INIT(&csi__##type##__descriptor), __VA_ARGS__})

struct csi_call {
    const struct tool_options *options;
    const void *request; /* of the method's type */
    struct arena arena;  /* released after the call */
    struct bytes response;
    char error[CSI_ERROR_MAX];
};

struct csi_method {
    const char *path; /* NULL ends a table */
    const ProtobufCMessageDescriptor *request_type;
    /* Returns GRPC_OK for an empty response, or else the result of csi_reply() or csi_fail(). */
    enum grpc_status (*run)(struct csi_call *call);
};

struct csi_server;

/* tables: ends with NULL.  The methods and the options are borrowed.  Returns 0 or DFS_E*; errno has the cause.  Main thread. */
int csi_server_new(struct loop *loop, const char *socket_path, const struct csi_method *const *tables, const struct tool_options *o,
                   struct csi_server **out);
/* After the loop has ended.  Cancels the calls that are running, and waits for them. */
void csi_server_free(struct csi_server *s);

/* The rest is for the thread of a call. */

/* The value of a key in a map of the request, or "". */
const char *csi_map_get(Csi__Pair *const *map, size_t count, const char *key);
/* Encodes the response, which is any message of csi.proto. */
enum grpc_status csi_reply(struct csi_call *call, const void *message);
/* Sets the error line, and returns `status`. */
enum grpc_status csi_fail(struct csi_call *call, enum grpc_status status, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* Excludes other calls with the same `activity` and `subject` until this one ends, or fails with GRPC_ABORTED.
 * A call may take two locks. */
enum grpc_status csi_lock(struct csi_call *call, const char *activity, const char *subject);
/* Cancels the call that has that lock, and waits briefly for its end.  With `spares_awaited`, only if it is abandoned. */
void csi_cancel(struct csi_call *call, const char *activity, const char *subject, bool spares_awaited);
/* Whether another call, or the end of the driver, has cancelled it. */
bool csi_is_cancelled(const struct csi_call *call);
/* Whether it is cancelled, its deadline has passed, or its caller is gone. */
bool csi_is_abandoned(const struct csi_call *call);

#endif
