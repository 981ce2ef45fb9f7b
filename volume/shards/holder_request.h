/* What all HTTP requests to a holder share: their target, and the meaning of their status. Internal. Pure; any thread. */
#ifndef DFS_VOLUME_SHARDS_HOLDER_REQUEST_H
#define DFS_VOLUME_SHARDS_HOLDER_REQUEST_H

#include <stdint.h>

#include "needle/bytes.h"

#define HOLDER_TARGET_MAX 256u

/* Writes the path of a shard and then the formatted text. The result points into `out`, and is empty if it does not fit. */
struct bytes holder_target(char out[HOLDER_TARGET_MAX], uint64_t set_id, uint32_t shard, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
/* 0 for a success. Whatever may pass, or is not understood, is DFS_EUNAVAILABLE. */
int holder_status_error(int status);

#endif
