/* Decides the cluster's -minReplicas from the masters' options, and has the leader write it to the Raft log.
 *
 * The cluster takes the value that more than half of its masters are configured with, so neither a change of leader nor the loss
 * of a master changes it.  Otherwise it keeps its value, except that a new cluster takes `majority` if no master has another
 * value.
 *
 * A new cluster writes a value other than `all` only once it has enough volume servers for it to matter.  Until then a server may
 * yet bring volumes of SeaweedFS or of a lost log, and such a cluster gets no new defaults.
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_MIN_REPLICAS_SETTING_H
#define DFS_MASTER_SETS_MIN_REPLICAS_SETTING_H

#include "master/raft/raft_cluster.h"

/* The owner sets the first group of fields, and zeroes the rest. */
struct min_replicas_setting {
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;

    bool proposing;       /* an entry is in flight */
    bool adopted_volumes; /* a server has reported a volume that this cluster did not create */
    bool has_lost_log;    /* and an earlier Raft log has created it, not SeaweedFS */
};

struct min_replicas_decision {
    enum min_replicas wanted; /* what the cluster should have; fsm.min_replicas is what it has */
    bool configured;          /* more than half of the masters are configured with it */
    const struct raft_member *dissenter; /* a master that is up and configured with another value, or NULL; points into the view */
};

/* Applies the rule above.  Pure; any thread. */
struct min_replicas_decision min_replicas_decide(const struct raft_view *view, const struct fsm *state);
/* Whether `wanted` is not written yet only because the cluster has too few volume servers for it to matter. */
bool min_replicas_awaits_servers(const struct min_replicas_setting *setting, enum min_replicas wanted);
/* On the leader, takes the next step towards the wanted value.  Call it whenever the view or the volume servers have changed, and
 * periodically, which repeats a proposal that has failed. */
void min_replicas_update(struct min_replicas_setting *setting);

#endif
