/* Generates and checks UUIDs, and derives the id of a recovered cluster. */
#include "net/cluster/uuid.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

#define VERSION_AT 14u
#define TIME_AT 24u
#define PLACEHOLDER_PREFIX "00000000-"

void uuid_new(char out[UUID_BYTES + 1])
{
    uint8_t b[16];
    rand_bytes(b, sizeof b);
    b[6] = (uint8_t)((b[6] & 0x0f) | 0x40);
    b[8] = (uint8_t)((b[8] & 0x3f) | 0x80);
    (void)snprintf(out, UUID_BYTES + 1, "%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x", b[0], b[1], b[2],
                   b[3], b[4], b[5], b[6], b[7], b[8], b[9], b[10], b[11], b[12], b[13], b[14], b[15]);
}

void uuid_new_placeholder(char out[UUID_BYTES + 1])
{
    uuid_new(out);
    memcpy(out, PLACEHOLDER_PREFIX, sizeof PLACEHOLDER_PREFIX - 1);
}

bool uuid_is_placeholder(const char *uuid)
{
    return strncmp(uuid, PLACEHOLDER_PREFIX, sizeof PLACEHOLDER_PREFIX - 1) == 0;
}

bool uuid_is_text(struct bytes text)
{
    for (size_t i = 0; i < text.n; i++)
        if (text.p[i] != '-' && ascii_hex(text.p[i]) < 0)
            return false;
    return text.n == UUID_BYTES;
}

/* 0 for a first id. */
static uint64_t recovered_ms(const char *id)
{
    return id[VERSION_AT] == '8' ? strtoull(id + TIME_AT, NULL, 16) : 0;
}

void uuid_make_successor(char id[UUID_BYTES + 1])
{
    uint64_t now_ms = clock_wall_ns() / 1000000, least_ms = recovered_ms(id) + 1;

    id[VERSION_AT] = '8';
    (void)snprintf(id + TIME_AT, UUID_BYTES + 1 - TIME_AT, "%012llx", (now_ms > least_ms ? now_ms : least_ms) & 0xffffffffffffull);
}

bool uuid_succeeds(const char *id, const char *old)
{
    if (!uuid_is_text(bytes_str(id)) || !uuid_is_text(bytes_str(old)))
        return false;
    for (size_t i = 0; i < TIME_AT; i++)
        if (i != VERSION_AT && id[i] != old[i])
            return false;
    return recovered_ms(id) > recovered_ms(old);
}

bool uuid_continues(const char *id, const char *old)
{
    return strcmp(id, old) == 0 || uuid_succeeds(id, old);
}

bool uuid_is_same_cluster(const char *a, const char *b)
{
    return uuid_continues(a, b) || uuid_continues(b, a);
}
