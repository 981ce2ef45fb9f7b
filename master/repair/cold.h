/* Decides which volumes belong on the cold disk type of their collection's policy (DESIGN.md, "Cold volumes").
 *
 * The decision follows from the policy and the replicas, so a new leader simply continues.  conversion.h moves the volumes.  Runs
 * on the leader's loop. */
#ifndef DFS_MASTER_REPAIR_COLD_H
#define DFS_MASTER_REPAIR_COLD_H

#include "master/policy/tiers.h"
#include "master/topology/volume_layout.h"

/* The most volumes of one collection that move early at a time. */
#define COLD_EARLY_MAX 16u

/* The volumes of a collection that have been without a put for the longest time, oldest first.  Zeroed, there are none. */
struct cold_oldest {
    struct cold_pressure pressure; /* set by the caller before the first offer */
    struct cold_candidate {
        uint32_t volume_id;
        bool is_full;
        uint64_t last_put_s, weight_bytes;
    } list[COLD_EARLY_MAX];
    uint32_t count;
};

/* Whether the volume belongs on the cold type at that Unix time.  `early` has the volumes that go whatever their age, or is
 * NULL. */
bool cold_includes(const struct collection_policy *p, const struct cold_oldest *early, const struct topo_volume *v, uint64_t now_s);

/* Adds the volume to the list if it is not yet on the cold type, could relieve the hot one, and is among the oldest. */
void cold_oldest_offer(struct cold_oldest *oldest, const struct collection_policy *p, const struct topo_volume *v);
/* After the last offer: keeps only as many volumes as must go early. */
void cold_oldest_select(struct cold_oldest *oldest);

#endif
