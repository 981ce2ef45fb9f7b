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
bool vacuum_is_in_wrong_role(const struct vacuum *vacuum)
{
    struct replica_guard guard = digest_state_guard(vacuum->volume->digest_state);

    if (vacuum_seeds(vacuum))
        return !guard.backfilling || guard.generation != vacuum->conversion->generation;
    return guard.backfilling && !vacuum->frees_space;
}

bool vacuum_is_blocked(const struct vacuum *vacuum)
{
    return vacuum_is_in_wrong_role(vacuum) || digest_state_is_being_read(vacuum->volume->digest_state);
}

int vacuum_digest_start(struct vacuum *vacuum)
{
    struct digest_state *state = vacuum->volume->digest_state;

    vacuum->frees_space = vacuum->conversion == NULL && (atomic_load(&vacuum->volume->no_write) & VOLUME_DISK_LOW) != 0;
    if (vacuum_is_blocked(vacuum))
        return DFS_EBUSY;
    vacuum->reader.gen = vacuum->gen;
    vacuum->inherited_ns = state->kept.inherited_ns;
    vacuum->keep_after_ns = digest_state_keep_after(state);
    if (vacuum->conversion == NULL) {
        digest_state_marks(state, &vacuum->marks);
        return 0;
    }
    vacuum->rows_ns = vacuum->newest_ns; /* a conversion reorders the entries, so no mark survives it */
    return state->kept.summed ? 0 : DFS_EBUSY;
}

int vacuum_digest_save(struct vacuum *vacuum)
{
    struct volume *v = vacuum->volume;
    struct digest_state *state = v->digest_state;
    struct digest_successor successor = {.named = true, .idx_bytes = vacuum->idx_bytes, .idx_crc = vacuum->idx_crc};

    if (vacuum_is_in_wrong_role(vacuum) || vacuum->forgot_ns > digest_state_keep_after(state))
        return DFS_EBUSY; /* the replica set has changed meanwhile */
    int rc = vacuum->conversion != NULL ? convert_digest_verify(vacuum) : 0;

    if (rc != 0)
        return rc;
    state->kept.converted |= vacuum->conversion != NULL;
    if (!INJECTED(BUG_VACUUM_DROPS_TOMBSTONES))
        state->kept.forgot_ns = max_u64(state->kept.forgot_ns, vacuum->forgot_ns);
    digest_state_publish(state);
    return digest_state_guard(state).generation != 0 ? volume_index_save_digest(v, &successor) : 0;
}

void vacuum_digest_publish(const struct vacuum *vacuum)
{
    struct digest_state *state = vacuum->volume->digest_state;
    uint64_t before = state->digest;

    for (uint32_t i = 0; i < DIGEST_BUCKETS; i++)
        digest_state_adjust(state, i, -vacuum->expired[i]);
    if (state->digest != before) {
        state->kept.summed &= vacuum->inherited_ns == state->kept.inherited_ns;
        state->changes++;
        state->steps_from_ns = max_u64(state->steps_from_ns, vacuum->forgot_ns);
    }
    for (uint32_t i = 0; i < DIGEST_BUCKETS && vacuum_seeds(vacuum); i++)
        digest_state_adjust(state, i, vacuum->copy_digest[i] - state->kept.buckets[i]);
    if (vacuum_seeds(vacuum) ||
        vacuum->newest_stub_ns > state->kept.newest_ns) /* the stub of an inherited record has the encoder's time */
        digest_state_skip_to(state, vacuum->newest_stub_ns);
    digest_state_drop_recent(state, vacuum->forgot_ns); /* a tombstone that cannot be sent to a peer must not win over its record */
    atomic_store(&state->lost_stubs, false);
    state->kept.marks = vacuum->marks;
    state->entry_count = vacuum_copy_rows(vacuum);
    state->kept.meta_sums = (struct meta_sums){.entry_count = state->entry_count, .gap_to = state->entry_count};
    digest_state_publish(state);
}
