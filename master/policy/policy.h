/* The collections' policies as the master enforces them (DESIGN.md).  master/raft/fsm_policies.h defines what is stored.
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_POLICY_POLICY_H
#define DFS_MASTER_POLICY_POLICY_H

#include <sys/queue.h>

#include "master/base/master_node.h"
#include "master/policy/auto_raise.h"
#include "master/policy/expiry.h"
#include "master/policy/limits.h"
#include "master/policy/policy_room.h"
#include "master/policy/quota.h"
#include "master/raft/raft_cluster.h"
#include "net/text/jsonw.h"

struct collection_totals;
struct volume_layout;

/* What the leader knows about a policy beyond the Raft log. */
struct policy_state {
    uint64_t hash;
    struct quota_state quota;
    struct expiry_state expiry;
};

/* A change on its way into the Raft log. */
struct policy_commit {
    struct policy_change change;
    raft_done_fn *done;
    void *arg;
};

/* The owner sets the first group of fields, and zeroes the rest. */
struct policies {
    struct loop *loop;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct sequencer *sequencer;
    struct jobs *jobs;
    struct emptied_volumes *emptied;
    struct grower *grower;
    struct controller *controller;
    struct lookups *lookups;
    const struct min_replicas_setting *min_replicas;

    struct policy_state *states; /* by ascending hash; empty on a follower */
    uint32_t count, cap;
    uint32_t usage_entries;             /* proposed by quota.c, and not yet committed */
    struct policy_limits limits;
    struct expiry expiry;
    struct policy_rooms rooms;
    struct auto_raise raise;
    struct policy_commit raise_commit; /* belongs to `raise` */
    uint64_t choice_due_ms;            /* when default_replication.c next looks whether the racks have changed */
    bool is_choosing_replication;      /* an entry of default_replication.c is in flight */
};

/* Call it when `policies` has its parts. */
void policies_init(struct policies *policies);
/* Call it when the Raft cluster's view or state has changed. */
void policies_update(struct policies *policies);
/* Call it every MASTER_SWEEP_MS. */
void policies_sweep(struct policies *policies);
/* Call it after the loop has ended. */
void policies_stop(struct policies *policies);
/* Frees its memory. */
void policies_release(struct policies *p);

/* The committed policy, or NULL.  Valid for the current step of the loop. */
const struct collection_policy *policy_find(const struct policies *policies, const char *collection);
/* Whether the policy, which may be NULL, sets the field and is enforced.  A ttl or a quota is not enforced if the gateways have
 * taken the collection's name since it was set, nor a code if the journals have. */
bool policy_enforces(const struct topology *t, const struct collection_policy *p, enum policy_field field);
/* Whether the policy enforces a ttl that is shorter than this one, which may be none. */
bool policy_shortens(const struct topology *t, const struct collection_policy *p, struct ttl ttl);
/* Whether the policy of the layout's collection lets new files go to that layout. */
bool policy_admits(const struct policies *policies, const struct volume_layout *l);
/* Whether the policy, which may be NULL, names the layout's disk type, for new or for cold volumes.  Pure. */
bool policy_names_disk_type(const struct collection_policy *p, const struct volume_layout *l);
/* The leader's state of a committed policy, which is created on first use.  NULL on a follower, or if out of memory.  Valid until
 * the next call, or the end of the loop's step. */
struct policy_state *policy_state_of(struct policies *all, const struct collection_policy *p);

/* Writes the member "Policy" of the open object, without the settings that are not enforced.  p may be NULL. */
void policy_json(struct policies *policies, const struct collection_policy *p, struct jsonw *w);

/* Commits c->change on the leader.  Returns 0 and calls c->done later.  Otherwise it writes the cause to `why`, and returns
 * DFS_ENOMEM or DFS_ECANCELLED. */
int policy_commit(struct policies *policies, const struct policy_commit *c, char why[RAFT_TEXT_MAX]);

#endif
