/* What a change of a policy would do to a collection's files, and whether the cluster can carry it out.
 *
 * Runs on the leader's loop.  A change of the ttl walks all volumes, and any other change all layouts. */
#ifndef DFS_MASTER_POLICY_EFFECT_H
#define DFS_MASTER_POLICY_EFFECT_H

#include "master/raft/fsm_policies.h"
#include "net/text/reporter.h"

struct policies;
struct topology;

#define POLICY_REJECTION_MAX 700u

/* The numbers cover the volumes that are online, and count the bytes of one replica unless they say otherwise. */
struct policy_effect {
    struct collection_policy before, after;
    uint32_t changed;                    /* the settings that differ (enum policy_field) */
    bool exists;                         /* the collection has volumes, online or not */
    uint64_t offline_volumes;
    uint64_t used_bytes;
    uint64_t convert_volumes, convert_bytes;
    uint64_t needed_slots, needed_bytes; /* for all new replicas */
    uint64_t free_slots, free_bytes;     /* on the policy's disk type */
    uint64_t surplus_replicas;           /* that a lower replication removes */
    uint64_t expired_volumes, expired_files, expired_bytes; /* that the ttl deletes now */
    uint64_t expiring_files;             /* other existing files that it deletes later */
    uint64_t next_expiry_s;              /* wall clock, of the first of those */
};

/* Compares the change with the committed policy, and with the volumes as they are now. */
void policy_effect_of(struct policies *policies, const struct policy_change *change, struct policy_effect *out);
/* Returns 0, or writes the cause and returns DFS_EINVAL (no collection can have this policy) or DFS_ENOSPC (this cluster cannot
 * meet it). */
int policy_effect_check(struct policies *policies, const struct policy_effect *e, char why[POLICY_REJECTION_MAX]);
/* Whether the change deletes files now, or needs more space than is free.  If so, it writes which. */
bool policy_effect_needs_force(const struct policy_effect *e, char why[POLICY_REJECTION_MAX]);
/* Reports the new policy and its consequences, as a fact or as a dry run. */
void policy_effect_describe(const struct topology *t, const struct policy_effect *e, bool is_applied,
                            const struct reporter *reporter);

#endif
