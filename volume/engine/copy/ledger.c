#include "volume/engine/copy/ledger.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/map/needle_map.h"
#include "volume/engine/mistakes.h"

/* Above the generation. */
#define GUARD_GIVEN (1ull << 32)
#define GUARD_FILLING (1ull << 33)
#define GUARD_AWAITS (1ull << 34)

/* Never the same twice, nor one that a process before had. */
static uint64_t unique_number(void)
{
    static _Atomic uint64_t next;
    uint64_t unset = 0;

    (void)atomic_compare_exchange_strong(&next, &unset, clock_wall_ns());
    return atomic_fetch_add(&next, 1);
}

static void raise_to(_Atomic uint64_t *number, uint64_t least)
{
    uint64_t now = atomic_load(number);

    while (now < least && !atomic_compare_exchange_weak(number, &now, least))
        ;
}

struct ledger *ledger_new(void)
{
    struct ledger *l = calloc(1, sizeof *l);

    if (l != NULL)
        pthread_mutex_init(&l->lock, NULL);
    return l;
}

void ledger_free(struct ledger *l)
{
    CHECK(l->watches == NULL);
    key_table_clear(&l->recent);
    pthread_mutex_destroy(&l->lock);
    free(l);
}

static uint64_t sum_of_buckets(const struct ledger_kept *kept)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < COPY_BUCKETS; i++)
        sum += kept->buckets[i];
    return sum;
}

void ledger_check(const struct ledger *l)
{
    CHECK(l->digest == sum_of_buckets(&l->kept));
    CHECK(l->kept.agreed_ns <= atomic_load(&l->closed_ns));
}

void ledger_begin(struct ledger *l, const struct ledger_kept *kept, uint64_t rows)
{
    l->kept = *kept;
    l->rows = rows;
    labels_skip_to(&l->kept.labels, rows);
    l->digest = sum_of_buckets(kept);
    memset(l->steps, 0, sizeof l->steps);
    key_table_clear(&l->recent);
    l->steps_from_ns = l->recent_from_ns = kept->newest_ns;
    l->recent_drops++;
    l->opening = unique_number();
    l->opened_ns = max_u64(clock_wall_ns(), kept->newest_ns);
    atomic_store(&l->era, l->opening);
    ledger_show(l);
}

void ledger_show(struct ledger *l)
{
    pthread_mutex_lock(&l->lock);
    l->shown = (struct copy_facts){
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

void ledger_facts(struct ledger *l, struct copy_facts *out)
{
    pthread_mutex_lock(&l->lock);
    *out = l->shown;
    pthread_mutex_unlock(&l->lock);
    out->closed_ns = atomic_load(&l->closed_ns);
}

uint64_t ledger_guard_pack(struct copy_guard guard)
{
    return guard.generation | GUARD_GIVEN | (guard.filling ? GUARD_FILLING : 0) | (guard.awaits ? GUARD_AWAITS : 0);
}

void ledger_set_guard(struct ledger *l, uint64_t packed)
{
    /* At the end of a fill, too, and first: what was noted while it lasted is void. */
    if (((atomic_load(&l->guard) | packed) & GUARD_FILLING) != 0)
        atomic_store(&l->era, unique_number());
    atomic_store(&l->guard, packed);
}

struct copy_guard ledger_guard(const struct ledger *l)
{
    uint64_t packed = atomic_load(&l->guard);

    return (struct copy_guard){(uint32_t)packed, (packed & GUARD_FILLING) != 0, (packed & GUARD_AWAITS) != 0};
}

void ledger_close(struct ledger *l, uint64_t time_ns)
{
    raise_to(&l->closed_ns, time_ns);
}

void ledger_hold(struct ledger *l, uint32_t hold_ms)
{
    raise_to(&l->held_until_ms, clock_mono_ms() + hold_ms);
}

bool ledger_bars_vacuum(const struct ledger *l)
{
    return ledger_guard(l).filling || atomic_load(&l->views) > 0 || clock_mono_ms() < atomic_load(&l->held_until_ms);
}

/* ---- versions ---- */

/* A step ends with the multiple of COPY_CUT_STEP_NS that it is named after. */
static uint64_t step_of(uint64_t time_ns)
{
    return time_ns / COPY_CUT_STEP_NS + (time_ns % COPY_CUT_STEP_NS != 0);
}

/* The date may be that of a restore.  A copy that returns would then give up all that was written since the backup. */
static void withdraw_guess(struct ledger *l)
{
    if (l->kept.agreed_ns != 0 || l->kept.forgot_ns != l->guessed_ns || l->last_record_ns >= l->guessed_ns)
        return;
    l->kept.forgot_ns = l->last_record_ns;
    atomic_store(&l->unsaved, true);
    ledger_show(l);
}

/* Before the agreed cut moves or is relied on: so it is still the one at which the guard began to await. */
static void follow_guard(struct ledger *l)
{
    bool awaits = ledger_guard(l).awaits;

    if (atomic_load(&l->guard) == 0)
        return; /* none was given since the start */
    if (awaits && !l->kept.awaiting)
        l->kept.awaited_ns = l->kept.agreed_ns;
    l->kept.awaiting = awaits;
    if (awaits && !ledger_guard(l).filling)
        withdraw_guess(l);
}

static uint64_t with_margin(uint64_t cut_ns)
{
    return cut_ns > LEDGER_AWAIT_MARGIN_NS ? cut_ns - LEDGER_AWAIT_MARGIN_NS : 0;
}

static void mark_end(const struct ledger *l, struct time_marks *marks)
{
    const uint64_t pinned_ns[] = {l->kept.agreed_ns, l->kept.awaited_ns, with_margin(l->kept.awaited_ns)};

    time_marks_add(marks, (struct time_mark){l->kept.newest_ns, l->rows}, pinned_ns, l->kept.awaiting ? ARRAY_LEN(pinned_ns) : 1);
}

void ledger_marks(const struct ledger *l, struct time_marks *out)
{
    *out = l->kept.marks;
    mark_end(l, out);
}

void ledger_adjust(struct ledger *l, uint32_t bucket, uint64_t delta)
{
    l->kept.buckets[bucket] += delta;
    l->digest += delta;
}

void ledger_add(struct ledger *l, uint64_t key, uint64_t time_ns, uint64_t delta)
{
    uint64_t step = step_of(time_ns), newest = step_of(l->kept.newest_ns);

    if (step > newest) {
        follow_guard(l);
        mark_end(l, &l->kept.marks);
        for (uint64_t i = 0; i < step - newest && i < LEDGER_STEPS; i++)
            l->steps[(step - i) % LEDGER_STEPS] = 0;
    }
    if (step + LEDGER_STEPS > newest)
        l->steps[step % LEDGER_STEPS] += delta;
    l->kept.newest_ns = max_u64(l->kept.newest_ns, time_ns);
    ledger_adjust(l, copy_bucket_of(key), delta);
    l->rows++;
    l->changes++;
}

void ledger_replace(struct ledger *l, uint64_t key, const struct needle_value *old, bool known)
{
    l->kept.summed &= known;
    for (struct ledger_watch *w = l->watches; w != NULL; w = w->next) {
        if (!known)
            w->rc = DFS_ESTALE;
        if (w->rc == 0 && needle_offset_bytes(old->offset) < w->dat_bytes)
            w->rc = needle_map_put(w->replaced, key, old->offset, old->size, NULL, NULL);
    }
}

void ledger_inherit(struct ledger *l, uint64_t time_ns)
{
    follow_guard(l); /* each comparison begins here */
    if (time_ns <= l->kept.inherited_ns)
        return;
    l->kept.inherited_ns = time_ns;
    l->kept.summed = false;
    l->steps_from_ns = l->kept.newest_ns;
    for (struct ledger_watch *w = l->watches; w != NULL; w = w->next)
        w->rc = DFS_ESTALE;
    atomic_store(&l->unsaved, true);
    ledger_show(l);
}

static void not_remembered(struct ledger *l, uint64_t time_ns)
{
    l->recent_from_ns = max_u64(l->recent_from_ns, time_ns);
    l->recent_drops += time_ns != 0;
}

void ledger_drop_recent(struct ledger *l, uint64_t time_ns)
{
    not_remembered(l, key_table_drop(&l->recent, time_ns));
}

void ledger_remember(struct ledger *l, uint64_t key, uint64_t time_ns, bool wanted)
{
    if (!wanted && l->recent.count > 0)
        ledger_drop_recent(l, UINT64_MAX);
    if (!wanted || key_table_set(&l->recent, key, time_ns) != 0)
        not_remembered(l, time_ns);
    if (l->recent.count < LEDGER_RECENT_MAX)
        return;
    while (l->recent.count > LEDGER_RECENT_MAX / 4 * 3)
        ledger_drop_recent(l, key_table_mean(&l->recent));
}

/* ---- cuts ---- */

int ledger_digest_at(const struct ledger *l, uint64_t cut_ns, uint64_t *out)
{
    uint64_t newest = step_of(l->kept.newest_ns), step = step_of(cut_ns);

    if (!l->kept.summed)
        return DFS_ENOTFOUND;
    if (cut_ns < l->kept.newest_ns && (cut_ns % COPY_CUT_STEP_NS != 0 || cut_ns < l->steps_from_ns || newest - step > LEDGER_STEPS))
        return DFS_ESTALE;
    *out = l->digest;
    while (step < newest)
        *out -= l->steps[++step % LEDGER_STEPS];
    return 0;
}

void ledger_agree(struct ledger *l, uint64_t cut_ns)
{
    follow_guard(l);
    if (cut_ns <= l->kept.agreed_ns)
        return;
    ledger_close(l, cut_ns);
    l->kept.agreed_ns = cut_ns;
    if (cut_ns >= l->kept.newest_ns)
        mark_end(l, &l->kept.marks);
    ledger_drop_recent(l, cut_ns);
    atomic_store(&l->unsaved, true);
    ledger_show(l);
}

uint64_t ledger_keep_after(struct ledger *l)
{
    if (ledger_guard(l).generation == 0 || mistake_for_tests == MISTAKE_VACUUM_DROPS_TOMBSTONES)
        return UINT64_MAX;
    follow_guard(l);
    return l->kept.awaiting ? with_margin(l->kept.awaited_ns) : l->kept.agreed_ns;
}
