/* Deleted needles become free space only after a vacuum, whose end the holder can only estimate. */
#include "gateway/fs/store/space.h"

#include "gateway/fs/store/placement.h"
#include "gateway/map/capacity.h"
#include "net/sys/clock.h"

#define FREED_BYTES_PER_MS  256u        /* by a slow vacuum, which copies a hundred times as much */
#define MARGIN_BYTES_PER_MS (16u << 10) /* large disks have large volumes, whose vacuum takes up to four minutes */

struct space_state fs_space_state(const struct fs_txn *t, const struct fs_collection *c)
{
    return (struct space_state){.room_bytes = map_stays_full(t->rows.map) ? 0 : c->space.room_bytes,
                                .capacity_bytes = c->space.capacity_bytes,
                                .awaited_bytes = c->space.awaited_bytes};
}

bool fs_space_is_full(const struct fs_txn *t, const struct fs_collection *c)
{
    return fs_space_state(t, c).room_bytes == 0;
}

bool fs_space_rejects_names(const struct fs_txn *t)
{
    return map_is_full(t->rows.map) || map_rejects_growth(t->rows.map, MAP_ALL_ROWS);
}

bool fs_space_is_low(const struct fs_txn *t, const struct fs_collection *c)
{
    return map_stays_full(t->rows.map) || c->space.room_bytes < c->space.margin_bytes;
}

bool fs_space_is_low_anywhere(const struct fs_txn *t)
{
    FS_COLLECTIONS_EACH (t->holder, c)
        if (fs_space_is_low(t, c) && fs_collection_is_used(t, c))
            return true;
    return false;
}

uint64_t fs_space_full_ms(const struct fs_txn *t, const struct fs_collection *c)
{
    if (!fs_space_is_full(t, c) || c->space.full_since_ms == 0)
        return 0;
    return clock_mono_ms() - c->space.full_since_ms;
}

uint64_t fs_space_longest_full_ms(const struct fs_txn *t)
{
    uint64_t longest_ms = 0;

    FS_COLLECTIONS_EACH (t->holder, c)
        if (fs_collection_is_used(t, c))
            longest_ms = max_u64(longest_ms, fs_space_full_ms(t, c));
    return longest_ms;
}

/* All file systems of a gateway wait for what one of them frees in the base. */
static bool is_base(const struct fs_txn *t, const struct fs_collection *c)
{
    return c == &t->holder->base;
}

bool fs_space_is_expected(const struct fs_txn *t, const struct fs_collection *c)
{
    if (t->holder->is_snapshot)
        return false;
    if (map_is_full(t->rows.map) && !map_stays_full(t->rows.map))
        return true;
    if (fs_space_is_full(t, c) && fs_space_full_ms(t, c) < FS_FULL_GRACE_MS)
        return true;
    if (clock_mono_ms() < c->room_expected_until_ms)
        return true;
    return (is_base(t, c) || map_is_full(t->rows.map)) && clock_mono_ms() < t->holder->store->room_expected_until_ms;
}

/* A store that is nearly full could not drain the queue, whose rows would then take the reserve of the journal. */
uint32_t fs_space_deferrable_bytes(const struct fs_txn *t, const struct fs_collection *c)
{
    if (map_is_full(t->rows.map) || fs_space_is_low(t, c))
        return 0;
    if (t->counters->deferred_bytes > FS_DEFERRED_BYTES_MAX - FS_COMMIT_DATA_MAX)
        return 0;
    return t->holder->is_on_ssd ? FS_DEFERRABLE_BYTES : FS_INLINE_BYTES;
}

static void expect_in(const struct fs_txn *t, struct fs_collection *c, uint64_t bytes)
{
    uint64_t *until_ms = is_base(t, c) ? &t->holder->store->room_expected_until_ms : &c->room_expected_until_ms;
    uint64_t now_ms = clock_mono_ms();
    uint64_t longest_ms = FS_FULL_GRACE_MS + c->space.margin_bytes / MARGIN_BYTES_PER_MS;

    *until_ms = min_u64(max_u64(*until_ms, now_ms) + bytes / FREED_BYTES_PER_MS, now_ms + longest_ms);
}

void fs_space_expect(const struct fs_txn *t, const Fs__Subvolume *row, uint64_t bytes)
{
    if (bytes == 0)
        return;
    FS_COLLECTIONS_EACH (t->holder, c)
        if (fs_placement_uses(t, row, c->name))
            expect_in(t, c, bytes);
}
