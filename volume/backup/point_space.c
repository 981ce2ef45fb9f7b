/* Reads what each point needs, and chooses the volumes that are worth rewriting. */
#include "volume/backup/point_space.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "volume/backup/point_bugs.h"
#include "volume/backup/point_volume.h"

/* A volume is rewritten when so much of it is dead. */
#define DEAD_PERCENT      30u
#define DEAD_PERCENT_LOW  10u
#define DEAD_PERCENT_FULL 1u
#define METADATA_BYTES    (32u << 10) /* of a compaction */
#define SEARCH_PAUSE      20u         /* a search that has found nothing is followed by a pause of so many times its length */

struct kept_point {
    struct point point; /* without its saved parts */
    struct key_runs garbage;
};

struct reclaim {
    struct point_dir *dir;
    unsigned dead_percent;
    struct kept_point *points;
    size_t count;
    bool has_freed;

    /* For one volume: the points that list it, and then the end of its files. */
    struct volume_state *states;
    struct point_length *lengths;
    size_t state_count;
};

uint64_t point_space_free_bytes(const struct point_dir *d)
{
    struct disk_space space;

    if (disk_space(d->backup_dir.dir, &space) != 0 || space.total_bytes == 0)
        return UINT64_MAX;
    return space.free_bytes;
}

static uint64_t allocated_bytes(const struct backup_dir *backup, const struct backup_volume *volume)
{
    char path[PATH_MAX];
    struct stat st;

    if (disk_stat(backup_dir_path(backup, volume, backup_suffixes[ARRIVAL_DAT], path), &st) != 0)
        return 0;
    return (uint64_t)st.st_blocks * S_BLKSIZE;
}

bool point_space_is_low(const struct point_dir *d)
{
    const struct backup_dir *backup = &d->backup_dir;
    uint64_t free_bytes = point_space_free_bytes(d), lengths = 0, allocated = 0;

    if (d->is_full || free_bytes / 2 < d->growth_bytes)
        return true;
    for (size_t i = 0; i < backup->count; i++)
        lengths += backup->volumes[i].bytes[ARRIVAL_DAT];
    if (free_bytes >= lengths / 4)
        return false;
    for (size_t i = 0; i < backup->count; i++) /* the files may be sparse */
        allocated += allocated_bytes(backup, &backup->volumes[i]);
    return free_bytes < allocated / 4;
}

/* ---- what the points need ---- */

/* The newest point keeps its journals' garbage, because a promotion takes its volumes as they are. */
static int load_point(struct point_dir *d, struct point *listed, struct kept_point *out)
{
    int rc = point_read(d->backup_dir.dir, listed, &out->point, d->console);
    struct bytes *journals = &out->point.saved[SAVED_JOURNALS];

    listed->is_corrupt = rc == DFS_ECORRUPT; /* a read error may pass, and a corrupt point is not read again */
    if (rc == 0 && journals->n > 0 && listed->number != d->newest.number)
        rc = d->hooks->list_garbage(*journals, &out->garbage);
    free((void *)(uintptr_t)journals->p);
    *journals = BYTES_NONE;
    return rc;
}

static int load_points(struct reclaim *r)
{
    struct point_list *list = &r->dir->points;

    r->points = calloc(list->count, sizeof *r->points);
    r->states = calloc(list->count + 1, sizeof *r->states);
    r->lengths = calloc(list->count + 1, sizeof *r->lengths);
    if (r->points == NULL || r->states == NULL || r->lengths == NULL)
        return DFS_ENOMEM;
    r->count = list->count;
    for (size_t i = 0; i < r->count; i++) {
        int rc = load_point(r->dir, &list->v[i], &r->points[i]);

        if (rc != 0 && rc != DFS_ENOTFOUND) /* the operator may have removed it */
            return rc;
    }
    return 0;
}

static const struct point_volume *entry_of(const struct kept_point *kept, const struct backup_volume *volume)
{
    const struct point *p = &kept->point;

    if (p->count == 0)
        return NULL;
    const struct point_volume *entry = bsearch(&volume->id, p->volumes, p->count, sizeof *p->volumes, order_by_u32);
    return entry != NULL && entry->file_id == volume->history.file_id ? entry : NULL;
}

static int add_state(struct reclaim *r, uint64_t point_rows, const uint64_t bytes[ARRIVAL_VIF], const struct key_runs *garbage)
{
    uint64_t rows = bytes[ARRIVAL_IDX] / POINT_ROW_BYTES;

    if (r->state_count > 0 && rows < r->states[r->state_count - 1].rows)
        return DFS_ECORRUPT;
    r->states[r->state_count] = (struct volume_state){.rows = rows, .garbage = garbage};
    r->lengths[r->state_count] = (struct point_length){.point_rows = point_rows, .rows = rows, .dat_bytes = bytes[ARRIVAL_DAT]};
    r->state_count++;
    return 0;
}

/* The end counts too, because a run without a point may have appended records that the next one does not fetch again. */
static int list_states(struct reclaim *r, const struct backup_volume *volume)
{
    r->state_count = 0;
    for (const struct kept_point *p = r->points; p < r->points + r->count; p++) {
        const struct point_volume *entry = entry_of(p, volume);
        uint64_t bytes[ARRIVAL_VIF];

        if (entry == NULL)
            continue;
        if (!backup_volume_prefix(&r->dir->backup_dir, volume, entry, bytes) || add_state(r, entry->rows, bytes, &p->garbage) != 0)
            return DFS_ECORRUPT;
    }
    return add_state(r, volume->history.dropped_rows + volume->bytes[ARRIVAL_IDX] / POINT_ROW_BYTES, volume->bytes, NULL);
}

/* ---- freeing ---- */

/* A point that returned after a power cut would lack what is dropped next. */
static int sync_points(const struct backup_dir *backup)
{
    char path[PATH_MAX];

    return disk_sync_folder(points_path(backup->dir, "", path));
}

static bool is_unlisted(const struct reclaim *r, const struct backup_volume *volume)
{
    if (volume->state != VOLUME_GONE || volume->bytes[ARRIVAL_DAT] == 0 || volume->last_point == r->dir->newest.number)
        return false;
    for (size_t i = 0; i < r->count; i++)
        if (entry_of(&r->points[i], volume) != NULL)
            return false;
    return true;
}

static bool remove_volume(const struct reclaim *r, struct backup_volume *volume)
{
    const struct backup_dir *backup = &r->dir->backup_dir;
    int rc = sync_points(backup);

    CHECK(r->count == r->dir->points.count);
    if (rc == 0)
        rc = backup_dir_recover(backup, volume);
    if (rc == 0)
        rc = point_lengths_remove(backup->dir, volume);
    if (rc == 0)
        rc = backup_dir_remove(backup, volume);
    if (rc != 0)
        console_error(r->dir->console, "cannot remove volume %u: %s", volume->id, dfs_err_text(rc));
    return rc == 0;
}

static void remove_unlisted(struct reclaim *r)
{
    struct backup_dir *backup = &r->dir->backup_dir;
    size_t kept = 0;

    for (size_t i = 0; i < backup->count; i++) {
        if (is_unlisted(r, &backup->volumes[i]) && remove_volume(r, &backup->volumes[i]))
            continue;
        backup->volumes[kept++] = backup->volumes[i];
    }
    backup->count = kept;
}

static bool has_room(const struct reclaim *r, const struct live_records *records)
{
    return point_space_free_bytes(r->dir) >= records->needed_bytes + records->needed_rows * POINT_ROW_BYTES + METADATA_BYTES;
}

static int rewrite(struct reclaim *r, struct backup_volume *volume, const struct live_records *records)
{
    struct backup_dir *backup = &r->dir->backup_dir;
    int rc = sync_points(backup);

    if (rc != 0)
        return rc;
    if (has_room(r, records)) {
        rc = point_volume_compact(backup, volume, records, r->lengths, r->state_count);
        r->has_freed |= rc == 0;
        if (rc != DFS_ENOSPC) /* a quota does not show in the free space */
            return rc;
        return point_volume_punch(backup, volume, records);
    }
    uint64_t allocated = allocated_bytes(backup, volume);
    if (allocated < records->needed_bytes + allocated * r->dead_percent / 100 && volume->history.has_holes != 0 && !r->dir->is_full)
        return 0; /* little has died since it was last punched */
    rc = point_volume_punch(backup, volume, records);
    if (rc == 0 && has_room(r, records))
        rc = point_volume_compact(backup, volume, records, r->lengths, r->state_count);
    return rc;
}

static bool is_worth_rewriting(const struct reclaim *r, const struct backup_volume *volume, uint64_t needed_bytes)
{
    uint64_t bytes = volume->bytes[ARRIVAL_DAT];

    if (volume->cannot_compact || needed_bytes >= bytes)
        return false;
    if (r->dir->keep_s == 0 &&
        volume->history.source_revision != volume->history.clean_revision) /* what a vacuum or a purge has erased */
        return true;
    return volume->history.has_holes != 0 || (bytes - needed_bytes) * 100 >= bytes * r->dead_percent;
}

/* The points need at least what is live now. */
static bool is_candidate(const struct reclaim *r, const struct backup_volume *volume)
{
    return is_worth_rewriting(r, volume, volume->history.live_bytes + SUPERBLOCK_BYTES);
}

static int compact_if_worthwhile(struct reclaim *r, struct backup_volume *volume)
{
    struct live_records records;
    int rc = backup_dir_recover(&r->dir->backup_dir, volume);

    if (rc == 0)
        rc = list_states(r, volume);
    if (rc != 0)
        return rc;
    size_t first = INJECTED(POINT_BUG_COMPACT_TO_NEWEST) ? r->state_count - 1 : 0;
    rc = live_records_open(&records, &r->dir->backup_dir, volume);
    if (rc == 0 && (records.is_index_changed || records.offset_width != POINT_OFFSET_WIDTH))
        rc = DFS_ECORRUPT;
    if (rc == 0)
        rc = live_records_mark(&records, r->states + first, r->state_count - first);
    if (rc == 0 && is_worth_rewriting(r, volume, records.needed_bytes))
        rc = rewrite(r, volume, &records);
    live_records_close(&records);
    return rc;
}

static void compact_volume(struct reclaim *r, struct backup_volume *volume)
{
    int rc = compact_if_worthwhile(r, volume);
    const char *why = dfs_err_text(rc);

    volume->cannot_compact = rc == DFS_ECORRUPT || rc == DFS_ESHORT;
    if (volume->cannot_compact)
        why = "it has changed in the backup; check the disk, and run -verify";
    if (rc == DFS_EUNSUPPORTED)
        why = "there is no space for a copy, and the file system cannot punch holes";
    if (rc != 0)
        console_error(r->dir->console, "cannot compact volume %u: %s", volume->id, why);
}

/* Goes on where the last call has run out of time. */
static void compact_volumes(struct reclaim *r, uint64_t until_ms)
{
    struct point_dir *d = r->dir;

    for (size_t i = 0; i < d->backup_dir.count; i++) {
        struct backup_volume *volume = &d->backup_dir.volumes[d->next_compacted++ % d->backup_dir.count];

        if (!is_candidate(r, volume))
            continue;
        compact_volume(r, volume);
        if (!d->is_full && clock_mono_ms() >= until_ms)
            return;
    }
}

static bool may_find_space(const struct reclaim *r)
{
    const struct backup_dir *backup = &r->dir->backup_dir;

    for (size_t i = 0; i < backup->count; i++)
        if (backup->volumes[i].state == VOLUME_GONE || is_candidate(r, &backup->volumes[i]))
            return true;
    return false;
}

static void release(struct reclaim *r)
{
    for (size_t i = 0; i < r->count; i++) {
        point_release(&r->points[i].point);
        free(r->points[i].garbage.v);
    }
    free(r->points);
    free(r->states);
    free(r->lengths);
}

void point_space_reclaim(struct point_dir *d, uint64_t until_ms)
{
    struct reclaim r = {.dir = d, .dead_percent = DEAD_PERCENT};
    uint64_t began_ms = clock_mono_ms();

    CHECK(d->points.count > 0);
    if (d->is_full)
        r.dead_percent = DEAD_PERCENT_FULL;
    else if (point_space_is_low(d))
        r.dead_percent = DEAD_PERCENT_LOW;
    if ((began_ms < d->next_search_ms && !d->is_full) || !may_find_space(&r))
        return;
    int rc = load_points(&r);
    if (rc == 0) {
        remove_unlisted(&r);
        compact_volumes(&r, until_ms);
    } else {
        console_error(d->console, "no space is freed, because a recovery point cannot be read: %s", dfs_err_text(rc));
    }
    release(&r);
    d->next_search_ms = r.has_freed ? 0 : began_ms + (clock_mono_ms() - began_ms) * SEARCH_PAUSE;
}
