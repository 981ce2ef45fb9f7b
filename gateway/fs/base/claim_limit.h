/* The limit of a read-only claim.  Such a claim is only a pin, so the limit is the end of its name: claim=STEM.limit-RATE-IOPS+ID.
 * Every release keeps that, also in a backup.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_CLAIM_LIMIT_H
#define DFS_GATEWAY_FS_BASE_CLAIM_LIMIT_H

#include <inttypes.h>

#include "net/load/rate_limit.h"

#define CLAIM_LIMIT_MARK      ".limit-"
#define CLAIM_LIMIT_FORMAT    CLAIM_LIMIT_MARK "%" PRIu64 "-%" PRIu64
#define CLAIM_LIMIT_BYTES_MAX (sizeof CLAIM_LIMIT_MARK "9223372036854775807-4294967295" - 1)

/* Of the pin with that name in the journal.  It is not set for any other kind of pin. */
struct rate_limit claim_limit_of(const char *pin);

#endif
