/* Sets up the state of a partition's holder, and runs the steps of its sweep. */
#include "gateway/fs/store/holder.h"

#include <stdlib.h>

#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/open_uploads.h"
#include "gateway/fs/store/plan_scopes.h"
#include "gateway/fs/store/space_sweep.h"
#include "gateway/fs/store/subvolume_survey.h"
#include "gateway/fs/store/subvolume_sweep.h"
#include "gateway/fs/store/system.h"
#include "gateway/fs/store/trash.h"
#include "gateway/service/grants.h"
#include "gateway/service/outcome.h"
#include "net/sys/clock.h"

int fs_holder_init(struct fs_holder *h, struct fs_store *store, uint32_t index)
{
    *h = (struct fs_holder){.store = store, .index = index, .base.space.room_bytes = UINT64_MAX};
    fs_hearing_init(&h->hearing);
    fs_sharing_init(&h->sharing);
    if (index == 0)
        return 0;
    int rc = fs_leases_init(&h->leases, &store->leases);
    if (rc == 0)
        rc = fs_directory_leases_init(&h->directories);
    if (rc != 0)
        return rc;
    return fs_feed_init(&h->feed);
}

void fs_holder_release(struct fs_holder *h)
{
    h->store->deferred_bytes -= h->deferred_bytes;
    sweep_free(h->sweep);
    free(h->scopes);
    fs_sizes_drop(h);
    fs_collections_clear(&h->base);
    fs_directory_leases_release(h);
    fs_periods_release(&h->periods);
    fs_open_files_release(&h->open_files);
    fs_unnamed_release(&h->unnamed);
    fs_feed_release(&h->feed);
    fs_lock_queue_release(&h->lock_queue);
    fs_closing_locks_release(&h->closing_locks);
    fs_sharing_release(&h->sharing);
    fs_leases_release(&h->leases);
    fs_hearing_release(&h->hearing);
    fs_tenants_release(&h->tenants);
}

static int run_job(struct fs_txn *t, enum fs_job job, struct sweep_step *step)
{
    int rc = fs_txn_load_system(t);

    if (rc == 0)
        rc = fs_system_migrate(t);
    if (rc != 0)
        return rc;
    if (job == FS_JOB_GRANTS) {
        uint64_t silence_ms = fs_space_is_low_anywhere(t) ? GRANT_SHORT_SILENCE_MS : SWEEP_SILENCE_MS;

        return grants_close_silent(&t->rows, step, silence_ms);
    }
    if (job == FS_JOB_SPACE)
        return fs_space_sweep(t, step);
    if (job == FS_JOB_CLIENTS)
        return fs_clients_sweep(t, step);
    if (job == FS_JOB_SUBVOLUME_SURVEY)
        return fs_subvolume_survey(t, step);
    if (job == FS_JOB_PLANS)
        return fs_plan_scopes_sweep(t, step);
    if (job == FS_JOB_UPLOADS)
        return fs_uploads_sweep(t, step);
    t->rows.now_ms = sweep_expiry_time_ms(t->holder->store->undo_days);
    if (job == FS_JOB_GARBAGE)
        return fs_trash_sweep(t, step);
    if (job == FS_JOB_SUBVOLUMES)
        return fs_subvolumes_sweep(t, step);
    if (job == FS_JOB_SUBVOLUME_TRASH)
        return fs_trash_sweep_subvolumes(t, step);
    return fs_system_sweep(t, step);
}

int fs_holder_step(void *holder, uint32_t job, struct map_txn *map, struct sweep_step *step)
{
    struct fs_txn t;

    fs_txn_init(&t, holder, map);
    int rc = run_job(&t, job, step);
    rc = fs_txn_finish(&t, rc);
    if (job == FS_JOB_SPACE && rc != 0 && rc != DFS_EAGAIN)
        fs_periods_note_failure(&t.holder->periods);
    arena_release(&t.arena);
    return outcome_is_rejection(rc) ? DFS_ECORRUPT : rc;
}

/* The subvolumes go and return with their file system. */
static void take_report(struct fs_holder *h, const struct fs_report *report)
{
    if (report->is_removed != h->report.is_removed)
        sweep_wake(h->sweep, FS_JOB_SUBVOLUME_SURVEY, 0);
    h->report = *report;
    fs_sizes_publish_system(h);
}

static void on_pass_completed(void *holder, uint32_t job, const struct sweep_step *step)
{
    if (job == FS_JOB_GARBAGE)
        fs_trash_note_pass(holder, step);
    if (job == FS_JOB_SPACE)
        fs_periods_note_commit(&((struct fs_holder *)holder)->periods);
    if (job == FS_JOB_CLIENTS)
        take_report(holder, step->sums);
    if (job == FS_JOB_PLANS)
        fs_plan_scopes_publish(holder, step);
    if (job == FS_JOB_SUBVOLUME_SURVEY) {
        ((struct fs_holder *)holder)->subvolumes = *(const struct fullest_subvolumes *)step->sums;
        fs_sizes_publish_subvolumes(holder);
    }
}

int fs_holder_start(struct fs_holder *h, struct map *map)
{
    struct sweep_options o = {
        .loop = h->store->loop,
        .map = map,
        .service = FS_SERVICE,
        .index = h->index,
        .jobs = {[FS_JOB_GRANTS] = "close silent grants",
                 [FS_JOB_GARBAGE] = "sweep the garbage queue",
                 [FS_JOB_CLIENTS] = "count the mounts",
                 [FS_JOB_REMOVAL] = "delete the removed file system",
                 [FS_JOB_SUBVOLUMES] = "delete the removed subvolumes",
                 [FS_JOB_SUBVOLUME_SURVEY] = "find the fullest subvolumes",
                 [FS_JOB_SUBVOLUME_TRASH] = "sweep the trash of subvolumes",
                 [FS_JOB_UPLOADS] = "abort idle uploads",
                 [FS_JOB_PLANS] = "list the subvolumes for the snapshot plans",
                 [FS_JOB_SPACE] = "watch the free space"},
        .sums_bytes = max_u64(sizeof(struct fs_report), sizeof(struct fullest_subvolumes)),
        .step = fs_holder_step,
        .completed = on_pass_completed,
        .arg = h,
    };

    h->map = map;
    h->leases.inherited_until_ms = clock_mono_ms() + FS_LEASE_MS + FS_LEASE_MARGIN_MS;
    return sweep_new(&o, &h->sweep);
}
