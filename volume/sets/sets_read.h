/* The functions that reads need in addition to sets_view(). Any thread. */
#ifndef DFS_VOLUME_SETS_SETS_READ_H
#define DFS_VOLUME_SETS_SETS_READ_H

#include "volume/sets/sets.h"

/* For this long after a volume was opened or got a set, reads wait for its role or its verification. */
#define SETS_SETTLE_MS 2000u

/* Asks all other members, with a new query, whether they know a generation after w->generation; deadline_ms is unused. done gets
 * 0 if none does, DFS_ESTALE if one does (it is being adopted), and DFS_EUNAVAILABLE if a member could not tell. */
void sets_confirm(struct sets *s, struct set_wait *w);
/* Like sets_await(), but also waits until an in-sync member is verified, and until a sole member, or an unmanaged one with
 * peers, has a lease. The wait is limited by SETS_SETTLE_MS. */
void sets_await_settled(struct sets *s, struct set_wait *w);
/* Whether the server at "host:port" failed to respond to the last query. */
bool sets_is_silent(struct sets *s, const char *url);
/* Whether this peer of a set_view does not respond to probes. */
bool sets_is_unreachable(struct sets *s, const struct peer *peer);
/* Whether the Raft log keeps replica sets, as far as this server knows. */
bool sets_in_force(struct sets *s);
/* Whether it keeps them or may have begun to, in which case volumes can move automatically. */
bool sets_may_move(struct sets *s);
/* Whether the replica must not be served even as stale: it has lost writes that a peer may still supply, or it is partial and no
 * master that keeps sets is known. */
bool sets_hides(struct sets *s, uint32_t volume_id);

#endif
