/* Every rule is a function of the room and the capacity alone, so that all servers and gateways agree without messages. */
#include "net/cluster/space_policy.h"

#include <math.h>

#include "needle/bytes.h"
#include "needle/check.h"

#define TARGET_DIVISOR         10u
/* Freed space shows after some seconds, in which writers would fill a tenth of a small store.  So that keeps more. */
#define SMALL_TARGET_DIVISOR   4u
#define SMALL_TARGET_BYTES_MAX ((uint64_t)128 << 20)

/* Dead bytes may take twice the room.  The emptiest unit then has about twice the average share of them. */
#define WASTE_PER_ROOM         2.0
#define VICTIM_PER_AVERAGE     2.0
/* This holds while a repair waits for room.  It may never fit, so the cost of cleaning must stay bounded. */
#define AWAITED_WASTE_PER_ROOM 0.5

#define RELEASE_BYTES_MIN ((uint64_t)4 << 20)
#define RELEASE_BYTES_MAX ((uint64_t)1 << 30)

/* A loan is spent as if this part of the capacity were free, so only on needles that are about an eighth dead or more. */
#define LOAN_ROOM_DIVISOR 32u

uint64_t space_target_bytes(struct space_state s)
{
    uint64_t least_bytes = min_u64(s.capacity_bytes / SMALL_TARGET_DIVISOR, SMALL_TARGET_BYTES_MAX);

    return max_u64(s.capacity_bytes / TARGET_DIVISOR, least_bytes);
}

enum space_level space_level_of(struct space_state s)
{
    uint64_t target_bytes = space_target_bytes(s);

    if (s.room_bytes <= target_bytes / 2)
        return SPACE_SCARCE;
    if (s.room_bytes < target_bytes)
        return SPACE_SHORT;
    return s.room_bytes < 2 * target_bytes ? SPACE_ENOUGH : SPACE_AMPLE;
}

uint64_t space_used_bytes(struct space_state s)
{
    return s.capacity_bytes - min_u64(s.room_bytes, s.capacity_bytes);
}

static double waste_per_room(struct space_state s)
{
    return s.awaited_bytes != 0 ? AWAITED_WASTE_PER_ROOM : WASTE_PER_ROOM;
}

double space_dead_share(struct space_state s)
{
    double room_per_used = (double)s.room_bytes / (double)(space_used_bytes(s) + 1);

    return fmax(VICTIM_PER_AVERAGE * waste_per_room(s) * room_per_used, 1.0 / SPACE_DEAD_DIVISOR_MAX);
}

double space_waste_per_room(struct space_state s, uint64_t own_bytes)
{
    if (space_used_bytes(s) <= own_bytes)
        return waste_per_room(s);
    return waste_per_room(s) * (double)own_bytes / (double)space_used_bytes(s);
}

/* The decline is geometric, because a trash may fill the store in hours as well as in days. */
uint64_t space_retention_ms(struct space_state s, uint64_t shortest_ms, uint64_t longest_ms)
{
    enum space_level level = space_level_of(s);

    CHECK(shortest_ms != 0 && shortest_ms <= longest_ms);
    if (level < SPACE_SHORT)
        return longest_ms;
    if (level == SPACE_SCARCE)
        return shortest_ms;
    double position = 2 * (double)s.room_bytes / (double)space_target_bytes(s) - 1;
    double factor = pow((double)longest_ms / (double)shortest_ms, position);

    return max_u64((uint64_t)((double)shortest_ms * factor), shortest_ms);
}

uint64_t space_release_bytes(struct space_state s)
{
    uint64_t target_bytes = space_target_bytes(s);
    uint64_t lacking_bytes = target_bytes - min_u64(s.room_bytes, target_bytes);

    if (s.capacity_bytes == 0)
        return RELEASE_BYTES_MAX;
    return min_u64(max_u64(lacking_bytes / 2, RELEASE_BYTES_MIN), RELEASE_BYTES_MAX);
}

/* ---- pins ---- */

/* A store holds the most if the dead bytes about equal the room of one period.  Two thirds of that room permit a little more, since
 * cleaning too much in advance costs more room than cleaning too little. */
static struct space_state advance_state(struct space_state s, const struct pin_terms *pins)
{
    uint64_t peak_bytes = max_u64(pins->peak_room_bytes, s.room_bytes);

    if (pins->is_loan) {
        s.room_bytes = s.capacity_bytes / LOAN_ROOM_DIVISOR;
        s.awaited_bytes = 0;
        return s;
    }
    s.room_bytes = peak_bytes - peak_bytes / 3;
    s.capacity_bytes -= min_u64(s.capacity_bytes, peak_bytes / 3);
    return s;
}

struct cleaning_terms space_cleaning_terms(struct space_state s, const struct pin_terms *pins, uint64_t own_bytes)
{
    struct cleaning_terms terms = {.space = s};

    if (s.room_bytes >= max_u64(own_bytes, 2 * space_target_bytes(s)))
        return terms;
    terms.spared_through = pins->spared_through;
    terms.is_advance = pins->spared_through < pins->newest;
    if (terms.is_advance)
        terms.space = advance_state(s, pins);
    return terms;
}
