/* Samples the free space.  Deleted needles become free space only after a vacuum, whose end the holder can only estimate. */
#include "gateway/fs/store/space.h"

#include "gateway/fs/store/trash.h"
#include "net/sys/clock.h"

#define PERIOD_MS           1000u
#define FREED_BYTES_PER_MS  256u        /* by a slow vacuum, which copies a hundred times as much */
#define MARGIN_BYTES_PER_MS (16u << 10) /* large disks have large volumes, whose vacuum takes up to four minutes */

bool fs_space_is_low(const struct fs_txn *t)
{
    return map_is_full(t->rows.map) || t->holder->space.room_bytes < t->holder->space.margin_bytes;
}

uint64_t fs_space_full_ms(const struct fs_txn *t)
{
    uint64_t since_ms = t->holder->space.full_since_ms;

    if (!map_is_full(t->rows.map) || since_ms == 0)
        return 0;
    return clock_mono_ms() - since_ms;
}

bool fs_space_is_expected(const struct fs_txn *t)
{
    if (t->holder->is_snapshot)
        return false;
    if (map_is_full(t->rows.map) && fs_space_full_ms(t) < FS_FULL_GRACE_MS)
        return true;
    return clock_mono_ms() < t->holder->store->room_expected_until_ms;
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

static void sample(struct fs_txn *t)
{
    struct fs_space *space = &t->holder->space;

    if (!map_is_full(t->rows.map))
        space->full_since_ms = 0;
    else if (space->full_since_ms == 0)
        space->full_since_ms = clock_mono_ms();
    if (t->holder->map == NULL)
        return;
    const struct journal *journal = map_journal(t->holder->map);

    space->room_bytes = journal_room_bytes(journal);
    space->margin_bytes = journal_margin_bytes(journal);
    space->newest_pin = journal_newest_pin(journal);
}

int fs_space_sweep(struct fs_txn *t, struct sweep_step *step)
{
    struct fs_holder *h = t->holder;

    sample(t);
    if (!fs_txn_has_system(t))
        return 0;
    step->wait_ms = PERIOD_MS;
    int rc = fs_open_files_load(t);
    if (rc != 0)
        return rc;
    if (fs_space_is_low(t) || fs_trash_is_excessive(t))
        sweep_wake(h->sweep, FS_JOB_GARBAGE, 0);
    if (fs_space_is_low(t)) {
        sweep_wake(h->sweep, FS_JOB_REMOVAL, 0);
        sweep_wake(h->sweep, FS_JOB_GRANTS, 0);
    }
    if (t->system->state == FS__STATE__ACTIVE && fs_cleaning_has_work(t) && h->store->clean != NULL)
        h->store->clean(h->store->clean_arg, h->index, t->system->entry->id);
    return 0;
}
