/* Counts the ticks in which a disk has kept its callers waiting. */
#include "net/sys/disk_speed.h"

#define WINDOW_TICKS   (4000u / DISK_TICK_MS)
#define RECOVERY_TICKS (10000u / DISK_TICK_MS)

static uint32_t count_latest(uint32_t bits, uint32_t ticks)
{
    return (uint32_t)__builtin_popcount(bits & ((1u << ticks) - 1));
}

void disk_speed_note_flush(struct disk_speed_history *s, uint64_t took_ms)
{
    s->slow_probes = (uint8_t)(s->slow_probes << 1 | (took_ms >= DISK_SLOW_MS));
}

void disk_speed_tick(struct disk_speed_history *s, const struct disk_health *h)
{
    bool probe_waits = h->probe_age_ms > 0 || s->slow_probes == UINT8_MAX;
    bool flushes_wait = h->last.io[DISK_IO_FLUSH].ended < s->flushes_begun;
    bool is_blocked = probe_waits || flushes_wait || h->io_wait_ms[DISK_IO_WRITE] > 0;

    s->flushes_begun = h->last.io[DISK_IO_FLUSH].begun;
    s->blocked = s->blocked << 1 | is_blocked;
    s->probe_blocked = s->probe_blocked << 1 | probe_waits;
    if (s->speed >= DISK_RECOVERING && count_latest(s->blocked, RECOVERY_TICKS) > 0) {
        s->speed = count_latest(s->blocked, WINDOW_TICKS / 2) > 0 ? DISK_SLOW : DISK_RECOVERING;
        return;
    }
    uint32_t blocked = count_latest(s->blocked, WINDOW_TICKS);

    if (blocked >= WINDOW_TICKS / 2 && count_latest(s->probe_blocked, WINDOW_TICKS) > 0)
        s->speed = DISK_SLOW;
    else
        s->speed = blocked > 0 || __builtin_popcount(s->slow_probes) > 1 ? DISK_BUSY : DISK_FAST;
}
