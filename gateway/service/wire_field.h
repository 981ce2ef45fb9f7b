/* Reads protobuf's wire format in place, where decoding a whole message with protobuf-c would cost too much.  Pure; any thread. */
#ifndef DFS_GATEWAY_SERVICE_WIRE_FIELD_H
#define DFS_GATEWAY_SERVICE_WIRE_FIELD_H

#include "needle/bytes.h"

enum { WIRE_VARINT = 0, WIRE_64_BITS = 1, WIRE_LENGTH = 2, WIRE_32_BITS = 5 };

struct wire_field {
    uint64_t number;
    uint64_t value;       /* of a varint */
    struct bytes content; /* of any other type */
};

static inline bool wire_take_varint(struct bytes *in, uint64_t *out)
{
    *out = 0;
    for (unsigned shift = 0; shift < 64 && in->n != 0; shift += 7) {
        uint8_t byte = (uint8_t)*in->p++;

        in->n--;
        *out |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return true;
    }
    return false;
}

/* Takes one field off the front.  False if it is malformed. */
__attribute__((always_inline)) static inline bool wire_take(struct bytes *in, struct wire_field *f)
{
    uint64_t tag, length;

    if (!wire_take_varint(in, &tag) || tag >> 3 == 0)
        return false;
    *f = (struct wire_field){.number = tag >> 3};
    switch (tag & 7) {
    case WIRE_VARINT:
        return wire_take_varint(in, &f->value);
    case WIRE_64_BITS:
        length = 8;
        break;
    case WIRE_32_BITS:
        length = 4;
        break;
    case WIRE_LENGTH:
        if (!wire_take_varint(in, &length))
            return false;
        break;
    default:
        return false;
    }
    if (length > in->n)
        return false;
    f->content = bytes_of(in->p, length);
    *in = bytes_of(in->p + length, in->n - length);
    return true;
}

#endif
