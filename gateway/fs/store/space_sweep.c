/* Samples the free space once a second. */
#include "gateway/fs/store/space_sweep.h"

#include "gateway/fs/store/deferred.h"
#include "gateway/fs/store/trash.h"
#include "gateway/journal/space.h"
#include "net/cluster/trash_room.h"
#include "net/sys/clock.h"

#define PERIOD_MS           1000u
#define RECENT_ROOM_SAMPLES 32u /* over which a peak of the room fades */

static void sample_journal(struct fs_space *space, const struct journal *journal)
{
    space->room_bytes = journal_room_bytes(journal);
    space->margin_bytes = journal_margin_bytes(journal);
    space->recent_room_bytes -= space->recent_room_bytes / RECENT_ROOM_SAMPLES;
    if (space->room_bytes != UINT64_MAX)
        space->recent_room_bytes = max_u64(space->recent_room_bytes, space->room_bytes);
    space->capacity_bytes = journal_space_state(journal).capacity_bytes;
    space->awaited_bytes = journal_space_state(journal).awaited_bytes;
    space->pins = journal_pin_terms(journal);
    space->is_on_ssd = journal_is_on_ssd(journal);
}

static void sample(struct fs_txn *t)
{
    struct fs_space *space = &t->holder->space;

    if (t->holder->map != NULL)
        sample_journal(space, map_journal(t->holder->map));
    if (!fs_space_is_full(t))
        space->full_since_ms = 0;
    else if (space->full_since_ms == 0)
        space->full_since_ms = clock_mono_ms();
}

static void publish_deferred_bytes(struct fs_holder *h, uint64_t bytes)
{
    h->store->deferred_bytes += bytes - h->space.deferred_bytes;
    h->space.deferred_bytes = bytes;
}

/* The trash of an idle subvolume becomes excessive when others take the room. */
static void watch_subvolumes(struct fs_holder *h)
{
    struct fs_space *space = &h->space;
    bool has_halved = space->room_bytes < space->trimmed_room_bytes / 2;

    if (has_halved)
        sweep_wake(h->sweep, FS_JOB_SUBVOLUME_TRASH, 0);
    if (has_halved || space->room_bytes > space->trimmed_room_bytes)
        space->trimmed_room_bytes = space->room_bytes;
}

int fs_space_sweep(struct fs_txn *t, struct sweep_step *step)
{
    struct fs_holder *h = t->holder;

    sample(t);
    if (!fs_txn_has_system(t)) {
        publish_deferred_bytes(h, 0);
        return 0;
    }
    step->wait_ms = PERIOD_MS;
    int rc = fs_open_files_load(t);
    if (rc != 0)
        return rc;
    watch_subvolumes(h);
    enum space_level level = space_level_of(trash_room_state(fs_space_state(t), &h->space.pins, t->counters->trash_bytes));

    if (fs_space_is_low(t) || level >= SPACE_SHORT || fs_trash_is_excessive(t))
        sweep_wake(h->sweep, FS_JOB_GARBAGE, 0);
    if (fs_space_is_low(t)) {
        sweep_wake(h->sweep, FS_JOB_REMOVAL, 0);
        sweep_wake(h->sweep, FS_JOB_SUBVOLUMES, 0);
        sweep_wake(h->sweep, FS_JOB_GRANTS, 0);
    }
    publish_deferred_bytes(h, t->counters->deferred_bytes);
    if (t->system->state == FS__STATE__ACTIVE)
        fs_deferred_wake_drain(t, 1);
    if (t->system->state == FS__STATE__ACTIVE && fs_cleaning_has_work(t) && h->store->clean != NULL)
        h->store->clean(h->store->clean_arg, h->index, t->system->entry->id);
    return 0;
}
