/* Finds the possible time by which a credential was issued. */
#include "net/clock/credential_time.h"

#include "needle/bytes.h"
#include "net/clock/possible_times.h"

/* After a jump back, a credential without a date of issue is fresh if it ends within this part of the jump. */
#define FRESH_JUMP_PARTS 4u
#define FRESH_LIFE_MAX_S (7u * 86400)

struct credential_dates credential_dates_for(uint64_t life_s)
{
    struct possible_times t = clock_possible_times();
    uint64_t latest_s = t.latest_ns / NS_PER_S;
    struct credential_dates d = {.expires_s = latest_s + life_s, .doubt_s = latest_s - t.earliest_ns / NS_PER_S};

    if (d.doubt_s != 0 || t.back_from_ns != 0)
        d.issued_s = latest_s;
    return d;
}

static bool is_issued_after(struct credential_dates d, uint64_t time_s)
{
    return d.issued_s > time_s + CLOCK_TOLERANCE_S;
}

/* Whether the credential looks as if a clock that has gone back had issued it since. */
static bool is_fresh(const struct possible_times *t, struct credential_dates d)
{
    uint64_t earliest_s = t->earliest_ns / NS_PER_S;
    uint64_t jump_s = (t->back_from_ns - t->back_to_ns) / NS_PER_S;
    uint64_t life_s = min_u64(jump_s / FRESH_JUMP_PARTS, FRESH_LIFE_MAX_S);

    if (d.issued_s == 0)
        return d.expires_s <= earliest_s + life_s + d.usual_life_s;
    uint64_t skew_s = min_u64(life_s, CLOCK_TOLERANCE_S);

    return d.issued_s <= earliest_s + skew_s && d.issued_s + skew_s >= t->back_to_ns / NS_PER_S;
}

/* Whether it is valid at now_s only because the time has gone back.  Without a date of issue, it is taken to belong to
 * the time that is nearer to its end. */
static bool is_revived(const struct possible_times *t, uint64_t now_s, struct credential_dates d)
{
    uint64_t jump_s = (t->back_from_ns - t->back_to_ns) / NS_PER_S;

    if (d.expires_s <= now_s || d.expires_s > t->back_from_ns / NS_PER_S)
        return false;
    if (d.issued_s != 0)
        return is_issued_after(d, now_s + jump_s / FRESH_JUMP_PARTS);
    return d.expires_s - now_s > max_u64(jump_s / 2, d.usual_life_s);
}

/* Makes up for a later time that has turned out to be wrong. */
static uint64_t undo_correction_s(const struct possible_times *t, uint64_t now_s, struct credential_dates d)
{
    bool is_dated_too_late = d.doubt_s != 0 && is_issued_after(d, now_s);

    if (is_dated_too_late)
        return now_s + min_u64(d.doubt_s, UINT32_MAX);
    if (is_revived(t, now_s, d))
        return t->back_from_ns / NS_PER_S;
    return now_s;
}

uint64_t credential_time_s(uint64_t now_s, struct credential_dates d)
{
    struct possible_times t = clock_possible_times();
    uint64_t latest_s = t.latest_ns / NS_PER_S;
    bool is_nearer_to_latest = clock_distance(d.issued_s, latest_s) < clock_distance(d.issued_s, now_s);

    if (t.latest_ns != t.cluster_ns && is_nearer_to_latest)
        return latest_s;
    if (t.earliest_ns != t.cluster_ns && d.doubt_s == 0 && is_fresh(&t, d))
        return t.earliest_ns / NS_PER_S;
    return undo_correction_s(&t, now_s, d);
}

bool credential_has_expired(struct credential_dates d)
{
    struct possible_times t = clock_possible_times();

    return undo_correction_s(&t, t.latest_ns / NS_PER_S, d) >= d.expires_s;
}
