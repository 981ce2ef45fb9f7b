/* A checksum for a JSON file that other programs read and rewrite, in a last line of white space.
 *
 * The checksum is not a key of the JSON, because SeaweedFS may reject a key that it does not know, and earlier releases of dfs
 * would keep an outdated checksum when they change the other keys.  Every program skips white space when it reads, and drops it
 * when it writes.  So a file has either a checksum that was computed for it, or none.
 *
 * The trailer is a line feed, a space for each 0 and a tab for each 1 of the following bytes, and another line feed:
 *
 *   a payload, whose length the kind of file decides
 *   the CRC-32C of the text before the trailer and of the payload, in 4 bytes, big-endian
 *
 * These functions do no I/O, and any thread may call them. */
#ifndef DFS_VOLUME_ENGINE_FILES_JSON_TRAILER_H
#define DFS_VOLUME_ENGINE_FILES_JSON_TRAILER_H

#include "needle/bytes.h"

#define JSON_TRAILER_PAYLOAD_MAX          8u
#define JSON_TRAILER_BYTES(payload_bytes) (8u * ((payload_bytes) + 4u) + 2u)

enum json_integrity {
    JSON_UNVERIFIED, /* the file has no trailer */
    JSON_EDITED,     /* the trailer does not match, and no single flipped bit explains that */
    JSON_CORRECTED,  /* one bit was flipped, and has been corrected */
    JSON_INTACT,
};

/* Returns a malloc'd copy of `json` with its trailer, and sets *n to its length.  Returns NULL if memory is exhausted. */
char *json_trailer_append(struct bytes json, struct bytes payload, size_t *n);
/* Verifies the n bytes of a file, and corrects a flipped bit in place.  Fills `payload` only if the result is JSON_CORRECTED or
 * JSON_INTACT. */
enum json_integrity json_trailer_verify(char *file, size_t n, void *payload, size_t payload_bytes);

#endif
