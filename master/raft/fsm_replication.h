/* The state of `-defaultReplication auto` in the Raft log (master/policy/default_replication.h).  Part of fsm.h; pure.
 *
 * It needs no feature version, for the same reason as fsm_balance.h, and only a new or restored cluster has it. */
#ifndef DFS_MASTER_RAFT_FSM_REPLICATION_H
#define DFS_MASTER_RAFT_FSM_REPLICATION_H

#include "master/raft/fsm_policies.h"

/* The log stores the values of this enum and the next. */
enum replication_stage {
    REPLICATION_UNMANAGED, /* it stays 000: the cluster is older than `auto`, or has found volumes that it did not create */
    REPLICATION_PENDING,   /* it is 000 until three replicas fit */
    REPLICATION_RAISING,   /* it is chosen, and the existing data is being converted */
    REPLICATION_CHOSEN,
    REPLICATION_LOST, /* with the log; the volumes will show it */
};

/* What an entry changes, and the meaning of its value. */
enum replication_field {
    REPLICATION_FIELD_STAGE = 32, /* replication_stage_value(); REPLICATION_CHOSEN also ends the temporary replications */
    REPLICATION_FIELD_TEMPORARY,  /* the hash of a policy whose replication is temporary */
};

struct fsm_replication {
    enum replication_stage stage;
    struct replica_placement value;
    /* These follow from the order of the entries, so a snapshot repeats the earlier stage. */
    bool only_moves;   /* the stage is REPLICATION_RAISING, and has followed REPLICATION_CHOSEN */
    bool is_recovered; /* it is REPLICATION_PENDING, and has followed REPLICATION_LOST */
};

static inline uint64_t replication_stage_value(enum replication_stage stage, struct replica_placement value)
{
    return (uint64_t)stage << 8 | replica_placement_to_byte(value);
}

/* Ignores an unknown field or value. */
void fsm_replication_apply(struct fsm_replication *r, struct fsm_policies *policies, uint64_t field, uint64_t value);

#endif
