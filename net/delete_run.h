/* The parts of a DELETE with which a journal deletes a run of its garbage: the id in the path, and some of the 64 keys after it,
 * under the same volume and cookie (volume/replica/DESIGN.md).  Pure;
 * any thread. */
#ifndef DFS_NET_DELETE_RUN_H
#define DFS_NET_DELETE_RUN_H

#include <stdint.h>

#include "needle/bytes.h"
#include "net/text/ascii.h"

#define FURTHER_KEYS_MAX 64u

/* A decimal number.  Its bit i selects the key that is i + 1 above the one in the path. */
#define FURTHER_KEYS_PARAMETER "furtherKeys"
/* In the response to a delete: every replica accepts that parameter, and has deleted the keys that it has named, if any. */
#define DELETE_RUNS_HEADER     "X-Dfs-Delete-Runs"

/* How far the last key of the run is above the first. */
static inline uint32_t further_keys_reach(uint64_t further_keys)
{
    return further_keys != 0 ? FURTHER_KEYS_MAX - (uint32_t)__builtin_clzll(further_keys) : 0;
}

/* The parameter of a request that this process has formatted, or 0. */
static inline uint64_t further_keys_in_target(struct bytes target)
{
    struct bytes parameter, name;
    uint64_t further_keys;

    while (bytes_split(&target, '&', &parameter))
        if (bytes_split(&parameter, '=', &name) && bytes_eq(name, BYTES_LIT(FURTHER_KEYS_PARAMETER)))
            return bytes_u64(parameter, &further_keys) ? further_keys : 0;
    return 0;
}

#endif
