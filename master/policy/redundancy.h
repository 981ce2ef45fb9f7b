/* Which losses a collection's data survives, by its replication and its code, and by the journals that hold its names.  A
 * redundancy is written as the replication that survives the same losses, so that all three can be compared.
 *
 * The functions that take a master run on the leader's loop and may walk all layouts.  The others are pure. */
#ifndef DFS_MASTER_POLICY_REDUNDANCY_H
#define DFS_MASTER_POLICY_REDUNDANCY_H

#include "master/raft/fsm_policies.h"
#include "net/cluster/collection_role.h"

struct master_node;
struct policies;
struct topology;

/* Whether `a` has at least as many replicas, racks and data centers as `b`. */
bool replication_covers(struct replica_placement a, struct replica_placement b);
/* The weakest replication that covers both: 011 for 010 and 002. */
struct replica_placement replication_covering(struct replica_placement a, struct replica_placement b);

/* The replication of the policy, which may be NULL, or else the default. */
struct replica_placement redundancy_of_new_data(const struct master_node *self, const struct collection_policy *p);
/* The same for the base of a derived collection. */
struct replica_placement redundancy_of_base(const struct policies *policies, const char *collection);
/* Whether it is the policy of a derived collection whose new data does not get the replication of its base. */
bool redundancy_is_below_base(const struct policies *policies, const struct collection_policy *p);
/* What the coded volumes of the policy, which may be NULL, survive: 020 for two racks.  000 if it has no code. */
struct replica_placement redundancy_of_code(const struct collection_policy *p);
/* The replication that all files of the collection have, or are being converted to.  000 if it has neither files nor such a
 * policy, or is NULL or "". */
struct replica_placement redundancy_of_collection(struct policies *policies, const char *collection);

/* Whether it is one of the two collections on which data in others depends.  A derived collection of disks is not. */
bool redundancy_is_shared_journal(const struct topology *t, const char *collection);
/* Finds a shared journal collection with files that does not cover `has`, and on which data of that role depends; or NULL. */
const char *redundancy_weaker_journal(struct policies *policies, enum collection_role role, struct replica_placement has);

/* What the data that depends on a journal collection survives. */
struct journal_need {
    struct replica_placement replicated; /* by its replication */
    struct replica_placement coded;      /* by its codes */
    const char *derived;                 /* a derived collection whose replication `has` does not cover, or NULL */
    const char *with_code;               /* a collection whose code it does not cover, or NULL */
};

/* For the shared collection of that role, which has the replication `has`.  Zeroed for a role that is not a journal's.  The
 * names are valid for the current step of the loop. */
struct journal_need redundancy_journal_need(struct policies *policies, enum collection_role role, struct replica_placement has);

#endif
