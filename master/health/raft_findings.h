/* A view of the group as a person wants to hear it: who leads, who is missing, what one more loss would mean, what to type.
 * Pure; any thread. */
#ifndef DFS_MASTER_HEALTH_RAFT_FINDINGS_H
#define DFS_MASTER_HEALTH_RAFT_FINDINGS_H

#include "master/raft/raft_cluster.h"
#include "net/health/findings.h"

/* A member's index is as old as its last message, so a few entries less mean nothing. */
#define GROUP_BEHIND_ENTRIES 100u

/* "host:port", as operators write a master. */
struct master_name {
    char text[ADDR_TEXT_MAX];
};
/* Of an address with a gRPC port or without; "" when it is none. */
struct master_name master_name(const char *address);

/* The member at that address, or NULL; points into the view. */
const struct raft_member *member_named(const struct raft_view *v, const char *address);
/* Whether it is the leader that the view names. */
bool member_leads(const struct raft_view *v, const struct raft_member *m);
/* "leads", "follows", "votes" (while nobody leads), "stands by", "behind", "cannot write" or "down"; static. */
const char *member_state(const struct raft_view *v, const struct raft_member *m);

/* How many more voters may fail before there is no majority; negative when there is none now. */
int group_losses_left(const struct raft_view *v);
/* "good"; "degraded": ids are handed out, but something needs an operator; "down".  Static. */
const char *group_health(const struct raft_view *v);

/* Adds the findings about the masters.  now_s: wall clock. */
void raft_check(const struct raft_view *v, uint64_t now_s, struct findings *out);
/* Says what is not a finding: which master is the leader and, if all is well, how many may fail. */
void raft_say_summary(const struct raft_view *v, const struct reporter *s);

#endif
