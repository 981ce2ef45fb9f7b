/* Allocates serialized messages, and queues them in a linked list. */
#include "net/grpc/grpc_packed.h"

#include <stdlib.h>
#include <string.h>

static struct grpc_packed *allocate(size_t n)
{
    struct grpc_packed *p = malloc(sizeof *p + n);
    if (p != NULL)
        *p = (struct grpc_packed){.n = n};
    return p;
}

struct grpc_packed *grpc_packed_new(const ProtobufCMessage *message)
{
    struct grpc_packed *p = allocate(protobuf_c_message_get_packed_size(message));
    if (p != NULL)
        protobuf_c_message_pack(message, p->p);
    return p;
}

struct grpc_packed *grpc_packed_copy(struct bytes packed)
{
    struct grpc_packed *p = allocate(packed.n);
    if (p != NULL && packed.n > 0)
        memcpy(p->p, packed.p, packed.n);
    return p;
}

void grpc_packed_push(struct grpc_packed_queue *q, struct grpc_packed *p)
{
    p->next = NULL;
    *(q->first == NULL ? &q->first : &q->last->next) = p;
    q->last = p;
    q->bytes += sizeof *p + p->n;
}

struct grpc_packed *grpc_packed_pop(struct grpc_packed_queue *q)
{
    struct grpc_packed *p = q->first;
    if (p != NULL) {
        q->first = p->next;
        q->bytes -= sizeof *p + p->n;
    }
    return p;
}

void grpc_packed_clear(struct grpc_packed_queue *q)
{
    while (q->first != NULL)
        free(grpc_packed_pop(q));
}
