/* Packed messages on their way between a loop and a thread that blocks.  The owner of a queue locks it. */
#ifndef DFS_NET_GRPC_GRPC_PARCEL_H
#define DFS_NET_GRPC_GRPC_PARCEL_H

#include <protobuf-c/protobuf-c.h>

#include "needle/bytes.h"

struct grpc_parcel {
    struct grpc_parcel *next;
    size_t n;
    uint8_t p[];
};

/* First in, first out.  Zeroed memory is an empty one. */
struct grpc_parcels {
    struct grpc_parcel *first, *last;
    size_t bytes; /* of memory, so that empty messages count too */
};

/* For free(); NULL when memory is out. */
struct grpc_parcel *grpc_parcel_pack(const ProtobufCMessage *message);
struct grpc_parcel *grpc_parcel_copy(struct bytes packed);

/* The queue takes the parcel, and gives it to the caller; NULL when it is empty. */
void grpc_parcels_push(struct grpc_parcels *q, struct grpc_parcel *p);
struct grpc_parcel *grpc_parcels_pop(struct grpc_parcels *q);
/* Frees all that it holds. */
void grpc_parcels_clear(struct grpc_parcels *q);

#endif
