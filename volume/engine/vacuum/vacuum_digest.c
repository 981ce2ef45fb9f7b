/* Keeps the digest state (digest/digest_state.h) correct across a vacuum. Writer thread.
 *
 * INVARIANT: a tombstone or an expired needle leaves the files only if its time is at most digest_state_keep_after() and at most
 * forgot_ns. For a managed replica, both are durable before that. */
#include "needle/err.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/vacuum/convert_digest.h"
#include "volume/engine/vacuum/vacuum_run.h"

/* Like a fetched record, a seed is valid only in the generation in which it was begun.  A backfilling replica is vacuumed only for
 * space, without which its backfill could not end. */
bool vacuum_is_in_wrong_role(const struct vacuum *r)
{
    struct replica_guard guard = digest_state_guard(r->volume->digest_state);

    if (vacuum_seeds(r))
        return !guard.backfilling || guard.generation != r->conversion->generation;
    return guard.backfilling && !r->frees_space;
}

bool vacuum_is_blocked(const struct vacuum *r)
{
    return vacuum_is_in_wrong_role(r) || digest_state_is_being_read(r->volume->digest_state);
}

int vacuum_digest_start(struct vacuum *r)
{
    struct digest_state *l = r->volume->digest_state;

    r->frees_space = r->conversion == NULL && (atomic_load(&r->volume->no_write) & VOLUME_DISK_LOW) != 0;
    if (vacuum_is_blocked(r))
        return DFS_EBUSY;
    r->reader.gen = r->gen;
    r->inherited_ns = l->kept.inherited_ns;
    r->keep_after_ns = digest_state_keep_after(l);
    if (r->conversion == NULL) {
        digest_state_marks(l, &r->marks);
        return 0;
    }
    r->rows_ns = r->newest_ns; /* a conversion reorders the entries, so no mark survives it */
    return l->kept.summed ? 0 : DFS_EBUSY;
}

int vacuum_digest_save(struct vacuum *r)
{
    struct volume *v = r->volume;
    struct digest_state *l = v->digest_state;
    struct digest_successor successor = {.named = true, .idx_bytes = r->idx_bytes, .idx_crc = r->idx_crc};

    if (vacuum_is_in_wrong_role(r) || r->forgot_ns > digest_state_keep_after(l))
        return DFS_EBUSY; /* the replica set has changed meanwhile */
    int rc = r->conversion != NULL ? convert_digest_verify(r) : 0;

    if (rc != 0)
        return rc;
    l->kept.converted |= r->conversion != NULL;
    if (!INJECTED(BUG_VACUUM_DROPS_TOMBSTONES))
        l->kept.forgot_ns = max_u64(l->kept.forgot_ns, r->forgot_ns);
    digest_state_publish(l);
    return digest_state_guard(l).generation != 0 ? volume_index_save_digest(v, &successor) : 0;
}

void vacuum_digest_publish(const struct vacuum *r)
{
    struct digest_state *l = r->volume->digest_state;
    uint64_t before = l->digest;

    for (uint32_t i = 0; i < DIGEST_BUCKETS; i++)
        digest_state_adjust(l, i, -r->expired[i]);
    if (l->digest != before) {
        l->kept.summed &= r->inherited_ns == l->kept.inherited_ns;
        l->changes++;
        l->steps_from_ns = max_u64(l->steps_from_ns, r->forgot_ns);
    }
    for (uint32_t i = 0; i < DIGEST_BUCKETS && vacuum_seeds(r); i++)
        digest_state_adjust(l, i, r->copy_digest[i] - l->kept.buckets[i]);
    if (vacuum_seeds(r) || r->newest_stub_ns > l->kept.newest_ns) /* the stub of an inherited record has the encoder's time */
        digest_state_skip_to(l, r->newest_stub_ns);
    digest_state_drop_recent(l, r->forgot_ns); /* a tombstone that cannot be sent to a peer must not win over its record */
    atomic_store(&l->lost_stubs, false);
    l->kept.marks = r->marks;
    l->entry_count = vacuum_copy_rows(r);
    l->kept.meta_sums = (struct meta_sums){.entry_count = l->entry_count, .gap_to = l->entry_count};
    digest_state_publish(l);
}
