/* See brakes.h. */
#include "volume/engine/attic/brakes.h"

#include "needle/bytes.h"
#include "net/sys/clock.h"

/* Writers may have taken what one removal has freed, and small files do not show at all. */
#define VAIN_COUNT_MIN 2u
#define VAIN_BYTES_MIN (1u << 20)
/* Then one more is tried after a pause, which doubles. */
#define PAUSE_MS 3600000ull
#define PAUSE_DOUBLINGS 8u

/* ---- time ---- */

void brakes_set_time(struct attic_brakes *b, uint64_t time_ns)
{
    atomic_store(&b->clock_offset_ns, time_ns - clock_mono_ns());
    atomic_store(&b->jumped_ns, 0);
}

static uint64_t without_jump(const struct attic_brakes *b, uint64_t span_ns, uint64_t wall_ns)
{
    uint64_t offset_ns = atomic_load(&b->clock_offset_ns), steady_ns = clock_mono_ns() + offset_ns;

    return offset_ns != 0 && wall_ns > steady_ns && wall_ns - steady_ns > brakes_jump_ns(span_ns) ? steady_ns : wall_ns;
}

uint64_t brakes_time_ns(const struct attic_brakes *b, uint64_t span_ns)
{
    return without_jump(b, span_ns, clock_wall_ns());
}

bool brakes_follow_clock(struct attic_brakes *b, uint64_t span_ns)
{
    uint64_t wall_ns = clock_wall_ns(), jumped_ns = atomic_load(&b->jumped_ns);

    if (without_jump(b, span_ns, wall_ns) == wall_ns || (jumped_ns != 0 && clock_mono_ns() - jumped_ns >= span_ns)) {
        brakes_set_time(b, wall_ns);
        return false;
    }
    return jumped_ns == 0 && atomic_compare_exchange_strong(&b->jumped_ns, &jumped_ns, clock_mono_ns());
}

/* ---- room ---- */

bool brakes_allow_removal(struct attic_brakes *b, uint64_t free_bytes)
{
    /* The room has come late; or so much is being written that nobody can tell. */
    if (free_bytes >= b->free_bytes + b->vain_bytes / 2 || free_bytes + b->vain_bytes <= b->free_bytes)
        b->vain_bytes = b->vain_count = 0;
    return b->vain_count < VAIN_COUNT_MIN ||
           clock_mono_ms() - b->vain_ms >= PAUSE_MS << min_u64(b->vain_count - VAIN_COUNT_MIN, PAUSE_DOUBLINGS);
}

void brakes_note_removal(struct attic_brakes *b, uint64_t bytes, uint64_t free_before, uint64_t free_after)
{
    if (free_after > free_before + bytes / 2) {
        b->vain_bytes = b->vain_count = 0;
        return;
    }
    if (b->vain_bytes == 0)
        b->free_bytes = free_before;
    b->vain_bytes += bytes;
    b->vain_count += b->vain_bytes >= VAIN_BYTES_MIN;
    b->vain_ms = clock_mono_ms();
}
