/* Deletes the volumes that are older than their collection's ttl, and have no ttl of their own or a longer one (DESIGN.md).
 *
 * Runs on the leader's loop. */
#ifndef DFS_MASTER_POLICY_EXPIRY_H
#define DFS_MASTER_POLICY_EXPIRY_H

#include "master/base/job.h"
#include "master/raft/fsm_policies.h"

struct policies;

#define EXPIRY_WHY_MAX 320u

/* Volumes of one collection that are old enough to be deleted, but could not be. */
struct expiry_overdue {
    uint32_t volumes;
    char why[EXPIRY_WHY_MAX]; /* about the first */
};

/* The leader's state of one policy's ttl.  Zeroed, it has not seen the ttl yet. */
struct expiry_state {
    struct ttl ttl;
    uint64_t since_ms; /* when this leader first saw that ttl */
    struct expiry_overdue overdue, counting; /* in the last pass, and in the current one */
};

/* A pass visits all volumes by ascending id, and deletes one at a time. */
struct expiry {
    struct job job; /* running while servers are being called */
    struct loop_timer timer;
    bool is_in_pass;
    bool met_rejection;    /* in this pass */
    uint64_t next_pass_ms;
    uint32_t volume_id;    /* the last one visited */
    uint64_t collection;   /* these five concern that volume */
    uint32_t generation;
    uint32_t calls;        /* without a response */
    bool is_deleting;      /* otherwise the calls only ask */
    char why[EXPIRY_WHY_MAX]; /* of the first call that failed, or "" */
    uint64_t deleted;      /* volumes, since this master started */
};

/* No pass runs yet. */
void expiry_init(struct policies *policies);
/* On the leader: starts a pass when one is due. */
void expiry_sweep(struct policies *policies);
/* Ends the pass.  Calls that are in flight still complete. */
void expiry_stop(struct policies *policies);

/* The wall clock time of the volume's last write or delete, by the reports of its replicas; UINT64_MAX if one reports none. */
uint64_t expiry_last_write_s(const struct topo_volume *v);

#endif
