/* What the transfers of one gateway share.  Private to this directory; the gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_CONTEXT_H
#define DFS_GATEWAY_S3_DATA_CONTEXT_H

#include "gateway/s3/data/chunk_memory.h"
#include "gateway/s3/data/grant_pool.h"
#include "gateway/s3/data/hash_pool.h"
#include "gateway/s3/data/master_keys.h"

#define TROUBLE_LOG_MS 10000u /* between two messages about the same kind of failure */

struct s3_data {
    struct s3_gateway *gateway;
    struct writer writer;
    struct grant_pool grants;
    struct chunk_memory memory;
    struct hash_pool hashes;
    struct master_keys keys;
};

#endif
