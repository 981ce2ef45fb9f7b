/* Deleted needles become free space only after a vacuum, whose end the holder can only estimate. */
#include "gateway/fs/store/space.h"

#include "gateway/fs/store/txn.h"
#include "gateway/map/capacity.h"
#include "net/sys/clock.h"

#define FREED_BYTES_PER_MS  256u        /* by a slow vacuum, which copies a hundred times as much */
#define MARGIN_BYTES_PER_MS (16u << 10) /* large disks have large volumes, whose vacuum takes up to four minutes */

struct space_state fs_space_state(const struct fs_txn *t)
{
    const struct fs_space *space = &t->holder->space;

    return (struct space_state){.room_bytes = map_is_full(t->rows.map) ? 0 : space->room_bytes,
                                .capacity_bytes = space->capacity_bytes,
                                .awaited_bytes = space->awaited_bytes};
}

bool fs_space_is_full(const struct fs_txn *t)
{
    return fs_space_state(t).room_bytes == 0;
}

bool fs_space_rejects_names(const struct fs_txn *t)
{
    return map_is_full(t->rows.map) || map_rejects_growth(t->rows.map, MAP_ALL_ROWS);
}

bool fs_space_is_low(const struct fs_txn *t)
{
    return map_is_full(t->rows.map) || t->holder->space.room_bytes < t->holder->space.margin_bytes;
}

uint64_t fs_space_full_ms(const struct fs_txn *t)
{
    uint64_t since_ms = t->holder->space.full_since_ms;

    if (!fs_space_is_full(t) || since_ms == 0)
        return 0;
    return clock_mono_ms() - since_ms;
}

bool fs_space_is_expected(const struct fs_txn *t)
{
    if (t->holder->is_snapshot)
        return false;
    if (fs_space_is_full(t) && fs_space_full_ms(t) < FS_FULL_GRACE_MS)
        return true;
    return clock_mono_ms() < t->holder->store->room_expected_until_ms;
}

/* A store that is nearly full could not drain the queue, whose rows would then take the reserve of the journal. */
uint32_t fs_space_deferrable_bytes(const struct fs_txn *t)
{
    if (!fs_has_format_2(t) || fs_space_is_low(t) || t->counters->deferred_bytes > FS_DEFERRED_BYTES_MAX - FS_COMMIT_DATA_MAX)
        return 0;
    return t->holder->space.is_on_ssd ? FS_DEFERRABLE_BYTES : FS_INLINE_BYTES;
}

void fs_space_expect(const struct fs_txn *t, uint64_t bytes)
{
    struct fs_store *store = t->holder->store;

    if (bytes == 0)
        return;
    uint64_t now_ms = clock_mono_ms();
    uint64_t until_ms = max_u64(store->room_expected_until_ms, now_ms) + bytes / FREED_BYTES_PER_MS;
    uint64_t longest_ms = FS_FULL_GRACE_MS + t->holder->space.margin_bytes / MARGIN_BYTES_PER_MS;

    store->room_expected_until_ms = min_u64(until_ms, now_ms + longest_ms);
}
