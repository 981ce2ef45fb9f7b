/* Visits every collection in small steps, in the order of fsm_collection_hash().  A collection is visited if it has volumes, online
 * or not, or a policy.  Anything may change between two steps.  Runs on the master's loop. */
#ifndef DFS_MASTER_INVENTORY_COLLECTION_WALK_H
#define DFS_MASTER_INVENTORY_COLLECTION_WALK_H

#include "master/inventory/selection.h"
#include "master/raft/fsm_policies.h"
#include "master/repair/conversion_progress.h"
#include "master/topology/topology.h"

struct inventory;

/* Of further replications among the volumes of one collection, none is named. */
#define COLLECTION_REPLICATIONS_MAX 8u

/* A collection is in one of the first four states, and in any of the others. */
enum collection_state {
    COLLECTION_OK, COLLECTION_EMPTY, COLLECTION_UNAVAILABLE, COLLECTION_PARTLY_UNAVAILABLE,
    COLLECTION_CONVERTING, COLLECTION_OVER_QUOTA, COLLECTION_UNDER_REPLICATED,
};
/* Their names, and a NULL. */
extern const char *const collection_state_names[];

/* Its pointers are valid until the next step of the walk or of the loop. */
struct collection_entry {
    uint64_t hash;
    const char *name; /* NULL if its servers have been down since before this master started, and it has no policy */
    enum collection_role role;
    struct topo_usage usage;  /* of the volumes that are online */
    uint64_t live_bytes;      /* their files, each counted once */
    uint32_t offline_volumes; /* 0 in a cluster without replica sets, where only the states tell of them */
    uint32_t states;          /* a bit for each enum collection_state */
    char replications[COLLECTION_REPLICATIONS_MAX][4]; /* those of the online volumes, in ascending order */
    uint32_t replication_count;
    const struct collection_policy *policy; /* or NULL */
    struct conversion_progress conversion;  /* zeros unless the policy names a replication or a disk type */
};

struct collection_walk {
    uint64_t first, last; /* the hashes that are left to visit */
    struct selection found;
    enum { PHASE_LAYOUTS, PHASE_POLICIES, PHASE_SETS, PHASE_VOLUMES, PHASE_VISIT } phase;
    uint64_t cursor; /* by phase: a bucket of layouts, a hash, a hash, a bucket of volumes, an index into `found` */
};

enum walk_result { WALK_BUSY, WALK_ENTRY, WALK_DONE, WALK_OUT_OF_MEMORY };

/* Prepares to visit the collections whose hashes are in first..last. */
void collection_walk_init(struct collection_walk *w, uint64_t first, uint64_t last);
/* Does less than a millisecond of work.  *out is set with WALK_ENTRY. */
enum walk_result collection_walk_step(struct collection_walk *w, struct inventory *inventory, struct collection_entry *out);
/* Zeroed memory is allowed. */
void collection_walk_release(struct collection_walk *w);

#endif
