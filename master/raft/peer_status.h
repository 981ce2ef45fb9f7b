/* The status that every master sends to every other one, five times a second and whenever it changes.  Bootstrapping, joining
 * and the operator's view are based on it.  A newer version may append fields.  Pure; any thread. */
#ifndef DFS_MASTER_RAFT_PEER_STATUS_H
#define DFS_MASTER_RAFT_PEER_STATUS_H

#include "master/raft/fsm.h"
#include "master/raft/peer_list.h"
#include "net/cluster/node_version.h"

enum leader_preference : uint8_t;

struct peer_status {
    /* The process. */
    struct addr from;
    uint64_t incarnation; /* random, new at each start */
    uint32_t understood;  /* the highest feature version that it supports */
    uint32_t list_digest;
    char list_text[PEER_LIST_TEXT_MAX];
    uint64_t question; /* incremented when it is about to bootstrap; peers echo it */
    bool cannot_write, leaving, halted;
    uint8_t min_replicas; /* its option (MIN_REPLICAS_OPTION()) */
    struct node_version version;
    char data_center[LABEL_MAX + 1];
    enum leader_preference leader_preference;
    uint8_t voters_up; /* as it sees them, including itself */

    /* Its Raft cluster; 0 = none. */
    uint64_t raft_cluster_id, id;
    uint64_t term;
    uint32_t voters, feature_version;
    bool votes, leads;
    uint64_t leads_since_s; /* wall clock */
    bool served;            /* the Raft cluster has had a leader since this process began */
    bool has_leader;
    struct addr leader; /* with has_leader */
    char cluster_id[UUID_BYTES + 1];
    bool used; /* a volume was made, or a volume server keeps the cluster's id */
    uint64_t term_base;      /* of its state (struct fsm_ids); it rises whenever the log is found to be outdated */
    bool knows_lost_commits; /* it has committed entries that the leader lacks, and waits for a higher term_base there */

    uint8_t fault_transfers; /* succession.h */
    uint64_t check_round_ms; /* leader only: the round that it asks for (check_rounds.h), or 0 */
    struct check_results checks;

    /* The receiver. */
    struct addr to;
    uint64_t your_incarnation, your_question, your_id; /* as it last said */
    bool lists_you;                                    /* a member has your address */
    bool you_were_removed;                             /* leader only */
    bool you_are_unsteady;                             /* leader only; sent with the checks */

    /* These change often, so a change does not trigger a send. */
    struct peer_progress {
        uint64_t last_index; /* 0: it has no log yet */
        uint64_t key_high_water;
        uint32_t max_volume_id;
        uint64_t volumes;
        uint64_t you_have; /* leader only: a shorter log of your_id has lost entries, and must start empty */
        /* The sender's clock, and an echo of the last clock value received from your_incarnation. */
        uint64_t clock_ms, your_clock_ms;
        /* Its own time and its system clock (net/clock/cluster_clock.h). */
        uint64_t own_time_ns, system_time_ns;
    } progress;
};

/* Whether the sender runs a release before the previous one.  Its status is then read only up to progress.you_have. */
static inline bool peer_status_is_too_old(const struct peer_status *s)
{
    return s->understood < FEATURE_MACHINES;
}

/* A reader's struct is zeroed first. */
void peer_status_code(struct codec *c, struct peer_status *s);
/* Changes when anything but the progress does. */
uint32_t peer_status_digest(const struct peer_status *s);

#endif
