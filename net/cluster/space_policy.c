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
#define WASTE_PER_ROOM     2.0
#define VICTIM_PER_AVERAGE 2.0

#define RELEASE_BYTES_MIN ((uint64_t)4 << 20)
#define RELEASE_BYTES_MAX ((uint64_t)1 << 30)

/* Pinned needles are cleaned only while this share of the peak room is left, which the clients get. */
#define CLIENTS_ROOM_SHARE 0.5
/* A pin that has outlived a weekly rotation is probably meant to stay. */
#define LASTING_PIN_S      (8u * 86400)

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

static uint64_t used_bytes(struct space_state s)
{
    return s.capacity_bytes - min_u64(s.room_bytes, s.capacity_bytes);
}

double space_dead_share(struct space_state s)
{
    double room_per_used = (double)s.room_bytes / (double)(used_bytes(s) + 1);

    return fmax(VICTIM_PER_AVERAGE * WASTE_PER_ROOM * room_per_used, 1.0 / SPACE_DEAD_DIVISOR_MAX);
}

double space_waste_per_room(struct space_state s, uint64_t own_bytes)
{
    if (used_bytes(s) <= own_bytes)
        return WASTE_PER_ROOM;
    return WASTE_PER_ROOM * (double)own_bytes / (double)used_bytes(s);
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

void pin_watch_update(struct pin_watch *w, uint64_t checkpoint, uint64_t room_bytes)
{
    if (checkpoint != w->checkpoint) {
        w->has_rotated = w->checkpoint != 0 && checkpoint > w->checkpoint;
        w->checkpoint = checkpoint;
        /* The space of the pin that has gone is not free yet, so the room of this moment would be far too low a peak. */
        w->peak_room_bytes = w->has_rotated ? w->peak_room_bytes / 4 * 3 : 0;
    }
    if (room_bytes != UINT64_MAX)
        w->peak_room_bytes = max_u64(w->peak_room_bytes, room_bytes);
}

static bool may_spend_room(const struct pin_watch *w, struct space_state s)
{
    return (double)s.room_bytes > CLIENTS_ROOM_SHARE * (double)w->peak_room_bytes;
}

/* A store holds the most if the dead bytes about equal the room of one period.  Two thirds of that room permit a little more, since
 * cleaning too much in advance costs more room than cleaning too little. */
static struct cleaning_terms advance_terms(struct space_state s, const struct pin_watch *w, uint64_t spared_through)
{
    uint64_t peak_bytes = max_u64(w->peak_room_bytes, s.room_bytes);

    s.room_bytes = peak_bytes - peak_bytes / 3;
    s.capacity_bytes -= min_u64(s.capacity_bytes, peak_bytes / 3);
    return (struct cleaning_terms){.space = s, .spared_through = spared_through, .is_advance = true};
}

struct cleaning_terms space_cleaning_terms(struct space_state s, const struct pin_watches *pins, uint64_t own_bytes)
{
    bool is_oldest_lasting = !pins->oldest.has_rotated && pins->oldest_age_s >= LASTING_PIN_S;

    if (pins->newest.checkpoint == 0 || s.room_bytes >= max_u64(own_bytes, space_target_bytes(s)))
        return (struct cleaning_terms){.space = s};
    if (!is_oldest_lasting && may_spend_room(&pins->oldest, s))
        return advance_terms(s, &pins->oldest, 0);
    if (pins->newest.checkpoint != pins->oldest.checkpoint && pins->newest.has_rotated && may_spend_room(&pins->newest, s))
        return advance_terms(s, &pins->newest, pins->oldest.checkpoint);
    return (struct cleaning_terms){.space = s, .spared_through = pins->newest.checkpoint};
}
