/* Reads the index entries for a scrub pass, and determines which were live when the pass began. */
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "needle/order.h"
#include "volume/engine/core/writer_inbox.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/scrub/scrub_run.h"

/* ---- on the writer ---- */

struct snapshot {
    struct scrub_run *run;
    uint64_t crc_bytes; /* length of the .idx whose CRC the writer knows */
    uint32_t crc;
};

static int see_index_end(struct volume *v, void *arg)
{
    struct scrub_run *r = arg;

    if (volume_gen_peek(v) != r->gen || atomic_load(&v->swapping))
        return DFS_ESTALE;
    volume_index_flush(v);
    r->idx.end = v->idx_bytes;
    return v->idx_fd < 0 ? DFS_EIO : v->idx_behind ? DFS_EBUSY : 0;
}

static int see_volume(struct volume *v, void *arg)
{
    struct snapshot *m = arg;
    struct scrub_run *r = m->run;
    int rc = see_index_end(v, r);

    if (rc != 0)
        return rc;
    m->crc_bytes = min_u64(v->idx_crc_bytes, v->idx_bytes);
    m->crc = v->idx_crc;
    r->entry_count = v->idx_bytes / idx_row_bytes(v->offset_width);
    r->dat.end = atomic_load(&r->gen->end);
    r->sb = v->sb;
    r->newest_ns = v->last_append_ns;
    r->inherited_ns = v->digest_state->kept.inherited_ns;
    r->summed = v->digest_state->kept.summed;
    r->meta_sums = v->digest_state->kept.meta_sums;
    for (uint32_t i = 0; i < DIGEST_BUCKETS; i++)
        r->buckets[i].kept = v->digest_state->kept.buckets[i];
    return 0;
}

/* ---- entries ---- */

static int entry_at(struct scrub_run *r, uint64_t number, struct idx_row *row)
{
    size_t width = idx_row_bytes(r->volume->offset_width);
    const uint8_t *raw;
    bool lost = false;
    int rc = direct_reader_read(&r->idx, number * width, width, &raw, &lost);

    if (rc == 0)
        idx_row_decode(r->volume->offset_width, raw, row);
    r->index_intact &= !lost;
    return rc;
}

static void set_live(struct scrub_run *r, uint64_t number)
{
    r->live[number / 8] |= (uint8_t)(1u << number % 8);
}

int scrub_each_entry(struct scrub_run *r, scrub_entry_fn *fn)
{
    const struct scrub_part *part = r->pass->part;
    struct idx_row row;
    int rc = 0;

    for (uint64_t i = 0; rc == 0 && i < r->entry_count; i++) {
        rc = entry_at(r, i, &row);
        if (rc == 0 && row.offset.units8 != 0 && (part == NULL || scrub_part_has(part, digest_bucket_of(row.key))))
            rc = fn(
                r, &row,
                &(struct suspect){.live = (r->live[i / 8] >> i % 8 & 1) != 0, .meta_covered = meta_sums_cover(&r->meta_sums, i)});
    }
    return rc;
}

static int check_crc(struct scrub_run *r, const struct snapshot *m)
{
    uint32_t crc = 0;
    bool lost = false;

    for (uint64_t pos = 0; pos < m->crc_bytes; pos += DIRECT_READER_READ_MAX) {
        size_t n = (size_t)min_u64(DIRECT_READER_READ_MAX, m->crc_bytes - pos);
        const uint8_t *raw;
        int rc = direct_reader_read(&r->idx, pos, n, &raw, &lost);

        if (rc != 0)
            return rc;
        crc = crc32c(crc, raw, n);
    }
    r->index_intact = !lost && (m->crc_bytes == 0 || crc == m->crc);
    return 0;
}

static int mark_if_live(struct scrub_run *r, uint64_t number, const struct idx_row *row)
{
    struct needle_value now;
    int rc;

    epoch_online(r->epoch);
    rc = volume_gen_find(r->gen, row->key, &now);
    epoch_offline(r->epoch);
    if (rc == 0 && !now.deleted && now.offset.units8 == row->offset.units8 && now.size == row->size)
        set_live(r, number);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int ask_map(struct scrub_run *r)
{
    uint64_t end = superblock_end(&r->sb) - r->sb.table_bytes;
    struct idx_row row;
    int rc = epoch_register(r->volume->shared->epoch, &r->epoch);

    if (rc != 0)
        return rc;
    epoch_offline(r->epoch);
    r->contiguous = true;
    for (uint64_t i = 0; rc == 0 && i < r->entry_count; i++) {
        rc = entry_at(r, i, &row);
        if (rc != 0 || row.offset.units8 == 0)
            continue;
        r->contiguous &= needle_offset_bytes(row.offset) == end;
        end += scrub_record_bytes(r, &row);
        if (!idx_row_deletes(&row))
            rc = mark_if_live(r, i, &row);
    }
    r->contiguous &= end == r->dat.end;
    return rc;
}

/* ---- keys written during the map lookups ---- */

struct late_key {
    uint64_t key;      /* first, for order_by_u64() */
    uint64_t live_entry; /* entry number, counted from 1; 0 = it was not live */
};

static int find_last_entries(struct scrub_run *r, struct late_key *keys, size_t count)
{
    for (uint64_t i = 0; i < r->entry_count; i++) {
        struct late_key *k;
        struct idx_row row;
        int rc = entry_at(r, i, &row);

        if (rc != 0)
            return rc;
        k = bsearch(&(struct late_key){.key = row.key}, keys, count, sizeof *keys, order_by_u64);
        if (k != NULL)
            k->live_entry = idx_row_deletes(&row) ? 0 : i + 1;
    }
    return 0;
}

/* For these keys the map was newer than the pass's snapshot, so their last entry in the snapshot decides. */
static int mark_live_overtaken(struct scrub_run *r)
{
    size_t count = (size_t)(r->idx.end / idx_row_bytes(r->volume->offset_width) - r->entry_count);
    struct late_key *keys = calloc(count + 1, sizeof *keys);
    struct idx_row row;
    int rc = keys == NULL ? DFS_ENOMEM : 0;

    for (size_t i = 0; rc == 0 && i < count; i++)
        if ((rc = entry_at(r, r->entry_count + i, &row)) == 0)
            keys[i].key = row.key;
    if (rc == 0 && count > 0) {
        qsort(keys, count, sizeof *keys, order_by_u64);
        rc = find_last_entries(r, keys, count);
    }
    for (size_t i = 0; rc == 0 && i < count; i++)
        if (keys[i].live_entry != 0)
            set_live(r, keys[i].live_entry - 1);
    free(keys);
    return rc;
}

/* ---- the files ---- */

/* A pass stops after a vacuum, so that it does not keep the old files from being freed. */
static int pace(void *arg, uint64_t bytes)
{
    struct scrub_run *r = arg;

    /* A vacuum may truncate the old index while it swaps the files. */
    return atomic_load(&r->volume->swapping) || volume_gen_peek(r->volume) != r->gen ? DFS_ESTALE
                                                                                     : r->pass->pace(r->pass->arg, bytes);
}

static int open_files(struct scrub_run *r)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    unsigned state = atomic_load(&r->volume->no_write);
    struct stat st;
    int rc;

    r->dat = r->idx = (struct direct_reader){.fd = -1, .pace = pace, .arg = r};
    if ((state & (VOLUME_BROKEN | VOLUME_LOADING)) != 0)
        return (state & VOLUME_BROKEN) != 0 ? DFS_EIO : DFS_ELOADING;
    r->dat.gen = r->gen = volume_gen_ref(r->volume);
    if (r->gen == NULL)
        return DFS_ENOVOLUME;
    if (deferred_is_unfinished(r->gen->deferred))
        return DFS_EBUSY;
    rc = direct_reader_open(&r->dat, volume_path(r->volume, ".dat", path));
    if (rc == 0)
        rc = direct_reader_open(&r->idx, volume_path(r->volume, ".idx", path));
    if (rc == 0)
        rc = disk_fstat(r->dat.fd, &st);
    return rc == 0 && (st.st_dev != r->gen->dev || st.st_ino != r->gen->ino) ? DFS_ESTALE : rc;
}

int scrub_index_open(struct scrub_run *r)
{
    struct snapshot m = {.run = r};
    int rc = open_files(r);

    if (rc == 0)
        rc = volume_try_on_writer(r->volume, see_volume, &m);
    if (rc != 0)
        return rc;
    r->live = calloc((size_t)(r->entry_count / 8 + 1), 1);
    rc = r->live == NULL ? DFS_ENOMEM : check_crc(r, &m);
    if (rc == 0)
        rc = ask_map(r);
    if (rc == 0)
        rc = volume_on_writer(r->volume, see_index_end, r);
    return rc == 0 ? mark_live_overtaken(r) : rc;
}

void scrub_index_close(struct scrub_run *r)
{
    if (r->epoch != NULL)
        epoch_unregister(r->volume->shared->epoch, r->epoch);
    direct_reader_close(&r->dat);
    direct_reader_close(&r->idx);
    volume_gen_unref(r->gen);
    free(r->live);
}
