/* Counts the results of the checks that the masters make of each other (master/sets/leader_check.h), and lets the leader ask for
 * them.
 *
 * The leader names a round in its status by the time at which it asked.  Every voter then checks every other one, and reports the
 * results with that round, so the leader knows that they are newer.  Runs on the Raft thread. */
#ifndef DFS_MASTER_RAFT_CHECK_ROUNDS_H
#define DFS_MASTER_RAFT_CHECK_ROUNDS_H

#include "master/raft/node.h"

/* Call it at each step.  A leader begins a round when it takes office, when a new failure or doubt is reported, and if the last
 * round began before wanted_ms. */
void check_rounds_step(struct node *n, uint64_t wanted_ms);

/* What the voters say about that member.  Only the leader can tell whether a pass belongs to a round from since_ms on. */
struct check_votes check_rounds_votes(const struct node *n, const struct member *m, uint64_t since_ms);
/* Whether this leader fails its check by the votes on itself, or is accused (raft_view) while its node loses large packets. */
bool check_rounds_leader_fails(const struct node *n, const struct check_votes *own);
/* Whether this master's own check of that member has failed. */
bool check_rounds_fails_here(const struct node *n, const struct member *m);
/* Zeroed unless most voters fail that member; otherwise what most of them find at each port. */
struct port_states check_rounds_evidence(const struct node *n, const struct member *m);

#endif
