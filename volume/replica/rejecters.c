/* Remembers, for each volume, the member that rejected its last put or delete, so that this member gets the next one first.
 *
 * Each loop has one table for puts and one for deletes. An entry with a NULL peer means the local replica. The tables have no
 * chaining: a volume replaces the entry of another that has the same slot. */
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

/* A gateway's delete (before.meta_only) is not noted. It is never rolled back, so it frees space on the other members even if it
 * fails. */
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
    return w->replica_count; /* also for a peer that has left the set, so that the entry is cleared */
}

bool rejecter_exists_for_puts(struct vs_loop *l, uint32_t volume_id)
{
    return rejecter_of(l, volume_id, false)->volume_id == volume_id;
}
