/* How much metadata the quotas of a file system or a subvolume allow.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_METADATA_LIMIT_H
#define DFS_GATEWAY_FS_BASE_METADATA_LIMIT_H

#include <stdint.h>

#include "needle/bytes.h"

#define FS_METADATA_BASE_BYTES     (4u << 20)
#define FS_METADATA_BYTES_PER_FILE 1024u

/* In bytes; 0 for none. */
static inline uint64_t fs_metadata_limit(uint64_t quota_bytes, uint64_t quota_files)
{
    const uint64_t most = UINT64_C(1) << 61;

    if (quota_bytes == 0)
        return 0;
    uint64_t for_files = min_u64(quota_files, most / FS_METADATA_BYTES_PER_FILE) * FS_METADATA_BYTES_PER_FILE;

    return FS_METADATA_BASE_BYTES + min_u64(quota_bytes, most) + for_files;
}

#endif
