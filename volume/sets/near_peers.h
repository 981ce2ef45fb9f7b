/* The order in which the in-sync peers of a replica set serve as sources.  Any thread. */
#ifndef DFS_VOLUME_SETS_NEAR_PEERS_H
#define DFS_VOLUME_SETS_NEAR_PEERS_H

#include "volume/sets/sets.h"

/* Whether that peer of the view is in this server's site (net/site.h), and is not reported as stopped. */
bool set_peer_is_near(const struct set_view *set, uint32_t peer);
/* Writes the indexes of the set->full in-sync peers, the near ones first, and returns the number of those.  In both groups, `turn`
 * chooses with whom to begin. */
uint32_t set_peers_near_first(const struct set_view *set, uint64_t turn, uint32_t out[SET_MEMBERS_MAX]);

#endif
