/* Samples the free space once a second. */
#include "gateway/fs/store/space_sweep.h"

#include "gateway/fs/store/trash.h"
#include "net/sys/clock.h"

#define PERIOD_MS 1000u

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
