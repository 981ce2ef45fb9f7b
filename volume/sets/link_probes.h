/* Finds the peers that this server cannot reach, for the leader (master/sets/links.h).  A peer is probed from the moment when a
 * write to it fails or is overdue, or the leader reports it as stopped, until it responds.  Probes use the address and the port
 * that writes use.  Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_LINK_PROBES_H
#define DFS_VOLUME_SETS_LINK_PROBES_H

#include "volume/sets/member_locations.h"

#define PROBED_PEERS_MAX 32u

struct link_probes;

/* changed() is called when link_probes_list() has a new result.  `locations` is borrowed.  DFS_ENOMEM. */
int link_probes_new(struct loop *loop, struct member_locations *locations, void (*changed)(void *arg), void *arg,
                    struct link_probes **out);
/* After the loop has ended.  NULL is allowed. */
void link_probes_free(struct link_probes *all);
/* Looks soon for contacts that have failed, and for locations that have stopped. */
void link_probes_wake(struct link_probes *all);
/* Returns the number of unreachable peers.  Their URLs are valid as long as the locations. */
size_t link_probes_list(const struct link_probes *all, char *urls[PROBED_PEERS_MAX]);

#endif
