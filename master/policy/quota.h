/* The usage of a collection that has a quota: the live bytes of one replica of each volume, including the volumes that are
 * offline (DESIGN.md).  Runs on the master's loop. */
#ifndef DFS_MASTER_POLICY_QUOTA_H
#define DFS_MASTER_POLICY_QUOTA_H

#include "master/raft/fsm_policies.h"

struct policies;

/* What the leader observes of a collection at one moment. */
struct quota_sample {
    uint64_t now_ms;
    uint64_t online_bytes; /* of the volumes that have a replica online */
    uint32_t online_volumes;
    uint32_t volumes;     /* by the Raft log */
    uint32_t servers_up;
    bool is_incomplete;   /* servers are still reporting their volumes */
    uint32_t interval_ms; /* within which every server that is up reports its sizes */
};

/* Zeroed, it has seen no sample. */
struct quota_state {
    uint64_t used_bytes;    /* after the last sample */
    uint64_t offline_bytes; /* the part of that in volumes which are offline */
    uint64_t arriving_until_ms, offline_until_ms;
    uint32_t servers_up;
    bool has_sample;
};

/* Updates the state with a sample, and returns the usage.  recorded_bytes is the usage in the Raft log, from which the first sample
 * starts.  Pure. */
uint64_t quota_estimate(struct quota_state *q, const struct quota_sample *s, uint64_t recorded_bytes);

/* The usage in bytes.  p is a committed policy with a quota.  A follower knows it only approximately. */
uint64_t quota_usage(struct policies *policies, const struct collection_policy *p);
/* Whether the collection accepts no new files.  p may be NULL. */
bool quota_is_reached(struct policies *policies, const struct collection_policy *p);
/* On the leader: records in the Raft log each usage that has changed considerably. */
void quota_sweep(struct policies *policies);

#endif
