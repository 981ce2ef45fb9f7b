/* Validates a chunk manifest that a client uploads.  Pure; any thread. */
#ifndef DFS_VOLUME_WRITE_MANIFEST_CHECK_H
#define DFS_VOLUME_WRITE_MANIFEST_CHECK_H

#include "net/client/manifest.h"

/* Checks that a manifest is strict JSON with whole numbers, and that its chunks are contiguous from offset 0. This is stricter
 * than manifest_parse(), which tolerates what other software has stored. DFS_EINVAL and DFS_ETOOBIG, with the reason in why;
 * DFS_ECORRUPT if it does not decompress; DFS_ENOMEM. A large manifest takes a long time. */
#define MANIFEST_WHY_MAX 256u
int manifest_check(struct bytes sent, bool gzip, char why[MANIFEST_WHY_MAX]);
/* Checks that no chunk of such a manifest was assigned before first_key.  DFS_EDENIED, with the chunk in why; DFS_ENOMEM. */
int manifest_check_age(struct bytes sent, bool gzip, uint64_t first_key, char why[MANIFEST_WHY_MAX]);

#endif
