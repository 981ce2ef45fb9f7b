/* Recognizes a lock file of LMDB by its content.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_LMDB_H
#define DFS_GATEWAY_FS_BASE_LMDB_H

#include "needle/bytes.h"

#define LMDB_MAGIC 0xbeefc0deu /* begins the lock file, in the byte order of its host */

static inline bool lmdb_has_magic(struct bytes beginning)
{
    if (beginning.n < sizeof(uint32_t))
        return false;
    uint32_t magic = be32_get(beginning.p);

    return magic == LMDB_MAGIC || magic == __builtin_bswap32(LMDB_MAGIC);
}

#endif
