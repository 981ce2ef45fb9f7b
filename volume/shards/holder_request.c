/* Formats requests to holders, and interprets their status. The routes are described in dfs-http(7). */
#include "volume/shards/holder_request.h"

#include <stdarg.h>
#include <stdio.h>

#include "needle/erasure/manifest.h"
#include "needle/err.h"

struct bytes holder_target(char out[HOLDER_TARGET_MAX], uint64_t set_id, uint32_t shard, const char *fmt, ...)
{
    char name[SHARD_NAME_MAX];
    size_t n = (size_t)snprintf(out, HOLDER_TARGET_MAX, "/shards/%s", shard_name_format(set_id, shard, name));
    va_list ap;

    va_start(ap, fmt);
    n += (size_t)vsnprintf(out + n, HOLDER_TARGET_MAX - n, fmt, ap);
    va_end(ap);
    return bytes_of(out, n < HOLDER_TARGET_MAX ? n : 0);
}

int holder_status_error(int status)
{
    switch (status) {
    case 200:
    case 204:
        return 0;
    case 400:
    case 416:
        return DFS_EPROTO;
    case 401:
    case 403:
        return DFS_EDENIED;
    case 404:
        return DFS_ENOTFOUND;
    case 500:
        return DFS_ECORRUPT;
    case 507:
        return DFS_ENOSPC;
    default:
        return DFS_EUNAVAILABLE;
    }
}
