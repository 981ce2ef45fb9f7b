/* Broken links between volume servers that both reach the leader.  The leader excludes one end of each, so that writes continue as
 * if that server were down (DESIGN.md, "Partial failures").  It does the same with a server whose disks are very slow,
 * or whose clock is wrong.  Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_LINKS_H
#define DFS_MASTER_SETS_LINKS_H

#include "master/sets/soft_state.h"

/* Replaces the list of peers that the server cannot reach, and the speed of its disks.  Returns whether the list is shorter. */
bool links_take_report(struct session *a, const DfsPb__SetHeartbeat *b);
/* Sets `exclusion` and its exemption in every session from the present reports, and calls changed() for each that changes. */
void links_review(struct controller *k, void (*changed)(struct session *a));

#endif
