/* Packed messages on their way between a loop and a thread that blocks.  The owner of a queue locks it. */
#ifndef DFS_NET_GRPC_GRPC_PACKED_H
#define DFS_NET_GRPC_GRPC_PACKED_H

#include <protobuf-c/protobuf-c.h>

#include "needle/bytes.h"

struct grpc_packed {
    struct grpc_packed *next;
    size_t n;
    uint8_t p[];
};

/* First in, first out.  Zeroed memory is an empty one. */
struct grpc_packed_queue {
    struct grpc_packed *first, *last;
    size_t bytes; /* of memory, so that empty messages count too */
};

/* For free(); NULL when memory is out. */
struct grpc_packed *grpc_packed_new(const ProtobufCMessage *message);
struct grpc_packed *grpc_packed_copy(struct bytes packed);

/* The queue takes the parcel, and gives it to the caller; NULL when it is empty. */
void grpc_packed_push(struct grpc_packed_queue *q, struct grpc_packed *p);
struct grpc_packed *grpc_packed_pop(struct grpc_packed_queue *q);
/* Frees all that it holds. */
void grpc_packed_clear(struct grpc_packed_queue *q);

#endif
