#include "net/uuid.h"

#include <stdio.h>

#include "net/ascii.h"
#include "net/sys/rand.h"

#define COUNT_AT (UUID_BYTES - 8)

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

static uint16_t count_of(const char *id)
{
    unsigned count = 0;

    for (size_t i = COUNT_AT; i < COUNT_AT + 4; i++)
        count = count << 4 | ((unsigned)ascii_hex(id[i]) & 15);
    return (uint16_t)count;
}

void uuid_make_successor(char id[UUID_BYTES + 1])
{
    (void)snprintf(id + COUNT_AT, UUID_BYTES + 1 - COUNT_AT, "%04x%04x", (uint16_t)(count_of(id) + 1), (uint16_t)rand_u32());
}

bool uuid_succeeds(const char *id, const char *old)
{
    /* The count of a first id is random, so it may wrap. */
    return uuid_is_text(bytes_str(id)) && uuid_is_text(bytes_str(old)) && memcmp(id, old, COUNT_AT) == 0 &&
           (int16_t)(count_of(id) - count_of(old)) > 0;
}
