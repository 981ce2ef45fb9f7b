/* Validates a chunk manifest that a client uploads.  Pure; any thread. */
#ifndef DFS_VOLUME_WRITE_MANIFEST_CHECK_H
#define DFS_VOLUME_WRITE_MANIFEST_CHECK_H

#include "net/client/manifest.h"

/* Whether a chunk list that a client sends can be what it meant: strict JSON, whole numbers, chunks that lie one behind the other
 * from 0 on.  Stricter than manifest_parse(), which makes the best of what others have stored.  DFS_EINVAL and DFS_ETOOBIG with the
 * reason in why; DFS_ECORRUPT: it does not inflate; DFS_ENOMEM.  Takes long for a long one. */
#define MANIFEST_WHY_MAX 256u
int manifest_check(struct bytes sent, bool gzip, char why[MANIFEST_WHY_MAX]);

#endif
