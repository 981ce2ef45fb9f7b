/* What a change of a policy's code would do to a collection's space, memory and fault tolerance, and whether the cluster can carry
 * it out.  Runs on the leader's loop, and walks all volumes. */
#ifndef DFS_MASTER_CODING_CODE_EFFECT_H
#define DFS_MASTER_CODING_CODE_EFFECT_H

#include "master/policy/effect.h"
#include "net/text/jsonw.h"

struct coding;
struct raft_cluster;

/* The numbers cover the volumes that are online. */
struct code_effect {
    struct collection_policy policy; /* after the change */
    uint64_t encode_volumes;         /* that are full, or have another code */
    uint64_t decode_volumes;
    uint64_t small_volumes;             /* that are not full yet */
    uint64_t skipped_volumes;           /* that are full, but would stay replicated */
    const char *why_skipped;            /* about one of those; static */
    uint64_t before_bytes, after_bytes; /* on all disks, of the volumes that change */
    int64_t memory_bytes;               /* that their indexes need in addition, on all servers */
    uint64_t free_bytes;
    uint32_t replicas;               /* of a coded volume */
    struct replica_placement widest; /* whether the collection's replication spans data centers and racks */
};

/* Whether a volume of the collection with that fsm_collection_hash() lists a shard set. */
bool code_effect_has_shards(const struct raft_cluster *raft, uint64_t collection);
/* `after` is the policy after the change. */
void code_effect_of(struct coding *c, const struct collection_policy *after, struct code_effect *out);
/* The domain for a code that was given none.  It is the one that the collection's replication spans, if the cluster can store the
 * code with it and with the same `survive`, which thus never tolerates less.  Otherwise it is the host.  A policy that has this
 * code already keeps either of the two, so that a repeated command moves no shard. */
enum failure_domain code_effect_default_domain(struct coding *c, const struct collection_policy *after);
/* Returns 0, or writes the cause and returns DFS_EINVAL (the collection cannot have a code), DFS_ENOSPC (the cluster cannot meet
 * it) or DFS_EAGAIN (it cannot now, but servers are still registering). */
int code_effect_check(struct coding *c, const struct code_effect *e, char why[POLICY_REJECTION_MAX]);
/* Whether decoding needs more space than is free.  If so, it writes how much. */
bool code_effect_needs_force(const struct code_effect *e, char why[POLICY_REJECTION_MAX]);
/* Reports the consequences, as a fact or as a dry run. */
void code_effect_describe(const struct code_effect *e, bool is_applied, const struct reporter *reporter);
/* Writes the member "Coding" of the open object. */
void code_effect_json(const struct code_effect *e, struct jsonw *w);

#endif
