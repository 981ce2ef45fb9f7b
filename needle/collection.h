/* Converts collection names to text.
 *
 * New names are plain (name_is_safe() in net/http/http_util.h), but a directory taken over from SeaweedFS may have any name that
 * a file name can hold. File names stay unchanged. Everywhere else (memory, messages, pages and requests) a name is valid UTF-8
 * without control characters, and any other byte is written as %XX. Each name thus has one spelling, and a lookup by its raw
 * bytes also finds it. Pure; any thread. */
#ifndef DFS_NEEDLE_COLLECTION_H
#define DFS_NEEDLE_COLLECTION_H

#include "needle/bytes.h"

/* Longest name as text: a file name of 255 bytes less "_1.dat". */
#define COLLECTION_NAME_MAX 249u

/* Writes the name as NUL-terminated text. DFS_EINVAL: it contains '/' or NUL, which no file name can; DFS_ETOOBIG. */
int collection_name_text(struct bytes name, char out[COLLECTION_NAME_MAX + 1]);
/* Returns whether `name` equals `text`, or is the raw form of it. */
bool collection_name_is(struct bytes name, const char *text);

#endif
