/* The order of claims on the last space (net/cluster/SPACE.md): how much each kind of copy leaves for the clients.
 * Runs on the leader's loop. */
#ifndef DFS_MASTER_REPAIR_CLAIMS_H
#define DFS_MASTER_REPAIR_CLAIMS_H

#include "master/topology/room.h"

struct condition;
struct repair;

enum copy_purpose {
    COPY_TO_MOVE,   /* a drain, a balance or a conversion */
    COPY_TO_REPAIR, /* a replica or a shard is missing */
    COPY_TO_RESCUE, /* one more failure would lose data */
};

/* Call it when a round begins to act. */
void claims_review(struct repair *r);
/* The claim of a copy of that size. */
struct room_claim claims_for(const struct repair *r, enum copy_purpose purpose, uint64_t bytes);
/* The claim of the volume's next backfill. */
struct room_claim claims_for_volume(const struct repair *r, const struct condition *condition);

#endif
