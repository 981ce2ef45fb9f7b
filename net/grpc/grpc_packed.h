/* Serialized messages that pass between a loop and a blocking thread.  The owner of a queue does the locking. */
#ifndef DFS_NET_GRPC_GRPC_PACKED_H
#define DFS_NET_GRPC_GRPC_PACKED_H

#include <protobuf-c/protobuf-c.h>

#include "needle/bytes.h"

struct grpc_packed {
    struct grpc_packed *next;
    size_t n;
    uint8_t p[];
};

/* A FIFO queue.  A zeroed one is empty. */
struct grpc_packed_queue {
    struct grpc_packed *first, *last;
    size_t bytes; /* of memory, so that empty messages count too */
};

/* The caller calls free() on the result.  NULL if out of memory. */
struct grpc_packed *grpc_packed_new(const ProtobufCMessage *message);
struct grpc_packed *grpc_packed_copy(struct bytes packed);

/* Push takes ownership of the message.  Pop passes it to the caller, or returns NULL if the queue is empty. */
void grpc_packed_push(struct grpc_packed_queue *q, struct grpc_packed *p);
struct grpc_packed *grpc_packed_pop(struct grpc_packed_queue *q);
/* Frees all that it holds. */
void grpc_packed_clear(struct grpc_packed_queue *q);

#endif
