/* This master itself: its options, its addresses, and whether it leads or is stopping.  The top of master/ changes it; the parts
 * only read it, and add to its counts.  Belongs to the master's loop. */
#ifndef DFS_MASTER_BASE_MASTER_NODE_H
#define DFS_MASTER_BASE_MASTER_NODE_H

#include "master/base/master_options.h"
#include "needle/replica_placement.h"
#include "net/addr.h"
#include "net/cluster/fencing_token.h"

/* How long a fresh master waits for the servers it knew. */
#define MASTER_WARM_UP_MS        15000u
/* A server that is opening its volumes holds up growths of the collections that it may have for so long after it came up.  That is
 * shorter than an assign waits, so a volume can still be found or made in time. */
#define MASTER_LOADING_MS        15000u
#define MASTER_SWEEP_MS          500u
/* A server that has been away for so long is not waited for after a restart. */
#define MASTER_FORGET_SERVERS_MS 600000u

enum master_count {
    COUNT_ASSIGN,
    COUNT_ASSIGN_REFUSED,
    COUNT_LOOKUP,
    COUNT_LOOKUP_FAILED,
    COUNT_BEAT,
    COUNT_BEAT_FULL,
    COUNT_BEAT_DELTA,
    COUNT_BEAT_ERROR,
    COUNT_PICK_FAILED,
    COUNT_BROADCAST_FULL,
    COUNT_HTTP,
    COUNT_ASSIGN_FROM_BLOCK,
    MASTER_COUNTS,
};

struct master_node {
    struct master_options options;
    char address[ADDR_TEXT_MAX + 8];      /* "ip:port" */
    char grpc_address[ADDR_TEXT_MAX + 8]; /* "ip:port.grpcPort" */
    struct replica_placement default_placement;
    bool has_auto_replication;         /* default_placement is that of the Raft log */
    const struct sequencer *sequencer; /* for the fencing token */
    uint64_t leader_epoch;             /* these two: of the view that leadership.c has acted on */
    char leader[ADDR_TEXT_MAX];
    uint64_t unsteady_ms; /* since when that view has said that this node is unsteady, or 0 */
    bool draining;
    uint64_t start_s, start_ms; /* wall clock; monotonic */
    uint64_t counts[MASTER_COUNTS];
};

/* Whether this master is the leader, and so may assign ids and send commands to volume servers. */
static inline bool master_leads(const struct master_node *self)
{
    return self->leader_epoch != 0;
}

/* A data_node_token_fn; arg is the master_node. */
int master_fencing_token(const void *arg, struct fencing_token *out);

#endif
