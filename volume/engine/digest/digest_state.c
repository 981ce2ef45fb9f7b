/* Maintains the digest, the watermarks and the recent tombstone times of one replica in memory. */
#include "volume/engine/digest/digest_state.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/map/needle_map.h"

/* Flags above the 32 bits of the generation. */
#define GUARD_GIVEN (1ull << 32)
#define GUARD_BACKFILLING (1ull << 33)
#define GUARD_AWAITS (1ull << 34)

/* Returns a number that neither this process nor an earlier one has used. */
static uint64_t unique_number(void)
{
    static _Atomic uint64_t next;
    uint64_t unset = 0;

    (void)atomic_compare_exchange_strong(&next, &unset, clock_wall_ns());
    return atomic_fetch_add(&next, 1);
}

struct digest_state *digest_state_new(void)
{
    struct digest_state *state = calloc(1, sizeof *state);

    if (state != NULL)
        pthread_mutex_init(&state->lock, NULL);
    return state;
}

void digest_state_free(struct digest_state *state)
{
    CHECK(state->watches == NULL);
    key_table_clear(&state->recent);
    pthread_mutex_destroy(&state->lock);
    free(state);
}

static uint64_t sum_of_buckets(const struct digest_persistent *kept)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < DIGEST_BUCKETS; i++)
        sum += kept->buckets[i];
    return sum;
}

void digest_state_check(const struct digest_state *state)
{
    CHECK(state->digest == sum_of_buckets(&state->kept));
    CHECK(state->kept.agreed_ns <= atomic_load(&state->closed_ns));
}

void digest_state_begin(struct digest_state *state, const struct digest_persistent *kept, uint64_t entry_count)
{
    state->kept = *kept;
    state->entry_count = entry_count;
    meta_sums_skip_to(&state->kept.meta_sums, entry_count);
    state->digest = sum_of_buckets(kept);
    memset(state->steps, 0, sizeof state->steps);
    key_table_clear(&state->recent);
    state->steps_from_ns = state->recent_from_ns = kept->newest_ns;
    state->recent_drops++;
    state->opening = unique_number();
    state->opened_ns = max_u64(clock_wall_ns(), kept->newest_ns);
    atomic_store(&state->era, state->opening);
    digest_state_publish(state);
}

void digest_state_publish(struct digest_state *state)
{
    pthread_mutex_lock(&state->lock);
    state->shown = (struct replica_facts){
        .summed = state->kept.summed,
        .digest = state->kept.summed ? state->digest : 0,
        .opening = state->opening,
        .changes = state->changes,
        .newest_ns = state->kept.newest_ns,
        .agreed_ns = state->kept.agreed_ns,
        .forgot_ns = state->kept.forgot_ns,
        .opened_ns = state->opened_ns,
        .inherited_ns = state->kept.inherited_ns,
    };
    pthread_mutex_unlock(&state->lock);
}

/* ---- any thread ---- */

void digest_state_facts(struct digest_state *state, struct replica_facts *out)
{
    pthread_mutex_lock(&state->lock);
    *out = state->shown;
    pthread_mutex_unlock(&state->lock);
    out->closed_ns = atomic_load(&state->closed_ns);
}

uint64_t digest_state_guard_pack(struct replica_guard guard)
{
    return guard.generation | GUARD_GIVEN | (guard.backfilling ? GUARD_BACKFILLING : 0) | (guard.awaits ? GUARD_AWAITS : 0);
}

void digest_state_set_guard(struct digest_state *state, uint64_t packed)
{
    /* The era also changes when a backfill ends, and before the guard does: rollback entries from the backfill are invalid. */
    if (((atomic_load(&state->guard) | packed) & GUARD_BACKFILLING) != 0)
        atomic_store(&state->era, unique_number());
    atomic_store(&state->guard, packed);
}

struct replica_guard digest_state_guard(const struct digest_state *state)
{
    uint64_t packed = atomic_load(&state->guard);

    return (struct replica_guard){(uint32_t)packed, (packed & GUARD_BACKFILLING) != 0, (packed & GUARD_AWAITS) != 0};
}

void digest_state_close(struct digest_state *state, uint64_t time_ns)
{
    atomic_raise_u64(&state->closed_ns, time_ns);
}

void digest_state_hold(struct digest_state *state, uint32_t hold_ms)
{
    atomic_raise_u64(&state->held_until_ms, clock_mono_ms() + hold_ms);
}

bool digest_state_is_being_read(const struct digest_state *state)
{
    return atomic_load(&state->views) > 0 || clock_mono_ms() < atomic_load(&state->held_until_ms);
}

/* ---- versions ---- */

/* Step n ends at n * WATERMARK_STEP_NS. */
static uint64_t step_of(uint64_t time_ns)
{
    return time_ns / WATERMARK_STEP_NS + (time_ns % WATERMARK_STEP_NS != 0);
}

/* The mtime may be that of a restore. A returning replica would then discard everything written since the backup. */
static void withdraw_guess(struct digest_state *state)
{
    if (state->kept.agreed_ns != 0 || state->kept.forgot_ns != state->guessed_ns || state->last_record_ns >= state->guessed_ns)
        return;
    state->kept.forgot_ns = state->last_record_ns;
    atomic_store(&state->unsaved, true);
    digest_state_publish(state);
}

/* Runs before the agreed watermark moves or is used, so that it still has its value from when `awaits` was set. */
static void follow_guard(struct digest_state *state)
{
    bool awaits = digest_state_guard(state).awaits;

    if (atomic_load(&state->guard) == 0)
        return; /* no guard has been set since the start */
    if (awaits && !state->kept.awaiting)
        state->kept.awaited_ns = state->kept.agreed_ns;
    state->kept.awaiting = awaits;
    if (awaits && !digest_state_guard(state).backfilling)
        withdraw_guess(state);
}

static uint64_t with_margin(uint64_t watermark_ns)
{
    return watermark_ns > DIGEST_AWAIT_MARGIN_NS ? watermark_ns - DIGEST_AWAIT_MARGIN_NS : 0;
}

static void mark_end(const struct digest_state *state, struct time_marks *marks)
{
    const uint64_t pinned_ns[] = {state->kept.agreed_ns, state->kept.awaited_ns, with_margin(state->kept.awaited_ns)};

    time_marks_add(marks, (struct time_mark){state->kept.newest_ns, state->entry_count}, pinned_ns,
                   state->kept.awaiting ? ARRAY_LEN(pinned_ns) : 1);
}

void digest_state_marks(const struct digest_state *state, struct time_marks *out)
{
    *out = state->kept.marks;
    mark_end(state, out);
}

void digest_state_adjust(struct digest_state *state, uint32_t bucket, uint64_t delta)
{
    state->kept.buckets[bucket] += delta;
    state->digest += delta;
}

void digest_state_add(struct digest_state *state, uint64_t key, uint64_t time_ns, uint64_t delta)
{
    uint64_t step = step_of(time_ns), newest = step_of(state->kept.newest_ns);

    if (step > newest) {
        follow_guard(state);
        mark_end(state, &state->kept.marks);
        for (uint64_t i = 0; i < step - newest && i < DIGEST_STEPS; i++)
            state->steps[(step - i) % DIGEST_STEPS] = 0;
    }
    if (step + DIGEST_STEPS > newest)
        state->steps[step % DIGEST_STEPS] += delta;
    state->kept.in_order &= time_ns >= state->kept.newest_ns;
    state->kept.newest_ns = max_u64(state->kept.newest_ns, time_ns);
    digest_state_adjust(state, digest_bucket_of(key), delta);
    state->entry_count++;
    state->changes++;
}

void digest_state_skip_to(struct digest_state *state, uint64_t time_ns)
{
    state->kept.in_order = false;
    state->kept.newest_ns = max_u64(state->kept.newest_ns, time_ns);
    state->steps_from_ns = max_u64(state->steps_from_ns, state->kept.newest_ns);
    state->changes++;
}

void digest_state_replace(struct digest_state *state, uint64_t key, const struct needle_value *old, bool known)
{
    state->kept.summed &= known;
    for (struct digest_watch *w = state->watches; w != NULL; w = w->next) {
        if (!known)
            w->rc = DFS_ESTALE;
        if (w->rc == 0 && needle_offset_bytes(old->offset) < w->dat_bytes)
            w->rc = needle_map_put(w->replaced, key, old->offset, old->size, NULL, NULL);
    }
}

void digest_state_inherit(struct digest_state *state, uint64_t time_ns)
{
    follow_guard(state); /* every reconciliation starts here */
    if (time_ns <= state->kept.inherited_ns)
        return;
    state->kept.inherited_ns = time_ns;
    state->kept.summed = false;
    state->steps_from_ns = state->kept.newest_ns;
    for (struct digest_watch *w = state->watches; w != NULL; w = w->next)
        w->rc = DFS_ESTALE;
    atomic_store(&state->unsaved, true);
    digest_state_publish(state);
}

static void not_remembered(struct digest_state *state, uint64_t time_ns)
{
    state->recent_from_ns = max_u64(state->recent_from_ns, time_ns);
    state->recent_drops += time_ns != 0;
}

void digest_state_drop_recent(struct digest_state *state, uint64_t time_ns)
{
    not_remembered(state, key_table_drop(&state->recent, time_ns));
}

void digest_state_remember(struct digest_state *state, uint64_t key, uint64_t time_ns, bool wanted)
{
    if (!wanted && state->recent.count > 0)
        digest_state_drop_recent(state, UINT64_MAX);
    if (!wanted || key_table_set(&state->recent, key, time_ns) != 0)
        not_remembered(state, time_ns);
    if (state->recent.count < DIGEST_RECENT_MAX)
        return;
    while (state->recent.count > DIGEST_RECENT_MAX / 4 * 3)
        digest_state_drop_recent(state, key_table_mean(&state->recent));
}

/* ---- watermarks ---- */

int digest_state_at(const struct digest_state *state, uint64_t watermark_ns, uint64_t *out)
{
    uint64_t newest = step_of(state->kept.newest_ns), step = step_of(watermark_ns);

    if (!state->kept.summed)
        return DFS_ENOTFOUND;
    if (watermark_ns < state->kept.newest_ns &&
        (watermark_ns % WATERMARK_STEP_NS != 0 || watermark_ns < state->steps_from_ns || newest - step > DIGEST_STEPS))
        return DFS_ESTALE;
    *out = state->digest;
    while (step < newest)
        *out -= state->steps[++step % DIGEST_STEPS];
    return 0;
}

void digest_state_agree(struct digest_state *state, uint64_t watermark_ns)
{
    follow_guard(state);
    if (watermark_ns <= state->kept.agreed_ns)
        return;
    digest_state_close(state, watermark_ns);
    state->kept.agreed_ns = watermark_ns;
    if (watermark_ns >= state->kept.newest_ns)
        mark_end(state, &state->kept.marks);
    digest_state_drop_recent(state, watermark_ns);
    atomic_store(&state->unsaved, true);
    digest_state_publish(state);
}

uint64_t digest_state_keep_after(struct digest_state *state)
{
    if (digest_state_guard(state).generation == 0 || INJECTED(BUG_VACUUM_DROPS_TOMBSTONES))
        return UINT64_MAX;
    follow_guard(state);
    return state->kept.awaiting ? with_margin(state->kept.awaited_ns) : state->kept.agreed_ns;
}
