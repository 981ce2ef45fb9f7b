/* The state of balancing in the Raft log (master/repair/balancer.h).  Part of fsm.h; pure.
 *
 * It needs no feature version.  Its entries are those of ENTRY_BALANCE(), which earlier releases accepted and ignored.  A
 * snapshot that such a master writes drops the state, and the cluster then behaves like an upgraded one. */
#ifndef DFS_MASTER_RAFT_FSM_BALANCE_H
#define DFS_MASTER_RAFT_FSM_BALANCE_H

#include <stdint.h>

#include "net/cluster/id_table.h"

/* A further pin is ignored. */
#define FSM_PINS_MAX 16384u

/* Whether the leader starts a balance by itself.  The log stores the values of this enum and the next two. */
enum balance_mode {
    BALANCE_MODE_UNSET, /* no: the cluster was upgraded or restored, and no operator has chosen */
    BALANCE_MODE_ON,
    BALANCE_MODE_OFF,
};

enum balance_run {
    BALANCE_RUN_NONE,
    BALANCE_RUN_AUTOMATIC,
    BALANCE_RUN_REQUESTED, /* by `dfs balance -apply` */
    BALANCE_RUN_CANCELLED, /* no automatic one starts until an operator asks for a balance again */
};

/* What an entry changes, and the meaning of its value. */
enum balance_field {
    BALANCE_FIELD_MODE = 16, /* enum balance_mode; BALANCE_MODE_ON also ends BALANCE_RUN_CANCELLED */
    BALANCE_FIELD_RUN,       /* enum balance_run */
    BALANCE_FIELD_PIN,       /* balance_pin_value() */
};

/* A volume that no balance moves, because an operator has put a replica of it in that location. */
struct fsm_pin {
    uint32_t volume_id;
    uint32_t location;
};

/* Zeroed, it is that of an upgraded cluster. */
struct fsm_balance {
    enum balance_mode mode;
    enum balance_run run;
    struct id_table pins; /* of struct fsm_pin */
};

/* The location 0 removes the volume's pin, and with the volume id 0 all pins. */
static inline uint64_t balance_pin_value(uint32_t volume_id, uint32_t location)
{
    return (uint64_t)location << 32 | volume_id;
}

/* Ignores an unknown field or value.  DFS_ENOMEM. */
int fsm_balance_apply(struct fsm_balance *b, uint64_t field, uint64_t value);

#endif
