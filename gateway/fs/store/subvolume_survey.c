/* Reads the row and the counters of every subvolume, a few in each step. */
#include "gateway/fs/store/subvolume_survey.h"

#include <stdio.h>

#include "gateway/client_load.h"
#include "gateway/fs/base/fs_collection.h"
#include "gateway/fs/base/fs_tenant.h"
#include "gateway/tenant_sizes.h"
#include "net/health/fs_summary.h"

#define STEP_SUBVOLUMES        128u
/* The pause grows with the work of a pass, so that surveys take a bounded share of the holder's time. */
#define PAUSE_MS               2000u
#define PAUSE_PER_SUBVOLUME_MS 3u

static_assert(sizeof((struct subvolume_usage *)NULL)->name > FS_SUBVOLUME_NAME_MAX, "a report has the whole name");

void fs_subvolume_survey_wake(const struct fs_txn *t)
{
    sweep_wake(t->holder->sweep, FS_JOB_SUBVOLUME_SURVEY, PAUSE_MS + PAUSE_PER_SUBVOLUME_MS * t->counters->subvolumes);
}

/* ---- the metrics ---- */

/* The survey of a partition's subvolumes has its index, and that of the file system itself comes after all of those. */
static_assert(2 * PARTITIONS_MAX <= TENANT_SURVEYS_MAX, "each partition has two surveys");

static struct tenant_sizes *sizes_of(const struct fs_holder *h)
{
    return client_load_sizes(h->store->load);
}

static void note_size(const struct fs_txn *t, const struct subvolume_usage *u)
{
    struct tenant_size size = {.bytes = u->bytes, .files = u->files, .quota_bytes = u->quota_bytes, .quota_files = u->quota_files};

    fs_tenant_name(t->system->entry->name, bytes_str(u->name), size.name);
    tenant_sizes_note(sizes_of(t->holder), t->holder->index, &size);
}

void fs_sizes_publish_subvolumes(const struct fs_holder *h)
{
    tenant_sizes_publish(sizes_of(h), h->index);
}

void fs_sizes_publish_system(const struct fs_holder *h)
{
    const struct fs_report *r = &h->report;
    struct tenant_size size = {.bytes = r->bytes, .files = r->files, .quota_bytes = r->quota_bytes, .quota_files = r->quota_files};

    fs_tenant_name(r->name, BYTES_NONE, size.name);
    if (r->name[0] != '\0' && !r->is_removed)
        tenant_sizes_note(sizes_of(h), PARTITIONS_MAX + h->index, &size);
    tenant_sizes_publish(sizes_of(h), PARTITIONS_MAX + h->index);
}

void fs_sizes_drop(const struct fs_holder *h)
{
    tenant_sizes_drop(sizes_of(h), h->index);
    tenant_sizes_drop(sizes_of(h), PARTITIONS_MAX + h->index);
}

/* ---- the survey ---- */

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
    if (t->system->state == FS__STATE__ACTIVE)
        note_size(t, &usage);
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
