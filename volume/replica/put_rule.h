/* Decides whether a volume's replica set has enough members (replicas) for a put, the write of a file (master/sets/DESIGN.md). A
 * put always goes to every member, so it must wait until the masters have marked an unreachable member OUT, which removes it.  A
 * member is *in sync* once its *backfill*, in which it copies the volume, has ended.  The functions keep no state; any thread. */
#ifndef DFS_VOLUME_REPLICA_PUT_RULE_H
#define DFS_VOLUME_REPLICA_PUT_RULE_H

#include "volume/sets/sets.h"

enum put_decision {
    PUT_SEND,      /* send the put to all members */
    PUT_AWAIT_OUT, /* wait for the removal of the unreachable members; enough others are in sync */
    PUT_AWAIT_IN,  /* wait for a backfill to end; enough members will be in sync then */
    PUT_REJECT,
};

/* Returns a bit for each of set->peers, the other members, that has the address of this server or of an earlier peer. That happens
 * for a moment when a server returns with another directory. A server stores one replica of a volume, so such a peer adds none. */
uint32_t put_rule_duplicates(const struct set_view *set, const char *self_url);

/* Decides what to do with a put. The local replica must be in sync. `wanted` is the number of replicas that the volume should have.
 * `unreachable` has a bit for each of set->peers that is known to be stopped, is a duplicate, or has just failed to respond. */
enum put_decision put_rule_decide(const struct set_view *set, uint32_t wanted, uint32_t unreachable);

/* Whether enough in-sync members remain for a put without the peers in `excluded`, and without the local replica unless
 * `with_local`. */
bool put_rule_can_exclude(const struct set_view *set, uint32_t wanted, uint32_t excluded, bool with_local);

#endif
