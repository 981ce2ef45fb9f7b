/* The health of the Raft cluster: its leader, missing masters, the effect of one more failure, and the commands that help.
 * Pure; any thread. */
#ifndef DFS_MASTER_HEALTH_RAFT_FINDINGS_H
#define DFS_MASTER_HEALTH_RAFT_FINDINGS_H

#include "master/raft/raft_cluster.h"
#include "net/health/findings.h"

/* A member's index is as old as its last message, so a small lag means nothing. */
#define GROUP_BEHIND_ENTRIES 100u

/* "host:port", as operators write a master. */
struct master_name {
    char text[ADDR_TEXT_MAX];
};
/* Accepts an address with or without a gRPC port; "" if it is invalid. */
struct master_name master_name(const char *address);

/* The member at that address, or NULL; points into the view. */
const struct raft_member *member_named(const struct raft_view *v, const char *address);
/* Whether it is the leader that the view names. */
bool member_leads(const struct raft_view *v, const struct raft_member *m);
/* The value of "State" in /cluster/status: "leads", "follows", "votes" (while there is no leader), "stands by", "behind",
 * "cannot write" or "down".  Static. */
const char *member_state(const struct raft_view *v, const struct raft_member *m);

/* What is wrong with those ports of the member: a clause that can follow "because". */
struct port_faults_text {
    char text[RAFT_TEXT_MAX];
};
struct port_faults_text port_faults_text(const struct raft_member *m, struct port_states ports);

/* How many more voters may fail before the quorum is lost; negative if it is lost already. */
int group_losses_left(const struct raft_view *v);
/* Whether some standby masters have yet to become voters. */
bool group_is_forming(const struct raft_view *v);
/* "good"; "degraded": ids are assigned, but something needs an operator; "down".  Static. */
const char *group_health(const struct raft_view *v);

/* What stops without a majority of the masters, for all four interfaces: a clause without a full stop.  Static. */
const char *majority_loss_effects(void);

/* Adds the findings about the masters.  now_s: wall clock. */
void raft_check(const struct raft_view *v, uint64_t now_s, struct findings *out);
/* Reports what is not a finding: which master is the leader and, if all is well, how many may fail. */
void raft_say_summary(const struct raft_view *v, const struct reporter *s);

#endif
