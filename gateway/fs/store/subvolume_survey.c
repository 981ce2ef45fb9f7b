/* Reads the row and the counters of every subvolume, a few in each step. */
#include "gateway/fs/store/subvolume_survey.h"

#include <stdio.h>

#include "gateway/fs/base/fs_collection.h"
#include "net/health/fs_summary.h"

#define STEP_SUBVOLUMES        128u
/* The pause grows with the work of a pass, so that surveys take a bounded share of the holder's time. */
#define PAUSE_MS               2000u
#define PAUSE_PER_SUBVOLUME_MS 3u

_Static_assert(sizeof((struct subvolume_usage *)NULL)->name > FS_SUBVOLUME_NAME_MAX, "a report has the whole name");

void fs_subvolume_survey_wake(const struct fs_txn *t)
{
    sweep_wake(t->holder->sweep, FS_JOB_SUBVOLUME_SURVEY, PAUSE_MS + PAUSE_PER_SUBVOLUME_MS * t->counters->subvolumes);
}

static int visit(struct fs_txn *t, struct bytes key, struct bytes value, struct fullest_subvolumes *out)
{
    struct row_key k;
    Fs__Subvolume *row;
    Fs__Counters *counters;
    int rc = fs_subvolume_decode(&t->arena, key, value, &row);

    if (rc != 0)
        return rc;
    fs_collections_note(t, row);
    if (row->state != FS__STATE__ACTIVE)
        return 0;
    rc = txn_get(&t->rows, row_of_number(&k, FS_ROW_SUBVOLUME_COUNTERS, row->id), &fs__counters__descriptor, &counters);
    if (rc != 0)
        return rc;
    if (counters == NULL)
        return DFS_ECORRUPT;
    struct subvolume_usage usage = {
        .bytes = counters->bytes, .files = counters->files, .quota_bytes = row->quota_bytes, .quota_files = row->quota_files};

    snprintf(usage.name, sizeof usage.name, "%s", row->name);
    snprintf(usage.collection, sizeof usage.collection, "%s", fs_current_collection(t->system, row));
    fullest_subvolumes_add(out, &usage);
    return 0;
}

int fs_subvolume_survey(struct fs_txn *t, struct sweep_step *step)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;

    if (!fs_txn_has_system(t) || !t->system->has_subvolumes)
        return 0;
    int rc = sweep_scan(t->rows.map, row_begin(&k, FS_ROW_SUBVOLUME), step, &cursor);

    for (uint32_t visited = 0; rc == 0; visited++) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        if (visited == min_u64(step->limit, STEP_SUBVOLUMES))
            return sweep_continue_at(step, key);
        rc = fs_txn_defer(t, visit(t, key, value, step->sums));
        if (rc == DFS_ECORRUPT)
            return sweep_fail_at(step, key, visited, rc);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
