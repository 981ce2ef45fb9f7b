/* gRPC calls that block, for threads that run no loop: unary calls and streams from the server.
 *
 * A caller keeps one channel for each address, on a loop of its own that starts with the first call.  Messages are packed and
 * unpacked on the calling thread.  Calls use the cluster key and the certificate, as on any channel.  Any thread. */
#ifndef DFS_NET_GRPC_GRPC_CALLER_H
#define DFS_NET_GRPC_GRPC_CALLER_H

#include "net/grpc/grpc.h"

#define GRPC_WHY_MAX 256u

struct cluster_key;
struct grpc_caller;
struct grpc_stream;

/* One call.  It and what it points to are borrowed until the call has ended. */
struct grpc_sync_call {
    const struct addr *to; /* its gRPC port is used; a name is looked up */
    const char *path;
    const ProtobufCMessage *request;
    const ProtobufCMessageDescriptor *response_type;
    uint32_t deadline_ms; /* of the whole call; 0 = none */
    uint32_t silence_ms;  /* the longest wait for the next bytes of a message; 0 = a minute */
    size_t message_max;   /* 0 = GRPC_RESPONSE_MAX_DEFAULT */

    /* After a failure. */
    enum grpc_status status;
    char why[GRPC_WHY_MAX];
};

/* tls: selects the client certificate.  DFS_ENOMEM. */
int grpc_caller_new(enum tls_use tls, struct grpc_caller **out);
/* Each call sends the current value of the key, which is borrowed until grpc_caller_free().  Set it before the first call. */
void grpc_caller_set_issued_key(struct grpc_caller *c, struct cluster_key *key);
/* Every call that waits, and every later one, fails with DFS_ECANCELLED.  NULL is allowed. */
void grpc_caller_stop(struct grpc_caller *c);
/* Call when no thread uses it any more.  NULL is allowed. */
void grpc_caller_free(struct grpc_caller *c);

/* A unary call.  Free *response with protobuf_c_message_free_unpacked(m, NULL); response may be NULL.  Errors: what
 * grpc_err_from_status() makes of the status, DFS_ETIMEOUT, DFS_EPROTO, DFS_ECANCELLED, DFS_EUNAVAILABLE (unknown name). */
int grpc_caller_call(struct grpc_caller *c, struct grpc_sync_call *sc, ProtobufCMessage **response);

/* Starts a server-streaming call.  Flow control stalls the server while the reader is slow.  Errors as above. */
int grpc_stream_open(struct grpc_caller *c, struct grpc_sync_call *sc, struct grpc_stream **out);
/* Waits for the next message, which is valid until the next call on this stream.  0 with NULL: the stream ended successfully. */
int grpc_stream_next(struct grpc_stream *st, const ProtobufCMessage **message);
/* When the stream was opened or last received bytes, by clock_mono_ms(). */
uint64_t grpc_stream_heard_ms(const struct grpc_stream *st);
/* Cancels the call if it has not ended.  NULL is allowed. */
void grpc_stream_close(struct grpc_stream *st);

/* Opens, reads and closes a stream.  take() gets each message; a nonzero result from it ends the call and is returned. */
int grpc_caller_each(struct grpc_caller *c, struct grpc_sync_call *sc, int (*take)(void *arg, const ProtobufCMessage *message),
                     void *arg);

#endif
