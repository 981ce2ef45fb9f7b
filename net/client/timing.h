/* How long a caller that waits out outages gives one request, and how long it pauses before the next.  Any thread. */
#ifndef DFS_NET_CLIENT_TIMING_H
#define DFS_NET_CLIENT_TIMING_H

#include "net/sys/backoff.h"

#define SILENCE_MS           1000u
#define SLOWEST_BYTES_PER_MS 8192u

/* How long a request for so many bytes may go without progress, after so many failures of the same operation.  The bytes allow
 * for the server's disk, and for the replicas of a server that sends no interim responses. */
static inline uint32_t attempt_timeout_ms(uint64_t bytes, uint32_t failures)
{
    uint32_t first_ms = (uint32_t)(SILENCE_MS + bytes / SLOWEST_BYTES_PER_MS);

    return backoff_ms((struct backoff){first_ms, .limit_ms = 32 * first_ms}, failures + 1);
}

/* The pause after so many failures in a row.  There is none after the first, because the next attempt goes to another server. */
static inline uint32_t retry_pause_ms(uint32_t failures)
{
    return failures < 2 ? 0 : backoff_ms((struct backoff){.first_ms = 40, .limit_ms = 500}, failures - 1);
}

#endif
