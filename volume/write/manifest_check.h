/* Validates an uploaded *manifest*: the JSON list of the chunks that make up a large file.  Keeps no state; any thread. */
#ifndef DFS_VOLUME_WRITE_MANIFEST_CHECK_H
#define DFS_VOLUME_WRITE_MANIFEST_CHECK_H

#include "net/client/manifest.h"

/* Checks that a manifest is strict JSON with whole numbers, and that its chunks are contiguous from offset 0. This is stricter than
 * manifest_parse(), which tolerates what other software has stored. Returns 0; DFS_EINVAL or DFS_ETOOBIG, with the reason in `why`;
 * DFS_ECORRUPT if it does not decompress; or DFS_ENOMEM. A large manifest takes a long time. */
#define MANIFEST_WHY_MAX 256u
int manifest_check(struct bytes sent, bool gzip, char why[MANIFEST_WHY_MAX]);
/* Checks that no chunk of a valid manifest has a key below first_key, which means that its id was assigned earlier.  Returns 0,
 * DFS_EDENIED with that chunk's file id in `why`, or DFS_ENOMEM. */
int manifest_check_age(struct bytes sent, bool gzip, uint64_t first_key, char why[MANIFEST_WHY_MAX]);

#endif
