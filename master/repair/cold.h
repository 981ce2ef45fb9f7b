/* Decides which volumes belong on the cold disk type of their collection's policy (DESIGN.md, "Cold volumes").
 *
 * The decision follows from the policy and the replicas, so a new leader simply continues.  conversion.h moves the volumes.  Runs
 * on the leader's loop. */
#ifndef DFS_MASTER_REPAIR_COLD_H
#define DFS_MASTER_REPAIR_COLD_H

#include "master/raft/fsm_policies.h"
#include "master/topology/topology.h"

/* The most volumes of one collection that move early at a time. */
#define COLD_EARLY_MAX 16u

/* The full volumes of a collection that have been without a put for the longest time, oldest first.  Zeroed, there are none. */
struct cold_oldest {
    struct {
        uint32_t volume_id;
        uint64_t last_put_s;
    } list[COLD_EARLY_MAX];
    uint32_t count;
};

/* Stores the cold disk type of the policy, which may be NULL.  Returns false if it has none, or one that no server has reported. */
bool cold_disk_type(const struct collection_policy *p, const struct disk_types *types, uint8_t *out);
/* Whether the volume belongs on that type at that Unix time.  `early` has the volumes that go whatever their age, or is NULL. */
bool cold_includes(const struct collection_policy *p, const struct cold_oldest *early, const struct topo_volume *v, uint64_t now_s);

/* Adds the volume to the list if it is full, not yet on the cold type, and among the oldest. */
void cold_oldest_offer(struct cold_oldest *oldest, const struct collection_policy *p, const struct topo_volume *v);
/* How many volumes must go early because the policy's own disk type is short of space or slots; at most COLD_EARLY_MAX.
 * `usual` is the replication unless the policy names one. */
uint32_t cold_early_count(const struct topology *t, const struct collection_policy *p, struct replica_placement usual);

#endif
