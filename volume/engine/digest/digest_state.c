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
    struct digest_state *l = calloc(1, sizeof *l);

    if (l != NULL)
        pthread_mutex_init(&l->lock, NULL);
    return l;
}

void digest_state_free(struct digest_state *l)
{
    CHECK(l->watches == NULL);
    key_table_clear(&l->recent);
    pthread_mutex_destroy(&l->lock);
    free(l);
}

static uint64_t sum_of_buckets(const struct digest_persistent *kept)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < DIGEST_BUCKETS; i++)
        sum += kept->buckets[i];
    return sum;
}

void digest_state_check(const struct digest_state *l)
{
    CHECK(l->digest == sum_of_buckets(&l->kept));
    CHECK(l->kept.agreed_ns <= atomic_load(&l->closed_ns));
}

void digest_state_begin(struct digest_state *l, const struct digest_persistent *kept, uint64_t entry_count)
{
    l->kept = *kept;
    l->entry_count = entry_count;
    meta_sums_skip_to(&l->kept.meta_sums, entry_count);
    l->digest = sum_of_buckets(kept);
    memset(l->steps, 0, sizeof l->steps);
    key_table_clear(&l->recent);
    l->steps_from_ns = l->recent_from_ns = kept->newest_ns;
    l->recent_drops++;
    l->opening = unique_number();
    l->opened_ns = max_u64(clock_wall_ns(), kept->newest_ns);
    atomic_store(&l->era, l->opening);
    digest_state_publish(l);
}

void digest_state_publish(struct digest_state *l)
{
    pthread_mutex_lock(&l->lock);
    l->shown = (struct replica_facts){
        .summed = l->kept.summed,
        .digest = l->kept.summed ? l->digest : 0,
        .opening = l->opening,
        .changes = l->changes,
        .newest_ns = l->kept.newest_ns,
        .agreed_ns = l->kept.agreed_ns,
        .forgot_ns = l->kept.forgot_ns,
        .opened_ns = l->opened_ns,
        .inherited_ns = l->kept.inherited_ns,
    };
    pthread_mutex_unlock(&l->lock);
}

/* ---- any thread ---- */

void digest_state_facts(struct digest_state *l, struct replica_facts *out)
{
    pthread_mutex_lock(&l->lock);
    *out = l->shown;
    pthread_mutex_unlock(&l->lock);
    out->closed_ns = atomic_load(&l->closed_ns);
}

uint64_t digest_state_guard_pack(struct replica_guard guard)
{
    return guard.generation | GUARD_GIVEN | (guard.backfilling ? GUARD_BACKFILLING : 0) | (guard.awaits ? GUARD_AWAITS : 0);
}

void digest_state_set_guard(struct digest_state *l, uint64_t packed)
{
    /* The era also changes when a backfill ends, and before the guard does: rollback entries from the backfill are invalid. */
    if (((atomic_load(&l->guard) | packed) & GUARD_BACKFILLING) != 0)
        atomic_store(&l->era, unique_number());
    atomic_store(&l->guard, packed);
}

struct replica_guard digest_state_guard(const struct digest_state *l)
{
    uint64_t packed = atomic_load(&l->guard);

    return (struct replica_guard){(uint32_t)packed, (packed & GUARD_BACKFILLING) != 0, (packed & GUARD_AWAITS) != 0};
}

void digest_state_close(struct digest_state *l, uint64_t time_ns)
{
    atomic_raise_u64(&l->closed_ns, time_ns);
}

void digest_state_hold(struct digest_state *l, uint32_t hold_ms)
{
    atomic_raise_u64(&l->held_until_ms, clock_mono_ms() + hold_ms);
}

bool digest_state_is_being_read(const struct digest_state *l)
{
    return atomic_load(&l->views) > 0 || clock_mono_ms() < atomic_load(&l->held_until_ms);
}

/* ---- versions ---- */

/* Step n ends at n * WATERMARK_STEP_NS. */
static uint64_t step_of(uint64_t time_ns)
{
    return time_ns / WATERMARK_STEP_NS + (time_ns % WATERMARK_STEP_NS != 0);
}

/* The mtime may be that of a restore. A returning replica would then discard everything written since the backup. */
static void withdraw_guess(struct digest_state *l)
{
    if (l->kept.agreed_ns != 0 || l->kept.forgot_ns != l->guessed_ns || l->last_record_ns >= l->guessed_ns)
        return;
    l->kept.forgot_ns = l->last_record_ns;
    atomic_store(&l->unsaved, true);
    digest_state_publish(l);
}

/* Runs before the agreed watermark moves or is used, so that it still has its value from when `awaits` was set. */
static void follow_guard(struct digest_state *l)
{
    bool awaits = digest_state_guard(l).awaits;

    if (atomic_load(&l->guard) == 0)
        return; /* no guard has been set since the start */
    if (awaits && !l->kept.awaiting)
        l->kept.awaited_ns = l->kept.agreed_ns;
    l->kept.awaiting = awaits;
    if (awaits && !digest_state_guard(l).backfilling)
        withdraw_guess(l);
}

static uint64_t with_margin(uint64_t watermark_ns)
{
    return watermark_ns > DIGEST_AWAIT_MARGIN_NS ? watermark_ns - DIGEST_AWAIT_MARGIN_NS : 0;
}

static void mark_end(const struct digest_state *l, struct time_marks *marks)
{
    const uint64_t pinned_ns[] = {l->kept.agreed_ns, l->kept.awaited_ns, with_margin(l->kept.awaited_ns)};

    time_marks_add(marks, (struct time_mark){l->kept.newest_ns, l->entry_count}, pinned_ns,
                   l->kept.awaiting ? ARRAY_LEN(pinned_ns) : 1);
}

void digest_state_marks(const struct digest_state *l, struct time_marks *out)
{
    *out = l->kept.marks;
    mark_end(l, out);
}

void digest_state_adjust(struct digest_state *l, uint32_t bucket, uint64_t delta)
{
    l->kept.buckets[bucket] += delta;
    l->digest += delta;
}

void digest_state_add(struct digest_state *l, uint64_t key, uint64_t time_ns, uint64_t delta)
{
    uint64_t step = step_of(time_ns), newest = step_of(l->kept.newest_ns);

    if (step > newest) {
        follow_guard(l);
        mark_end(l, &l->kept.marks);
        for (uint64_t i = 0; i < step - newest && i < DIGEST_STEPS; i++)
            l->steps[(step - i) % DIGEST_STEPS] = 0;
    }
    if (step + DIGEST_STEPS > newest)
        l->steps[step % DIGEST_STEPS] += delta;
    l->kept.in_order &= time_ns >= l->kept.newest_ns;
    l->kept.newest_ns = max_u64(l->kept.newest_ns, time_ns);
    digest_state_adjust(l, digest_bucket_of(key), delta);
    l->entry_count++;
    l->changes++;
}

void digest_state_skip_to(struct digest_state *l, uint64_t time_ns)
{
    l->kept.in_order = false;
    l->kept.newest_ns = max_u64(l->kept.newest_ns, time_ns);
    l->steps_from_ns = max_u64(l->steps_from_ns, l->kept.newest_ns);
    l->changes++;
}

void digest_state_replace(struct digest_state *l, uint64_t key, const struct needle_value *old, bool known)
{
    l->kept.summed &= known;
    for (struct digest_watch *w = l->watches; w != NULL; w = w->next) {
        if (!known)
            w->rc = DFS_ESTALE;
        if (w->rc == 0 && needle_offset_bytes(old->offset) < w->dat_bytes)
            w->rc = needle_map_put(w->replaced, key, old->offset, old->size, NULL, NULL);
    }
}

void digest_state_inherit(struct digest_state *l, uint64_t time_ns)
{
    follow_guard(l); /* every reconciliation starts here */
    if (time_ns <= l->kept.inherited_ns)
        return;
    l->kept.inherited_ns = time_ns;
    l->kept.summed = false;
    l->steps_from_ns = l->kept.newest_ns;
    for (struct digest_watch *w = l->watches; w != NULL; w = w->next)
        w->rc = DFS_ESTALE;
    atomic_store(&l->unsaved, true);
    digest_state_publish(l);
}

static void not_remembered(struct digest_state *l, uint64_t time_ns)
{
    l->recent_from_ns = max_u64(l->recent_from_ns, time_ns);
    l->recent_drops += time_ns != 0;
}

void digest_state_drop_recent(struct digest_state *l, uint64_t time_ns)
{
    not_remembered(l, key_table_drop(&l->recent, time_ns));
}

void digest_state_remember(struct digest_state *l, uint64_t key, uint64_t time_ns, bool wanted)
{
    if (!wanted && l->recent.count > 0)
        digest_state_drop_recent(l, UINT64_MAX);
    if (!wanted || key_table_set(&l->recent, key, time_ns) != 0)
        not_remembered(l, time_ns);
    if (l->recent.count < DIGEST_RECENT_MAX)
        return;
    while (l->recent.count > DIGEST_RECENT_MAX / 4 * 3)
        digest_state_drop_recent(l, key_table_mean(&l->recent));
}

/* ---- watermarks ---- */

int digest_state_at(const struct digest_state *l, uint64_t watermark_ns, uint64_t *out)
{
    uint64_t newest = step_of(l->kept.newest_ns), step = step_of(watermark_ns);

    if (!l->kept.summed)
        return DFS_ENOTFOUND;
    if (watermark_ns < l->kept.newest_ns &&
        (watermark_ns % WATERMARK_STEP_NS != 0 || watermark_ns < l->steps_from_ns || newest - step > DIGEST_STEPS))
        return DFS_ESTALE;
    *out = l->digest;
    while (step < newest)
        *out -= l->steps[++step % DIGEST_STEPS];
    return 0;
}

void digest_state_agree(struct digest_state *l, uint64_t watermark_ns)
{
    follow_guard(l);
    if (watermark_ns <= l->kept.agreed_ns)
        return;
    digest_state_close(l, watermark_ns);
    l->kept.agreed_ns = watermark_ns;
    if (watermark_ns >= l->kept.newest_ns)
        mark_end(l, &l->kept.marks);
    digest_state_drop_recent(l, watermark_ns);
    atomic_store(&l->unsaved, true);
    digest_state_publish(l);
}

uint64_t digest_state_keep_after(struct digest_state *l)
{
    if (digest_state_guard(l).generation == 0 || INJECTED(BUG_VACUUM_DROPS_TOMBSTONES))
        return UINT64_MAX;
    follow_guard(l);
    return l->kept.awaiting ? with_margin(l->kept.awaited_ns) : l->kept.agreed_ns;
}
