/* Frees the disk space of dead records in the collections of gateways by punching holes into the .dat, which copies nothing.
 *
 * The header and the end of a record stay (needle/hole.h), so no length, index entry or digest changes. A record is punched only
 * after all of the following have been seen, in this order:
 *   1. The map has a tombstone or a later record for its key. A record never becomes live again at the same offset.
 *   2. No vacuum is running. A later one does not copy the record.
 *   3. A checkpoint covers the record, so recovery cannot take it for a torn write, and what replaced it is on the disk.
 *   4. Every read that began before step 1 has ended, and no raw copy of the volume has been active recently.
 *   5. Its header, or its entry in the version table, agrees with its index entry.
 * Nothing is recorded on disk. After a restart the dead records are found again, and those with a hole are skipped. */
#include <fcntl.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/hole.h"
#include "net/sys/clock.h"
#include "net/sys/file_system.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/raw/index_check.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/store_space.h"

/* When punching has made no progress for this long, the dead records that wait for it count as garbage for vacuum. */
#define PATIENCE_MS 60000u
/* A round stops punching after this long, so that the other volumes of the disk get their turn. */
#define ROUND_MS 1000u
/* A search for dead records looks up all large ones.  In a volume of content it waits until one in so many may have died. */
#define CONTENT_BATCH_DIVISOR 256u
/* The files of a volume in one of these states must not be changed. */
#define UNTOUCHABLE                                                                                                           \
    (VOLUME_LOADING | VOLUME_BROKEN | VOLUME_CLOSING | VOLUME_UNMOUNTED | VOLUME_OFFLINE | VOLUME_READS_ONLY)

struct round {
    struct volume *volume;
    struct volume_gen *gen;
    struct punch_state *state;
    uint64_t idx_bytes, checkpoint_bytes;
};

static struct needle_hole hole_of(const struct idx_row *row)
{
    return needle_hole_of(needle_offset_bytes(row->offset), row->size);
}

static bool may_change_files(const struct round *r)
{
    struct volume *v = r->volume;

    return (atomic_load(&v->no_write) & UNTOUCHABLE) == 0 && disk_location_no_write(v->location) == 0 &&
           !atomic_load(&v->shared->stopping) && volume_gen_peek(v) == r->gen && !deferred_is_unfinished(r->gen->deferred);
}

/* ---- collecting ---- */

/* Writer thread. */
static int find_index_end(struct volume *v, void *arg)
{
    struct round *r = arg;

    r->idx_bytes = v->idx_bytes;
    return may_change_files(r) && v->vacuum == NULL ? 0 : DFS_EBUSY;
}

static int add_entry(void *arg, const struct idx_row *row)
{
    struct punch_state *p = arg;

    if (!idx_row_deletes(row) && row->key != 0 && hole_of(row).bytes > 0) {
        if (!ARRAY_RESERVE(p->unpunched, p->cap, p->count + 1))
            return DFS_ENOMEM;
        p->unpunched[p->count++] = *row;
    }
    p->next_entry++;
    return 0;
}

/* If a vacuum replaces the .idx meanwhile, the entries are wrong, but so is the generation, and secure_dead() rejects that. */
static int read_new_entries(struct round *r)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    unsigned width = r->volume->offset_width;
    int fd = -1, rc = volume_try_on_writer(r->volume, find_index_end, r);

    if (rc == 0)
        rc = disk_open(volume_path(r->volume, ".idx", path), O_RDONLY, &fd);
    if (rc == 0)
        rc = idx_file_each(fd, width, r->state->next_entry * idx_row_bytes(width), r->idx_bytes, add_entry, r->state);
    disk_close(&fd);
    return rc;
}

/* A key that the map does not know proves nothing: the index entry may be corrupt. */
static bool is_dead(const struct round *r, struct epoch_slot *epoch, const struct idx_row *row)
{
    struct needle_value now;

    epoch_online(epoch);
    int rc = volume_gen_find(r->gen, row->key, &now);
    epoch_offline(epoch);
    return rc == 0 && (now.offset.units8 > row->offset.units8 || (now.deleted && now.offset.units8 == row->offset.units8));
}

/* Moves the dead entries to the front, and counts them. r->checkpoint_bytes becomes the end of the last one. */
static int select_dead(struct round *r, uint32_t *dead_count)
{
    struct punch_state *p = r->state;
    struct epoch_slot *epoch;
    int rc = epoch_register(r->volume->shared->epoch, &epoch);

    if (rc != 0)
        return DFS_EBUSY;
    epoch_offline(epoch);
    for (uint32_t i = 0; i < p->count; i++) {
        struct idx_row row = p->unpunched[i];

        if (!is_dead(r, epoch, &row))
            continue;
        p->unpunched[i] = p->unpunched[*dead_count];
        p->unpunched[(*dead_count)++] = row;
        r->checkpoint_bytes =
            max_u64(r->checkpoint_bytes, needle_offset_bytes(row.offset) + needle_record_bytes(r->gen->version, row.size));
    }
    epoch_unregister(r->volume->shared->epoch, epoch);
    return 0;
}

static bool checkpoint_covers(const struct round *r)
{
    const struct volume_checkpoint *c = &r->volume->ckp;

    return c->revision == r->gen->revision && c->dat_bytes >= r->checkpoint_bytes;
}

/* Writer thread. */
static int secure_dead(struct volume *v, void *arg)
{
    struct round *r = arg;

    if (!may_change_files(r) || v->vacuum != NULL)
        return DFS_EBUSY;
    int rc = checkpoint_covers(r) ? 0 : volume_index_checkpoint(v);
    return rc == 0 && !checkpoint_covers(r) ? DFS_EBUSY : rc;
}

/* Steps 1 to 3. */
static int collect_dead(struct round *r, uint64_t deleted_count)
{
    struct punch_state *p = r->state;
    uint32_t dead_count = 0;
    int rc = read_new_entries(r);

    if (rc == 0)
        rc = select_dead(r, &dead_count);
    if (rc == 0 && dead_count > 0)
        rc = volume_gen_sync_or_mark(r->gen);
    if (rc == 0 && dead_count > 0)
        rc = volume_try_on_writer(r->volume, secure_dead, r);
    if (rc != 0)
        return rc;
    p->seen_deleted_count = deleted_count;
    p->dead_count = dead_count;
    p->grace = (struct grace_period){0};
    return 0;
}

/* ---- punching ---- */

static bool raw_copy_may_continue(const struct round *r)
{
    uint64_t read_ms = atomic_load(&r->volume->raw_read_ms);
    bool is_low = atomic_load(&r->volume->location->low_space);

    return read_ms != 0 && clock_mono_ms() < read_ms + (is_low ? PUNCH_PAUSE_LOW_SPACE_MS : PUNCH_PAUSE_AFTER_RAW_MS);
}

/* Step 5. Returns DFS_ECORRUPT if the hole could reach beyond the data of this record. */
static int check_header(const struct round *r, const struct idx_row *row)
{
    uint8_t head[NEEDLE_HEADER_BYTES + 4];
    struct needle_header h;
    struct version_entry entry;
    uint32_t data_bytes;

    if (version_table_find(r->gen, row, &entry))
        return row->size - entry.data_bytes <= NEEDLE_HOLE_KEPT_BYTES ? 0 : DFS_ECORRUPT;
    int rc = volume_gen_read(r->gen, head, sizeof head, needle_offset_bytes(row->offset));

    if (rc != 0)
        return DFS_ECORRUPT;
    needle_header_decode(head, &h);
    bool agrees = idx_row_agrees(row, &h) && needle_data_bytes(r->gen->version, bytes_of(head, sizeof head), &data_bytes) == 0;
    return agrees && row->size - data_bytes <= NEEDLE_HOLE_KEPT_BYTES ? 0 : DFS_ECORRUPT;
}

/* unit_bytes is the result of disk_hole_unit_bytes(). */
static uint64_t freed_by(struct needle_hole hole, uint64_t unit_bytes)
{
    return file_range_freed((struct file_range){hole.pos, hole.bytes}, unit_bytes).bytes;
}

static bool is_punched(const struct round *r, struct needle_hole hole, uint64_t unit_bytes)
{
    return file_range_is_punched(r->gen->fd, (struct file_range){hole.pos, hole.bytes}, unit_bytes);
}

static void count_hole(struct punch_state *p, struct needle_hole hole, uint64_t unit_bytes)
{
    atomic_fetch_add(&p->punched_bytes, hole.bytes);
    atomic_fetch_add(&p->freed_bytes, freed_by(hole, unit_bytes));
}

/* A record that fails the check, or whose hole would free nothing, is left to vacuum. */
static int punch_record(const struct round *r, const struct idx_row *row, uint64_t unit_bytes)
{
    struct needle_hole hole = hole_of(row);

    if (!is_punched(r, hole, unit_bytes)) {
        if (freed_by(hole, unit_bytes) == 0 || check_header(r, row) != 0)
            return 0;
        int rc = disk_punch_hole(r->gen->fd, hole.pos, hole.bytes);
        if (rc != 0)
            return rc;
    }
    count_hole(r->state, hole, unit_bytes);
    return 0;
}

static int punch_dead(const struct round *r)
{
    struct punch_state *p = r->state;
    uint64_t until_ms = clock_mono_ms() + ROUND_MS;
    uint64_t unit_bytes = disk_hole_unit_bytes(r->gen->fd);
    struct stat st;
    int rc = disk_fstat_brief(r->gen->fd, &st);

    if (rc == 0 && !disk_mode_writable(&st))
        return DFS_EBUSY;
    while (rc == 0 && p->dead_count > 0 && clock_mono_ms() < until_ms) {
        rc = may_change_files(r) ? punch_record(r, &p->unpunched[p->dead_count - 1], unit_bytes) : DFS_EBUSY;
        if (rc == 0)
            p->unpunched[--p->dead_count] = p->unpunched[--p->count];
    }
    if (rc != DFS_EUNSUPPORTED)
        return rc;
    log_info("the file system of '%s.dat' cannot punch holes, so vacuum frees the space of deleted records", r->volume->base);
    p->unsupported = true;
    return DFS_EBUSY;
}

/* ---- a round ---- */

static bool has_new_dead(const struct round *r, const struct needle_map_stats *stats)
{
    const struct punch_state *p = r->state;

    if (volume_role(r->volume) == COLLECTION_JOURNAL_DATA || atomic_load(&r->volume->location->low_space))
        return stats->deleted_count != p->seen_deleted_count;
    return stats->deleted_count - p->seen_deleted_count > p->count / CONTENT_BATCH_DIVISOR;
}

/* DFS_EBUSY: nothing can be punched now. */
static int run(struct round *r, const struct needle_map_stats *stats)
{
    struct punch_state *p = r->state;
    int rc = 0;

    if (p->unsupported || !may_change_files(r))
        return DFS_EBUSY;
    if (p->dead_count == 0 && has_new_dead(r, stats))
        rc = collect_dead(r, stats->deleted_count);
    if (rc != 0 || p->dead_count == 0)
        return rc;
    if (!grace_period_is_over(&p->grace, &r->volume->read_sections) || raw_copy_may_continue(r))
        return DFS_EBUSY;
    ring_gate_close(&r->volume->ring_gate);
    rc = punch_dead(r);
    ring_gate_open(&r->volume->ring_gate);
    return rc;
}

static int run_and_account(struct round *r)
{
    struct punch_state *p = r->state;
    struct needle_map_stats stats;

    needle_map_stats(r->gen->map, &stats);
    int rc = run(r, &stats);
    bool is_complete = p->dead_count == 0 && !has_new_dead(r, &stats);

    if (rc == 0) {
        p->progress_ms = clock_mono_ms();
        atomic_store(&p->has_run, true);
    }
    if ((rc == 0 && is_complete) || p->unsupported)
        atomic_store(&p->is_counted, true);
    if (is_complete || p->unsupported || clock_mono_ms() - p->progress_ms >= PATIENCE_MS)
        atomic_store(&p->left_bytes, stats.deleted_bytes - min_u64(stats.deleted_bytes, atomic_load(&p->freed_bytes)));
    return rc == DFS_EBUSY || rc == DFS_EUNAVAILABLE ? 0 : rc;
}

/* Drops the entries of the dead records that have a hole already, and counts their bytes. */
static int count_holes(struct round *r)
{
    struct punch_state *p = r->state;
    uint32_t dead_count = 0;

    CHECK(p->dead_count == 0); /* the entries change their places */
    if (!file_may_have_holes(r->gen->fd))
        return 0;
    int rc = read_new_entries(r);

    if (rc == 0)
        rc = select_dead(r, &dead_count);
    uint64_t unit_bytes = disk_hole_unit_bytes(r->gen->fd);

    while (dead_count > 0) {
        struct needle_hole hole = hole_of(&p->unpunched[--dead_count]);

        if (!is_punched(r, hole, unit_bytes))
            continue;
        count_hole(p, hole, unit_bytes);
        p->unpunched[dead_count] = p->unpunched[--p->count];
    }
    return rc;
}

/* The dead records stay, so they are garbage. */
static int rest(struct round *r)
{
    struct punch_state *p = r->state;

    atomic_store(&p->has_run, false);
    if (p->progress_ms != 0 || p->dead_count != 0)
        return 0;
    int rc = count_holes(r);

    if (rc == 0) {
        p->progress_ms = clock_mono_ms();
        atomic_store(&p->is_counted, true);
    }
    return rc == DFS_EBUSY || rc == DFS_EUNAVAILABLE ? 0 : rc;
}

static int visit(struct store *s, uint32_t volume_id, bool is_content, int (*work)(struct round *r))
{
    struct round r = {.volume = store_get(s, volume_id)};
    int rc = 0;

    if (r.volume == NULL)
        return DFS_ENOVOLUME;
    enum collection_role role = volume_role(r.volume);

    if (is_content ? collection_holds_content(role) : role == COLLECTION_JOURNAL_DATA)
        r.gen = volume_gen_ref(r.volume);
    if (r.gen != NULL && r.gen->shard_set == 0) {
        r.state = &r.gen->punch;
        rc = work(&r);
    }
    volume_gen_unref(r.gen);
    volume_unref(r.volume);
    return rc;
}

int store_punch_holes(struct store *s, uint32_t volume_id)
{
    return visit(s, volume_id, false, run_and_account);
}

int store_punch_content(struct store *s, uint32_t volume_id, bool is_needed)
{
    return visit(s, volume_id, true, is_needed ? run_and_account : rest);
}
