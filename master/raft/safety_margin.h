/* Where ids go on when nobody knows what was handed out: a state was damaged or lost, or a group lost its majority.  That may
 * happen at night, with no operator there: the master has to work all the same, and to hand nothing out twice.  Any thread. */
#ifndef DFS_MASTER_RAFT_SAFETY_MARGIN_H
#define DFS_MASTER_RAFT_SAFETY_MARGIN_H

#include <inttypes.h>

#include "master/raft/fsm.h"

/* Keys go on so far above the greatest one known: ids may be on their way to a server. */
#define MARGIN_KEY_SKIP        1000000u
/* And not before where the clock says: so many for each second since 2024.  Nothing else keeps them apart from those that were
 * handed out before and are still on their way, also when it happens twice. */
#define MARGIN_KEYS_PER_SECOND (1u << 20)
/* Volume ids go on so far above the greatest one known: servers that are away may have greater ones. */
#define MARGIN_VOLUME_SKIP     1000u
/* Nobody knows how many servers there were: whoever comes in time is waited for. */
#define MARGIN_SERVERS_UNKNOWN (UINT32_MAX - 1)

/* For the log; takes the next key. */
#define MARGIN_TEXT                                                                                                                \
    "file ids continue at %" PRIu64 ", volume ids continue 1000 above the highest that volume servers report, and new volumes "    \
                                    "wait for 15 s, so that all servers can register"

/* Moves the ids on; the next key is the new ceiling. */
void safety_margin_apply(struct fsm_ids *ids);

#endif
