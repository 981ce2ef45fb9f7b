/* Remembers the *member* (replica) that rejected a volume's last put or last delete, so that it gets the next such write first.
 * Otherwise the other members would store and roll back every retry of a client.  Each rollback that restores a file is a new
 * version that the rejecting member lacks, so the replicas would never match, and unused erasure-coding shards would stay.
 *
 * A member is an index into w->replicas, or w->replica_count for the local replica.  A *round* is one attempt at a write.  Each
 * event loop has its own table, which only its thread uses.  Internal to volume/replica. */
#ifndef DFS_VOLUME_REPLICA_REJECTERS_H
#define DFS_VOLUME_REPLICA_REJECTERS_H

#include "volume/replica/replicate.h"

#define NO_MEMBER UINT32_MAX

/* Returns a member whose rejection makes the write fail, or NO_MEMBER, and prefers those that are in sync.  A member without space
 * counts only with space_decides, which means that the write cannot do without such members. */
uint32_t rejecter_find(const struct replicated_write *w, bool space_decides);
/* Remembers that `member` has rejected the write's last round.  NO_MEMBER changes nothing. */
void rejecter_note(const struct replicated_write *w, uint32_t member);
/* Forgets the member that is remembered for writes like w, after it has not rejected w. */
void rejecter_forget(const struct replicated_write *w);

/* Returns the member that must get the write's next round before the others, or NO_MEMBER. */
uint32_t rejecter_first_member(const struct replicated_write *w);
/* Whether a member is remembered for the puts of this volume. */
bool rejecter_exists_for_puts(struct vs_loop *l, uint32_t volume_id);

#endif
