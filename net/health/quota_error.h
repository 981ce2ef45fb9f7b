/* The error for a write to a collection that has reached its quota.  Masters and volume servers send the same one, and clients do
 * not retry it.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_QUOTA_ERROR_H
#define DFS_NET_HEALTH_QUOTA_ERROR_H

#include <stdint.h>
#include <string.h>

#define QUOTA_ERROR_STATUS 406
#define QUOTA_ERROR_REASON "quota"
/* A gRPC status has no reason code, so clients recognize the error by the start of its text.  It must not change. */
#define QUOTA_ERROR_PREFIX "quota exceeded: "
#define QUOTA_ERROR_MAX 512u /* what clients keep of an error */

static inline bool is_quota_error(const char *text)
{
    return strncmp(text, QUOTA_ERROR_PREFIX, sizeof QUOTA_ERROR_PREFIX - 1) == 0;
}

/* Writes the text, which ends with a suggested command. */
void quota_error_text(const char *collection, uint64_t used_bytes, uint64_t quota_bytes, char out[QUOTA_ERROR_MAX]);

#endif
