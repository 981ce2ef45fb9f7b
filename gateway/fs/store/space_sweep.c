/* Samples the free space once a second. */
#include "gateway/fs/store/space_sweep.h"

#include "gateway/fs/store/deferred.h"
#include "gateway/fs/store/plan_scopes.h"
#include "gateway/fs/store/trash.h"
#include "gateway/journal/space.h"
#include "net/cluster/trash_room.h"
#include "net/sys/clock.h"

#define PERIOD_MS 1000u

static void sample(const struct fs_txn *t, struct fs_collection *c)
{
    fs_collection_sample(t, c);
    if (!fs_space_is_full(t, c))
        c->space.full_since_ms = 0;
    else if (c->space.full_since_ms == 0)
        c->space.full_since_ms = clock_mono_ms();
}

static void sample_all(const struct fs_txn *t)
{
    struct fs_holder *h = t->holder;

    if (t->system == NULL || t->system->state == FS__STATE__SWEPT)
        fs_collections_clear(&h->base);
    else
        fs_collections_note(t, NULL);
    FS_COLLECTIONS_EACH (h, c)
        sample(t, c);
    if (h->map == NULL)
        return;
    const struct journal *journal = map_journal(h->map);

    h->is_on_ssd = journal_is_on_ssd(journal);
    h->has_room_for_rows = !journal_stays_full(journal) && space_level_of(journal_data_space(journal)) < SPACE_SHORT;
}

static void publish_deferred_bytes(struct fs_holder *h, uint64_t bytes)
{
    h->store->deferred_bytes += bytes - h->deferred_bytes;
    h->deferred_bytes = bytes;
}

/* The trash of an idle subvolume becomes excessive when others take the room. */
static void watch_subvolumes(struct fs_holder *h, struct fs_space *space)
{
    bool has_halved = space->room_bytes < space->trimmed_room_bytes / 2;

    if (has_halved)
        sweep_wake(h->sweep, FS_JOB_SUBVOLUME_TRASH, 0);
    if (has_halved || space->room_bytes > space->trimmed_room_bytes)
        space->trimmed_room_bytes = space->room_bytes;
}

static void wake_jobs(const struct fs_txn *t, struct fs_collection *c)
{
    struct fs_holder *h = t->holder;
    struct space_state state = trash_room_state(fs_space_state(t, c), &c->space.pins, t->counters->trash_bytes);

    watch_subvolumes(h, &c->space);
    if (fs_space_is_low(t, c) || space_level_of(state) >= SPACE_SHORT)
        sweep_wake(h->sweep, FS_JOB_GARBAGE, 0);
    if (fs_space_is_low(t, c)) {
        sweep_wake(h->sweep, FS_JOB_REMOVAL, 0);
        sweep_wake(h->sweep, FS_JOB_SUBVOLUMES, 0);
        sweep_wake(h->sweep, FS_JOB_GRANTS, 0);
    }
}

int fs_space_sweep(struct fs_txn *t, struct sweep_step *step)
{
    struct fs_holder *h = t->holder;

    sample_all(t);
    int rc = fs_periods_wake(t);

    if (rc != 0)
        return rc;
    if (!fs_txn_has_system(t)) {
        publish_deferred_bytes(h, 0);
        return 0;
    }
    step->wait_ms = PERIOD_MS;
    fs_plan_scopes_poll(t);
    rc = fs_open_files_load(t);
    if (rc != 0)
        return rc;
    FS_COLLECTIONS_EACH (h, c)
        if (fs_collection_is_used(t, c))
            wake_jobs(t, c);
    if (fs_trash_is_excessive(t))
        sweep_wake(h->sweep, FS_JOB_GARBAGE, 0);
    publish_deferred_bytes(h, t->counters->deferred_bytes);
    if (t->system->state == FS__STATE__ACTIVE)
        fs_deferred_wake_drain(t, 1);
    if (t->system->state == FS__STATE__ACTIVE && fs_cleaning_has_work(t) && h->store->clean != NULL)
        h->store->clean(h->store->clean_arg, h->index, t->system->entry->id);
    return 0;
}
