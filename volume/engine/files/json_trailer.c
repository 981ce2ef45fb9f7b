/* Encodes and verifies the last line of a JSON file. */
#include "volume/engine/files/json_trailer.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"

#define CRC_BYTES           4u
#define LINE_BYTES_MAX      (JSON_TRAILER_PAYLOAD_MAX + CRC_BYTES)
/* The search for a flipped bit takes quadratic time.  The files that dfs creates have less than half of this. */
#define CORRECTED_BYTES_MAX 2048u

static uint32_t checksum(struct bytes json, const uint8_t *payload, size_t payload_bytes)
{
    return crc32c(crc32c(0, json.p, json.n), payload, payload_bytes);
}

char *json_trailer_append(struct bytes json, struct bytes payload, size_t *n)
{
    CHECK(json.n > 0 && payload.n <= JSON_TRAILER_PAYLOAD_MAX);
    uint8_t line[LINE_BYTES_MAX] = {0};
    char *file = malloc(json.n + JSON_TRAILER_BYTES(payload.n));
    size_t at = json.n;

    if (file == NULL)
        return NULL;
    if (payload.n > 0)
        memcpy(line, payload.p, payload.n);
    be32_put(line + payload.n, checksum(json, line, payload.n));
    memcpy(file, json.p, json.n);
    file[at++] = '\n';
    for (size_t i = 0; i < 8 * (payload.n + CRC_BYTES); i++)
        file[at++] = (line[i / 8] & 0x80u >> i % 8) != 0 ? '\t' : ' ';
    file[at++] = '\n';
    *n = at;
    return file;
}

static enum json_integrity decode(const char *file, size_t n, void *payload, size_t payload_bytes)
{
    uint8_t line[LINE_BYTES_MAX] = {0};
    size_t trailer_bytes = JSON_TRAILER_BYTES(payload_bytes);

    if (n < trailer_bytes || file[n - trailer_bytes] != '\n' || file[n - 1] != '\n')
        return JSON_UNVERIFIED;
    const char *bits = file + n - trailer_bytes + 1;

    for (size_t i = 0; i < 8 * (payload_bytes + CRC_BYTES); i++) {
        if (bits[i] != ' ' && bits[i] != '\t')
            return JSON_UNVERIFIED;
        line[i / 8] = (uint8_t)(line[i / 8] << 1 | (bits[i] == '\t'));
    }
    if (be32_get(line + payload_bytes) != checksum(bytes_of(file, n - trailer_bytes), line, payload_bytes))
        return JSON_EDITED;
    if (payload_bytes > 0)
        memcpy(payload, line, payload_bytes);
    return JSON_INTACT;
}

static void flip(char *file, size_t bit)
{
    ((unsigned char *)file)[bit / 8] ^= (unsigned char)(1u << bit % 8);
}

enum json_integrity json_trailer_verify(char *file, size_t n, void *payload, size_t payload_bytes)
{
    CHECK(payload_bytes <= JSON_TRAILER_PAYLOAD_MAX);
    enum json_integrity found = decode(file, n, payload, payload_bytes);

    if (found == JSON_INTACT || n > CORRECTED_BYTES_MAX)
        return found;
    for (size_t bit = 0; bit < 8 * n; bit++) {
        flip(file, bit);
        if (decode(file, n, payload, payload_bytes) == JSON_INTACT)
            return JSON_CORRECTED;
        flip(file, bit);
    }
    return found;
}
