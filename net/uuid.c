#include "net/uuid.h"

#include <stdio.h>

#include "net/ascii.h"
#include "net/sys/rand.h"

void uuid_new(char out[UUID_BYTES + 1])
{
    uint8_t b[16];
    rand_bytes(b, sizeof b);
    b[6] = (uint8_t)((b[6] & 0x0f) | 0x40);
    b[8] = (uint8_t)((b[8] & 0x3f) | 0x80);
    (void)snprintf(out, UUID_BYTES + 1, "%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x", b[0], b[1], b[2],
                   b[3], b[4], b[5], b[6], b[7], b[8], b[9], b[10], b[11], b[12], b[13], b[14], b[15]);
}

bool uuid_is_text(struct bytes text)
{
    for (size_t i = 0; i < text.n; i++)
        if (text.p[i] != '-' && ascii_hex(text.p[i]) < 0)
            return false;
    return text.n == UUID_BYTES;
}
