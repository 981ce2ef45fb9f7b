/* What `dfs fs create` and the declarations of a gateway both know about a new file system.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_CREATION_H
#define DFS_GATEWAY_FS_BASE_CREATION_H

#include "gateway/fs/base/call.h"

#define FS_SYSTEM_NAME_RULE "1 to 63 letters, digits, '.', '_' and '-', and begins with neither '.' nor '-'"

/* Its format, from the result of CheckGateways.  An upgraded cluster must be able to go back to release 0.6.0, and so gets format 3
 * only on request. */
static inline uint32_t fs_default_format(const Fs__Result *gateways)
{
    uint32_t highest = gateways->is_new_cluster ? FS_FORMAT_3 : FS_FORMAT_2;

    return gateways->format < highest ? gateways->format : highest;
}

#endif
