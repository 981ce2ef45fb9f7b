/* Skips ids ahead when it is unknown which were assigned: the state was damaged or lost, or the Raft cluster lost its majority.
 * The master must keep working without an operator, and never assign an id twice.  Any thread. */
#ifndef DFS_MASTER_RAFT_SAFETY_MARGIN_H
#define DFS_MASTER_RAFT_SAFETY_MARGIN_H

#include <inttypes.h>

#include "master/raft/fsm.h"

/* Keys continue this far above the highest known one, because writes with assigned ids may still be in flight. */
#define MARGIN_KEY_SKIP        1000000u
/* Keys also continue no lower than this many per second since 2024.  Only that separates them from earlier keys that are still
 * in flight, even when the state is lost twice. */
#define MARGIN_KEYS_PER_SECOND (1u << 20)
/* Volume ids continue this far above the highest known one, because offline servers may have higher ones. */
#define MARGIN_VOLUME_SKIP     1000u
/* The number of servers is unknown: the master waits for all that register in time. */
#define MARGIN_SERVERS_UNKNOWN (UINT32_MAX - 1)

/* A log message; its argument is the next key. */
#define MARGIN_TEXT                                                                                                                \
    "file ids continue at %" PRIu64 ", volume ids continue 1000 above the highest that volume servers report, and new volumes "    \
                                    "wait for 15 s, so that all servers can register"

/* Advances the ids; the next key is the new high-water mark. */
void safety_margin_skip(struct fsm_ids *ids);
/* The same, and marks them as unconfirmed until the volume servers have reported. */
void safety_margin_apply(struct fsm_ids *ids);

#endif
