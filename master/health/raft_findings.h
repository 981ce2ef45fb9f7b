/* The health of the Raft cluster: its leader, missing masters, the effect of one more failure, and the commands that help.
 * Pure; any thread. */
#ifndef DFS_MASTER_HEALTH_RAFT_FINDINGS_H
#define DFS_MASTER_HEALTH_RAFT_FINDINGS_H

#include "master/raft/members.h"
#include "net/health/findings.h"

/* A member's index is as old as its last message, so a small lag means nothing. */
#define GROUP_BEHIND_ENTRIES 100u

/* The value of "State" in /cluster/status: "leads", "follows", "votes" (while there is no leader), "stands by", "behind",
 * "cannot write" or "down".  Static. */
const char *member_state(const struct raft_view *v, const struct raft_member *m);

/* How many more voters may fail before the quorum is lost; negative if it is lost already. */
int group_losses_left(const struct raft_view *v);
/* Whether some standby masters have yet to become voters. */
bool group_is_forming(const struct raft_view *v);
/* "good"; "degraded": ids are assigned, but something needs an operator; "down".  Static. */
const char *group_health(const struct raft_view *v);

/* Adds the findings about the masters.  now_s: wall clock. */
void raft_check(const struct raft_view *v, uint64_t now_s, struct findings *out);
/* Reports what is not a finding: which master is the leader and, if all is well, how many may fail. */
void raft_say_summary(const struct raft_view *v, const struct reporter *reporter);

#endif
