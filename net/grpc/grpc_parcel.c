/* A list of blocks. */
#include "net/grpc/grpc_parcel.h"

#include <stdlib.h>
#include <string.h>

static struct grpc_parcel *parcel_new(size_t n)
{
    struct grpc_parcel *p = malloc(sizeof *p + n);
    if (p != NULL)
        *p = (struct grpc_parcel){.n = n};
    return p;
}

struct grpc_parcel *grpc_parcel_pack(const ProtobufCMessage *message)
{
    struct grpc_parcel *p = parcel_new(protobuf_c_message_get_packed_size(message));
    if (p != NULL)
        protobuf_c_message_pack(message, p->p);
    return p;
}

struct grpc_parcel *grpc_parcel_copy(struct bytes packed)
{
    struct grpc_parcel *p = parcel_new(packed.n);
    if (p != NULL && packed.n > 0)
        memcpy(p->p, packed.p, packed.n);
    return p;
}

void grpc_parcels_push(struct grpc_parcels *q, struct grpc_parcel *p)
{
    p->next = NULL;
    *(q->first == NULL ? &q->first : &q->last->next) = p;
    q->last = p;
    q->bytes += sizeof *p + p->n;
}

struct grpc_parcel *grpc_parcels_pop(struct grpc_parcels *q)
{
    struct grpc_parcel *p = q->first;
    if (p != NULL) {
        q->first = p->next;
        q->bytes -= sizeof *p + p->n;
    }
    return p;
}

void grpc_parcels_clear(struct grpc_parcels *q)
{
    while (q->first != NULL)
        free(grpc_parcels_pop(q));
}
