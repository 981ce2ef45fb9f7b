/* Judges the volume servers by the reports of their work, and excludes the faulty ones, so that writes continue as if those were
 * down (DESIGN.md, "Partial failures").  Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_LINKS_H
#define DFS_MASTER_SETS_LINKS_H

#include "master/sets/soft_state.h"

/* Replaces the list of peers with which the server's work fails, its own fault, and the speed of its disks.  Returns whether a
 * review should follow at once. */
bool links_take_report(struct session *session, const DfsPb__SetHeartbeat *b);
/* Sets the cause of the verdict, `exclusion` and its exemption in every session from the present reports, and calls changed() for
 * each whose exclusion changes. */
void links_review(struct controller *controller, void (*changed)(struct session *session));
/* Whether there is a verdict that also takes the node's partitions and leadership.  Slow disks must first prove not to be busy. */
bool links_takes_all_roles(const struct session *session);
/* Whether the node is late only because of an overload that most nodes share. */
bool links_excuses(const struct session *session);
/* Whether a shortage of CPU time could explain a report of that kind, with that detail. */
bool links_is_lateness(DfsPb__PeerFaultKind kind, const char *detail);
/* Drops all verdicts and their history, at the end of a leader epoch. */
void links_forget(struct controller *controller);

#endif
