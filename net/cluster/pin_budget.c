/* A live needle is kept by every pin that was set after its birth.  So the cleaner leaves all needles up to the newest
 * pin that forbids a copy, and one checkpoint describes them. */
#include "net/cluster/pin_budget.h"

#include <stdlib.h>

#include "needle/bytes.h"

/* Copies stop when the room has fallen to so many quarters of a pin's peak, which the clients get. */
#define USUAL_QUARTERS      2u
/* The first pins of a journal may never go, and all dead bytes that the cleaner has tolerated so far are then due at once. */
#define FIRST_PINS_QUARTERS 3u
/* Half of a small room, spent on needles that are less than half dead, would return less than that room, and the store
 * would be full every day for ever.  So after a loan the clients get only this, until the room is at its target. */
#define RECOVERY_QUARTERS   1u
/* They get at least this, because a copy takes a whole needle. */
#define CLIENTS_BYTES_MIN   ((uint64_t)4 << 20)
/* A pin that has outlived a weekly rotation is probably meant to stay. */
#define LASTING_PIN_S       (8u * 86400)
/* Roots and probes come and go, and change the free part of the reserve by up to so much. */
#define NOISE_BYTES         ((uint64_t)1 << 20)

static uint64_t known_room_bytes(const struct pin_budget *b)
{
    return b->sample.space.room_bytes != UINT64_MAX ? b->sample.space.room_bytes : 0;
}

static uint64_t estimated_bytes(const struct pin_budget *b, const struct space_estimate *e, uint64_t reported_bytes)
{
    return b->sample.now_ms < e->until_ms ? min_u64(reported_bytes, e->bytes) : reported_bytes;
}

/* ---- the terms ---- */

static bool may_borrow(const struct pin_budget *b)
{
    if (b->sample.space.room_bytes != 0 || !b->are_pins_renewed || b->sample.now_ms < b->settles_ms)
        return false;
    if (b->has_loan && b->loan_left_bytes == 0)
        return false;
    return estimated_bytes(b, &b->lendable, b->sample.lendable_bytes) > 0;
}

static uint32_t clients_quarters(const struct pin_budget *b, const struct budget_pin *pin)
{
    if (pin->follows_loan && pin->peak_room_bytes < space_target_bytes(b->sample.space))
        return RECOVERY_QUARTERS;
    bool has_predecessor = pin->series != 0 ? b->has_snapshot_gone : b->has_other_pin_gone;

    return has_predecessor ? USUAL_QUARTERS : FIRST_PINS_QUARTERS;
}

/* The clients' share is a part of what they can write. */
static uint64_t clients_room_bytes(const struct pin_budget *b, const struct budget_pin *pin)
{
    uint64_t unusable_bytes = min_u64(b->sample.unusable_bytes, pin->peak_room_bytes);
    uint64_t share_bytes = (pin->peak_room_bytes - unusable_bytes) / 4 * clients_quarters(b, pin);

    return max_u64(unusable_bytes + share_bytes, CLIENTS_BYTES_MIN);
}

static bool permits_copy(const struct pin_budget *b, const struct budget_pin *pin, bool is_loan)
{
    uint64_t age_s = b->sample.wall_s - min_u64(b->sample.wall_s, pin->created_s);

    if (age_s >= LASTING_PIN_S && pin->outlook != PIN_ROTATING)
        return false;
    if (is_loan)
        return pin->outlook != PIN_STAYING;
    return estimated_bytes(b, &b->room, b->sample.space.room_bytes) > clients_room_bytes(b, pin);
}

static void update_terms(struct pin_budget *b)
{
    struct pin_terms terms = {.is_loan = may_borrow(b)};

    for (uint32_t i = 0; i < b->count; i++) {
        const struct budget_pin *pin = &b->pins[i];

        terms.newest = pin->checkpoint;
        terms.peak_room_bytes = max_u64(terms.peak_room_bytes, pin->peak_room_bytes);
        if (pin->outlook == PIN_ROTATING)
            terms.rotating_peak_bytes = max_u64(terms.rotating_peak_bytes, pin->peak_room_bytes);
        if (!permits_copy(b, pin, terms.is_loan)) {
            terms.spared_through = pin->checkpoint;
            terms.peak_room_bytes = 0;
        }
    }
    b->terms = terms;
}

/* ---- samples ---- */

static void await_recovery(struct pin_budget *b)
{
    b->settles_ms = b->sample.now_ms + PIN_BUDGET_SETTLE_MS;
    b->least_lendable_bytes = b->sample.lendable_bytes;
}

/* No client writes to a full store, so a new report that has fallen by about the loan includes its copies. */
static bool shows_loan(const struct pin_budget *b, const struct space_sample *sample)
{
    bool has_fallen = sample->lendable_bytes + NOISE_BYTES / 4 <= b->sample.lendable_bytes;

    return b->has_loan && has_fallen && sample->lendable_bytes <= b->loan_left_bytes + NOISE_BYTES;
}

void pin_budget_observe(struct pin_budget *b, const struct space_sample *sample)
{
    bool has_room = sample->space.room_bytes != 0;

    if (shows_loan(b, sample))
        b->lendable.until_ms = 0;
    b->sample = *sample;
    b->least_lendable_bytes = min_u64(b->least_lendable_bytes, sample->lendable_bytes);
    if (has_room || !b->is_started || sample->lendable_bytes - b->least_lendable_bytes >= NOISE_BYTES)
        await_recovery(b);
    if (has_room)
        b->has_loan = false;
    for (uint32_t i = 0; i < b->count; i++)
        b->pins[i].peak_room_bytes = max_u64(b->pins[i].peak_room_bytes, known_room_bytes(b));
    update_terms(b);
}

void pin_budget_assume_full(struct pin_budget *b, uint64_t since_s)
{
    b->settles_ms = 0;
    b->are_pins_renewed |= b->count > 0 && b->pins[b->count - 1].created_s >= since_s;
    update_terms(b);
}

/* ---- changes of the pins ---- */

static bool is_same(const struct budget_pin *x, const struct budget_pin *y)
{
    return x->checkpoint == y->checkpoint && x->name_hash == y->name_hash && x->created_s == y->created_s;
}

/* An earlier holder may have spent as much as the pins keep.  A later pin often replaces one whose space is not free
 * yet, so the room of this moment would be too low a peak.  At most, the cleaner waits until the room rises. */
static uint64_t first_peak_bytes(const struct pin_budget *b)
{
    uint64_t room_bytes = known_room_bytes(b);
    uint64_t peak_bytes = room_bytes;

    if (!b->is_started)
        peak_bytes += min_u64(b->sample.pinned_bytes, room_bytes);
    else if (b->count > 0)
        peak_bytes = max_u64(peak_bytes, b->pins[b->count - 1].peak_room_bytes / 4 * 3);
    return min_u64(peak_bytes, room_bytes / USUAL_QUARTERS * 4);
}

/* The pins of backups and checks come and go among snapshots that rotate more slowly, and say nothing against that. */
static void note_removal(const struct budget_pin *gone, struct budget_pin *pins, uint32_t older_count, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        bool is_of_series = gone->series != 0 && pins[i].series == gone->series;

        if (i >= older_count)
            pins[i].outlook = PIN_ROTATING;
        else if (is_of_series || pins[i].outlook == PIN_UNKNOWN)
            pins[i].outlook = PIN_STAYING;
    }
}

/* Gives `pins` what is known about them.  Both lists are in the order of their checkpoints, and a new pin follows the
 * others of its checkpoint.  Returns the number of pins that are in both. */
static uint32_t carry_over(struct pin_budget *b, struct budget_pin *pins, uint32_t count)
{
    const struct budget_pin *oldest_gone = NULL;
    uint32_t older_count = 0, kept = 0, at = 0;

    for (uint32_t i = 0; i < b->count; i++) {
        while (at < count && pins[at].checkpoint < b->pins[i].checkpoint)
            at++;
        if (at < count && is_same(&pins[at], &b->pins[i])) {
            pins[at++] = b->pins[i];
            kept++;
            continue;
        }
        b->has_snapshot_gone |= b->pins[i].series != 0;
        b->has_other_pin_gone |= b->pins[i].series == 0;
        if (oldest_gone == NULL) {
            oldest_gone = &b->pins[i];
            older_count = at;
        }
    }
    if (oldest_gone != NULL)
        note_removal(oldest_gone, pins, older_count, count);
    return kept;
}

/* Whether the pins that kept the needles of the last copy have gone, except those that seem to stay. */
static bool are_copies_repaid(const struct pin_budget *b)
{
    for (uint32_t i = 0; i < b->count && b->pins[i].checkpoint <= b->copied_under; i++)
        if (b->pins[i].outlook != PIN_STAYING)
            return false;
    return b->copied_under != 0;
}

void pin_budget_set_pins(struct pin_budget *b, struct budget_pin **pins, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        (*pins)[i].peak_room_bytes = first_peak_bytes(b);
        (*pins)[i].follows_loan = b->has_loan;
    }
    uint32_t kept = carry_over(b, *pins, count);

    b->are_pins_renewed |= b->has_had_pins && kept < count;
    if (!b->is_started && count > 0) {
        b->has_snapshot_gone = true;
        b->has_other_pin_gone = true;
    }
    b->has_had_pins |= count > 0;
    b->is_started = true;
    free(b->pins);
    b->pins = *pins;
    b->count = count;
    *pins = NULL;
    if (are_copies_repaid(b)) {
        b->copied_under = 0;
        b->room.until_ms = 0;
        b->lendable.until_ms = 0;
        b->has_loan = false;
        await_recovery(b);
    }
    update_terms(b);
}

/* ---- copies ---- */

/* How many cleaners like this one the store could hold.  They see the same figures, and may all be copying now. */
static uint64_t possible_cleaners(const struct pin_budget *b, uint64_t own_bytes)
{
    uint64_t share_bytes = own_bytes + b->sample.pinned_bytes + 1;

    return max_u64((space_used_bytes(b->sample.space) + share_bytes / 4) / share_bytes, 1);
}

static void lower_estimate(const struct pin_budget *b, struct space_estimate *e, uint64_t reported_bytes, uint64_t bytes)
{
    uint64_t before_bytes = estimated_bytes(b, e, reported_bytes);

    e->bytes = before_bytes - min_u64(before_bytes, bytes);
    e->until_ms = b->sample.now_ms + PIN_BUDGET_LAG_MS;
}

/* A loan is limited to what was lendable at its start.  What is freed later goes to the clients. */
static void borrow(struct pin_budget *b, uint64_t bytes)
{
    if (!b->has_loan)
        b->loan_left_bytes = b->sample.lendable_bytes;
    b->has_loan = true;
    b->loan_left_bytes -= min_u64(b->loan_left_bytes, bytes);
}

void pin_budget_spend(struct pin_budget *b, uint64_t bytes, uint64_t own_bytes)
{
    uint64_t total_bytes = bytes * possible_cleaners(b, max_u64(own_bytes, bytes));

    if (b->terms.is_loan) {
        borrow(b, bytes);
        lower_estimate(b, &b->lendable, b->sample.lendable_bytes, total_bytes);
    } else {
        lower_estimate(b, &b->room, b->sample.space.room_bytes, total_bytes);
    }
    b->copied_under = b->terms.newest;
    update_terms(b);
}

void pin_budget_release(struct pin_budget *b)
{
    free(b->pins);
    *b = (struct pin_budget){0};
}
