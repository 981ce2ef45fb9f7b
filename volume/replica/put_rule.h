/* Decides whether a managed replica set has enough members for a put (master/sets/DESIGN.md).  A put always goes to every member
 * of its generation, so it must wait until the Raft log has marked an unreachable member OUT.  Pure; any thread. */
#ifndef DFS_VOLUME_REPLICA_PUT_RULE_H
#define DFS_VOLUME_REPLICA_PUT_RULE_H

#include "volume/sets/sets.h"

enum put_decision {
    PUT_SEND,      /* to all members */
    PUT_AWAIT_OUT, /* enough members are in sync without the unreachable ones */
    PUT_AWAIT_IN,  /* enough members will be in sync when a backfill ends */
    PUT_REJECT,
};

/* Returns a bit for each of set->peers that has the address of this server or of an earlier peer. That happens for a moment when a
 * server returns with another directory. A server stores one replica of a volume, so such a peer adds no replica. */
uint32_t put_rule_duplicates(const struct set_view *set, const char *self_url);

/* `set` is the view of an in-sync member, and `wanted` the number of replicas that the volume's replication asks for.
 * `unreachable` has a bit for each of set->peers that is known to be stopped, is a duplicate, or has just failed to respond. */
enum put_decision put_rule_decide(const struct set_view *set, uint32_t wanted, uint32_t unreachable);

/* Whether enough in-sync members remain for a put without the peers in `excluded`, and without the local replica unless
 * `with_local`. */
bool put_rule_can_exclude(const struct set_view *set, uint32_t wanted, uint32_t excluded, bool with_local);

#endif
