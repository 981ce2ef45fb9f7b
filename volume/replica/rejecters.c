/* Remembers, for each volume, the replica ("member") that rejected the last put or delete. That replica gets the next write before
 * the others do, so that a second rejection leaves nothing to roll back.
 *
 * Each event loop has one hash table for puts and one for deletes. An entry with a NULL peer means the local replica. The tables
 * have no chaining: a volume replaces the entry of another that has the same slot. */
#include "volume/replica/rejecters.h"

#include "needle/check.h"
#include "needle/err.h"
#include "volume/replica/replica_call.h"

static struct rejecter *rejecter_of(struct vs_loop *l, uint32_t volume_id, bool is_delete)
{
    return &l->rejecters[is_delete][volume_id % ARRAY_LEN(l->rejecters[0])];
}

uint32_t rejecter_find(const struct replicated_write *w, bool space_decides)
{
    if (space_decides && w->local_rc == DFS_ENOSPC)
        return w->replica_count;
    for (uint32_t i = 0; i < w->replica_count; i++) {
        const struct replica_call *t = &w->replicas[i];
        if (t->rejected && !t->absent && (t->no_space ? space_decides : w->local_rc == 0))
            return i;
    }
    return NO_MEMBER;
}

/* Remembers that `member` rejected the write, unless it is a delete that is never rolled back (before.meta_only), as those of the
 * S3, disk and file gateways are. Such a delete should go to all members, because it frees space on the others even if one rejects
 * it. */
void rejecter_note(const struct replicated_write *w, uint32_t member)
{
    if (member != NO_MEMBER && w->generation != 0 && w->replica_count > 0 && !w->before.meta_only)
        *rejecter_of(w->l, w->fid.volume_id, w->is_delete) =
            (struct rejecter){w->fid.volume_id, member < w->replica_count ? w->replicas[member].peer : NULL};
}

void rejecter_forget(const struct replicated_write *w)
{
    *rejecter_of(w->l, w->fid.volume_id, w->is_delete) = (struct rejecter){0};
}

uint32_t rejecter_first_member(const struct replicated_write *w)
{
    const struct rejecter *m = rejecter_of(w->l, w->fid.volume_id, w->is_delete);
    if (m->volume_id != w->fid.volume_id || w->generation == 0 || w->rounds > 0)
        return NO_MEMBER;
    for (uint32_t i = 0; i < w->replica_count; i++)
        if (w->replicas[i].peer == m->peer)
            return i;
    return w->replica_count; /* the local replica; also chosen if the noted peer has left, so that the entry gets cleared */
}

bool rejecter_exists_for_puts(struct vs_loop *l, uint32_t volume_id)
{
    return rejecter_of(l, volume_id, false)->volume_id == volume_id;
}
