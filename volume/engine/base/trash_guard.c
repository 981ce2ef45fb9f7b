/* The trash keeps deleted data for undo, and its files are evicted when the disk needs space. This file detects evictions that are
 * *futile* because they free no space, as when a snapshot holds the blocks, and then makes the evictions pause (trash_guard.h). */
#include "volume/engine/base/trash_guard.h"

#include "needle/bytes.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"

/* Evictions pause only after this many futile ones, which count once their files add up to this many bytes. A single one proves
 * nothing, because writers may have used the freed space, and small files have no visible effect. */
#define FUTILE_COUNT_MIN 2u
#define FUTILE_BYTES_MIN (1u << 20)
/* After FUTILE_COUNT_MIN futile evictions, one more is tried after a pause that doubles each time. */
static const struct backoff pauses = {.first_ms = 3600000, .limit_ms = 256 * 3600000};

bool trash_guard_allow_removal(struct trash_guard *b, uint64_t free_bytes)
{
    /* Forget the futile evictions if the space was freed late, or if so much is being written that the effect cannot be
     * measured. */
    if (free_bytes >= b->free_bytes + b->futile_bytes / 2 || free_bytes + b->futile_bytes <= b->free_bytes)
        b->futile_bytes = b->futile_count = 0;
    return b->futile_count < FUTILE_COUNT_MIN ||
           clock_mono_ms() - b->futile_ms >= backoff_ms(pauses, b->futile_count - FUTILE_COUNT_MIN + 1);
}

void trash_guard_note_removal(struct trash_guard *b, uint64_t bytes, uint64_t free_before, uint64_t free_after)
{
    if (free_after > free_before + bytes / 2) {
        b->futile_bytes = b->futile_count = 0;
        return;
    }
    if (b->futile_bytes == 0)
        b->free_bytes = free_before;
    b->futile_bytes += bytes;
    b->futile_count += b->futile_bytes >= FUTILE_BYTES_MIN;
    b->futile_ms = clock_mono_ms();
}
