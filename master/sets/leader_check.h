/* The masters check each other's HTTP and gRPC ports (port_check.h), because Raft's own messages say nothing about those.
 *
 * A check is made on suspicion: a follower's calls to the leader fail or stall, the leader asks for a round (raft/check_rounds.h),
 * or the last check of that master has failed.  No master calls a follower, so the leader also patrols them, one at a time: it
 * connects to an HTTP port every few seconds, and makes a whole check every few minutes.
 *
 * The results go to the Raft thread, with the leader's verdicts on the masters' nodes.  It passes them on, and decides who should
 * lead (raft/succession.h).
 *
 * A master also judges its own path, and reports a fault of its node (net/sys/own_fault.h): if it can connect neither to the leader
 * nor to most masters, or cannot call most volume servers (heartbeat/probes.h).  Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_LEADER_CHECK_H
#define DFS_MASTER_SETS_LEADER_CHECK_H

#include <stdint.h>

struct controller;
struct leader_check;
struct raft_cluster;
struct raft_member;
struct relay;

/* It shares the loop, the Raft cluster and the topology of the controller.  DFS_ENOMEM. */
int leader_check_new(struct controller *controller, const struct relay *relay, struct leader_check **out);
/* NULL is allowed. */
void leader_check_free(struct leader_check *k);
/* Call when the Raft view has changed. */
void leader_check_update(struct leader_check *k);

/* A call of this follower to the leader has failed, or has stalled for about a second.  Cheap. */
void leader_check_suspect(struct leader_check *k);
/* Whether that member of the view, which need not vote, has passed its last check since it started.  If not, it is checked. */
bool leader_check_reaches(struct leader_check *k, const struct raft_member *member);
/* This master cannot call most volume servers, and `address`, which is copied, is the gRPC address of one; or it is "". */
void leader_check_note_blocked(struct leader_check *k, const char *address);

/* On the leader: whether checks that began after since_ms, a time of loop_now_ms(), have an outcome other than that this master is
 * faulty.  If not, it asks for such checks.  A sole master has always passed.  Cheap. */
bool leader_check_has_passed(struct raft_cluster *raft, uint64_t since_ms);

#endif
