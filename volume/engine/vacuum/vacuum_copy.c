/* Copying the live records of a volume, and then what was appended meanwhile.
 *
 * The .idx is read, whose rows stand in the order of the .dat; a row whose needle is still there is copied, byte for byte.
 * A record that does not verify is copied all the same and counted: what cannot be read today may be mended from a replica,
 * and throwing it away is not ours to decide.  A file call that fails ends the run. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/read/doubts.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/trash/intake.h"
#include "volume/engine/vacuum/convert_digest.h"
#include "volume/engine/vacuum/deferred_copy.h"
#include "volume/engine/vacuum/vacuum.h"
#include "volume/engine/vacuum/vacuum_run.h"

#define PACE_SLEEP_MAX_MS 100u

/* ---- the copy's files ---- */

static int write_superblock(struct vacuum *r)
{
    uint8_t head[SUPERBLOCK_BYTES];

    superblock_encode(&r->sb, head);
    if (r->deferred != NULL)
        head[0] |= DEFERRED_FLAG;
    return disk_write(r->dat_fd, head, sizeof head, 0);
}

int vacuum_copy_superblock(struct vacuum *r, const struct superblock *sb)
{
    r->sb.placement = sb->placement;
    return write_superblock(r);
}

/* Behind the eight bytes there may be an extra block, which is kept as it is.  A conversion writes its own later. */
static int copy_front(struct vacuum *r)
{
    size_t n = (size_t)superblock_end(&r->sb);
    char *buf = calloc(1, n);
    int rc = buf == NULL ? DFS_ENOMEM : r->conversion != NULL ? 0 : volume_gen_read(r->gen, buf, n, 0);

    if (rc == 0)
        rc = disk_write(r->dat_fd, buf, n, 0);
    free(buf);
    if (rc == 0)
        rc = write_superblock(r);
    r->dat_bytes = r->started_pos = n;
    return rc;
}

static int make_leveldb(struct vacuum *r)
{
    struct volume *v = r->volume;
    struct needle_map_checkpoint unused;
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc;

    /* Somebody may still read the generation before the present one, whose folder this was. */
    vacuum_wait_for_old(v);
    if (atomic_load_explicit(&v->generations, memory_order_acquire) > 1)
        return DFS_EBUSY;
    rc = volume_remove_folder(volume_path(v, vacuum_map_suffix(r), path));
    if (rc == 0)
        rc = needle_map_leveldb_new(path, v->offset_width, v->shared->options.leveldb_cache_bytes, &unused, &r->map);
    r->map_in_folder = rc == 0;
    return rc;
}

static int make_maps(struct vacuum *r)
{
    struct epoch *epoch = r->volume->shared->epoch;
    struct needle_map_stats stats;
    int rc;

    needle_map_stats(r->gen->map, &stats);
    if (needle_map_kind_of(r->gen->map) == NEEDLE_MAP_LEVELDB)
        rc = make_leveldb(r);
    else
        rc = needle_map_memory_new(epoch, r->volume->offset_width, stats.live_count, &r->map);
    if (rc == 0)
        rc = needle_map_memory_new(epoch, r->volume->offset_width, 0, &r->dropped);
    return rc;
}

int vacuum_copy_open(struct vacuum *r)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc = vacuum_remove_files(r->volume->base);

    r->rows_raw = malloc(VACUUM_ROWS * IDX_ROW_BYTES_MAX);
    r->rows = malloc(VACUUM_ROWS * sizeof *r->rows);
    r->window = memory_io_buffer(VACUUM_BUF_BYTES);
    r->dat_buf = memory_io_buffer(VACUUM_BUF_BYTES);
    r->idx_buf = malloc(VACUUM_ROWS * IDX_ROW_BYTES_MAX);
    if (rc == 0 && (r->rows_raw == NULL || r->rows == NULL || r->window == NULL || r->dat_buf == NULL || r->idx_buf == NULL))
        rc = DFS_ENOMEM;
    if (rc == 0)
        rc = disk_open(volume_path(r->volume, ".idx", path), O_RDONLY, &r->idx_in);
    if (rc == 0)
        rc = disk_open(volume_path(r->volume, VACUUM_DAT_SUFFIX, path), O_RDWR | O_CREAT | O_EXCL, &r->dat_fd);
    if (rc == 0)
        rc = disk_open(volume_path(r->volume, VACUUM_IDX_SUFFIX, path), O_RDWR | O_CREAT | O_EXCL, &r->idx_fd);
    if (rc == 0)
        rc = copy_front(r);
    if (rc == 0 && r->conversion == NULL && !r->late.is_used)
        r->versions = version_builder_new(r->gen, r->sb.compact_revision);
    return rc == 0 ? make_maps(r) : rc;
}

/* ---- out ---- */

/* The copy must not fill the page cache: it would hold up everyone else's writes. */
static int write_back(struct vacuum *r, uint64_t written)
{
    uint64_t from = r->started_pos;
    int rc;

    if (written - from < VACUUM_SYNC_STEP)
        return 0;
    rc = disk_writeback_start(r->dat_fd, from, written - from);
    r->started_pos = written;
    if (rc == 0 && from > VACUUM_DIRTY_MAX)
        rc = disk_writeback_wait(r->dat_fd, from - VACUUM_DIRTY_MAX, written - from);
    return rc == DFS_EUNSUPPORTED ? 0 : rc;
}

static int flush_dat(struct vacuum *r)
{
    uint64_t pos = r->dat_bytes - r->dat_buf_n;
    int rc = r->dat_buf_n == 0 ? 0 : disk_write(r->dat_fd, r->dat_buf, r->dat_buf_n, pos);

    if (rc == 0)
        r->dat_buf_n = 0;
    return rc == 0 ? write_back(r, r->dat_bytes) : rc;
}

int vacuum_put_bytes(struct vacuum *r, const void *p, size_t n)
{
    int rc = 0;

    CHECK(n <= VACUUM_BUF_BYTES);
    if (r->dat_buf_n + n > VACUUM_BUF_BYTES)
        rc = flush_dat(r);
    if (rc != 0)
        return rc;
    memcpy(r->dat_buf + r->dat_buf_n, p, n);
    r->dat_buf_n += n;
    r->dat_bytes += n;
    return 0;
}

/* Appends the n bytes that are at old_pos of the old .dat, or leaves a hole for them. */
static int put_or_defer(struct vacuum *r, const void *p, size_t n, uint64_t old_pos)
{
    r->defers = r->defers && deferred_can_add(r->deferred, r->dat_bytes, old_pos);
    if (!r->defers)
        return vacuum_put_bytes(r, p, n);
    int rc = deferred_add(r->deferred, r->dat_bytes, old_pos, n);

    r->dat_bytes += n;
    r->started_pos = r->dat_bytes;
    return rc;
}

/* The buffer is flushed first, because it must end where the file does. */
static int begin_deferring(struct vacuum *r)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc = flush_dat(r);

    if (rc != 0)
        return rc;
    r->deferred = deferred_new();
    if (r->deferred == NULL)
        return DFS_ENOMEM;
    rc = disk_open(volume_path(r->volume, ".dat", path), O_RDWR, &r->deferred->old_fd);
    return rc == 0 ? write_superblock(r) : rc;
}

/* Saves the map of the deferred records, or copies them if they are few. */
static int end_deferring(struct vacuum *r)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct deferred *d = r->deferred;
    uint64_t first = d->count > 0 ? d->extents[0].new_pos : 0, end = d->count > 0 ? deferred_first_end(d) : 0;
    int rc = deferred_copy_range(d, r->dat_fd, end, d->new_end);

    r->defers = false;
    if (rc == 0 && end == first) {
        deferred_free(d);
        r->deferred = NULL;
        return write_superblock(r);
    }
    atomic_store(&d->end, end);
    if (rc == 0)
        rc = disk_open(volume_path(r->volume, DEFERRED_MAP_SUFFIX, path), O_RDWR | O_CREAT | O_EXCL, &r->deferred_map_fd);
    return rc == 0 && !r->late.is_used ? vacuum_copy_save_map(r) : rc;
}

int vacuum_copy_save_map(struct vacuum *r)
{
    int rc = deferred_save(r->deferred, &r->sb, r->deferred_map_fd);

    return rc == 0 ? disk_sync(r->deferred_map_fd) : rc;
}

int vacuum_copy_rewind(struct vacuum *r, uint64_t pos)
{
    uint64_t written = r->dat_bytes - r->dat_buf_n;

    r->dat_bytes = pos;
    r->dat_buf_n = (size_t)(pos - min_u64(pos, written));
    r->started_pos = min_u64(r->started_pos, pos);
    return pos < written ? disk_truncate(r->dat_fd, pos) : 0;
}

static int keep_entries(struct vacuum *r, uint64_t pos)
{
    if (!ARRAY_RESERVE(r->late.entries, r->late.cap, r->idx_bytes))
        return DFS_ENOMEM;
    memcpy(r->late.entries + pos, r->idx_buf, r->idx_buf_n);
    return 0;
}

static int flush_idx(struct vacuum *r)
{
    uint64_t pos = r->idx_bytes - r->idx_buf_n;
    int rc = r->late.is_used ? keep_entries(r, pos) : disk_write(r->idx_fd, r->idx_buf, r->idx_buf_n, pos);

    if (rc != 0)
        return rc;
    r->idx_crc = crc32c(r->idx_crc, r->idx_buf, r->idx_buf_n);
    r->idx_buf_n = 0;
    return 0;
}

int vacuum_put_row(struct vacuum *r, const struct idx_row *row)
{
    size_t n;
    int rc = 0;

    if (needle_offset_bytes(row->offset) >= idx_addressable_end(r->volume->offset_width))
        return DFS_EFULL;
    if (r->idx_buf_n + IDX_ROW_BYTES_MAX > VACUUM_ROWS * IDX_ROW_BYTES_MAX)
        rc = flush_idx(r);
    if (rc != 0)
        return rc;
    n = idx_row_encode(r->volume->offset_width, row, r->idx_buf + r->idx_buf_n);
    r->idx_buf_n += n;
    r->idx_bytes += n;
    return 0;
}

int vacuum_copy_flush(struct vacuum *r)
{
    int rc = flush_dat(r);

    return rc == 0 && r->idx_buf_n > 0 ? flush_idx(r) : rc;
}

/* ---- breathing ---- */

static int pace(struct vacuum *r)
{
    uint64_t now = clock_mono_ns(), due;

    if (r->bytes_per_s == 0)
        return 0;
    due = r->paced_from_ns + (uint64_t)((double)r->paced_bytes / (double)r->bytes_per_s * (double)NS_PER_S);
    while (now < due && !atomic_load_explicit(&r->cancel, memory_order_relaxed)) {
        uint64_t ms = (due - now) / 1000000 + 1;
        clock_sleep_ms(ms < PACE_SLEEP_MAX_MS ? ms : PACE_SLEEP_MAX_MS);
        now = clock_mono_ns();
    }
    return 0;
}

int vacuum_breathe(struct vacuum *r, uint64_t bytes)
{
    const unsigned gone = VOLUME_CLOSING | VOLUME_OFFLINE | VOLUME_UNMOUNTED;

    r->paced_bytes += bytes;
    if (r->hurry)
        return 0;
    if (atomic_load_explicit(&r->cancel, memory_order_relaxed) ||
        (atomic_load_explicit(&r->volume->no_write, memory_order_relaxed) & gone) != 0)
        return DFS_ECANCELLED;
    if (r->progress != NULL && r->progress(r->progress_arg, r->paced_bytes) != 0)
        return DFS_ECANCELLED;
    return pace(r);
}

/* ---- one record ---- */

/* Bytes [pos, pos + n) of the old .dat, n at most VACUUM_BUF_BYTES; valid until the next call. */
static int read_at(struct vacuum *r, uint64_t pos, size_t n, const char **out)
{
    size_t want = VACUUM_BUF_BYTES;
    int rc;

    if (pos < r->window_pos || pos + n > r->window_pos + r->window_n) {
        if (want > r->dat_end - pos)
            want = (size_t)(r->dat_end - pos);
        r->window_n = 0;
        rc = want < n ? DFS_ECORRUPT : volume_gen_read(r->gen, r->window, want, pos);
        if (rc != 0)
            return rc;
        r->window_pos = pos;
        r->window_n = want;
        rc = vacuum_breathe(r, want);
        if (rc != 0)
            return rc;
    }
    *out = r->window + (pos - r->window_pos);
    return 0;
}

static void report_corrupt(struct vacuum *r, const struct idx_row *row, const char *what)
{
    file_sums_forget(&r->gen->sums, needle_offset_bytes(row->offset));
    r->corrupt++;
    volume_suspect(r->volume, row->key);
    atomic_fetch_add_explicit(&r->volume->corrupt_count, 1, memory_order_relaxed);
    log_error("vacuum of '%s': the record of key %" PRIx64 " at %" PRIu64 " is corrupt (%s); its bytes are kept as they are",
              r->volume->base, row->key, needle_offset_bytes(row->offset), what);
}

/* Whether a tombstone or an expired needle with that time in its record is left out.  One that the other members may lack has to
 * stay, or the version before it would come back from them. */
static bool let_go(struct vacuum *r, uint64_t time_ns)
{
    if (r->gen->version != NEEDLE_V3 || time_ns > r->rows_ns)
        time_ns = r->rows_ns;
    if (time_ns > r->keep_after_ns)
        return false;
    r->forgot_ns = max_u64(r->forgot_ns, time_ns);
    return true;
}

bool vacuum_let_expire(struct vacuum *r, const struct needle *n)
{
    struct version_id id = version_id_of(r->gen->version, n);

    if (doubts_has(r->volume->id, n))
        doubts_report(r->volume, n);
    if (!needle_expired(r->gen->version, n, cluster_clock_expiry_s()) || !let_go(r, id.time_ns))
        return false;
    r->expired[digest_bucket_of(id.key)] += version_hash(&id, r->inherited_ns);
    return true;
}

static void note_version(struct vacuum *r, uint64_t new_pos, const struct needle *n)
{
    struct version_entry entry = version_entry_of(new_pos, n);

    version_builder_add(r->versions, &entry);
}

/* A record that is whole in memory. */
static int judge_small(struct vacuum *r, const struct idx_row *row, struct bytes rec, bool may_expire, bool *expired)
{
    struct needle n;
    struct bytes data;

    *expired = false;
    if (needle_decode(r->gen->version, rec, &n, &data) != 0 || n.key != row->key || n.body_bytes != row->size)
        report_corrupt(r, row, "it does not match its index entry");
    else if (needle_verify(&n, data) != 0)
        report_corrupt(r, row, "checksum");
    else if (may_expire && vacuum_let_expire(r, &n))
        *expired = true;
    else
        note_version(r, r->dat_bytes, &n);
    return 0;
}

static int copy_small(struct vacuum *r, const struct idx_row *row, size_t n, bool may_expire, bool *expired)
{
    const char *p;
    int rc = read_at(r, needle_offset_bytes(row->offset), n, &p);

    *expired = false;
    if (rc == 0 && !idx_row_deletes(row))
        rc = judge_small(r, row, bytes_of(p, n), may_expire, expired);
    if (rc != 0)
        return rc;
    return *expired ? 0 : put_or_defer(r, p, n, needle_offset_bytes(row->offset));
}

/* The ends of a record that is not whole in memory.  *data_bytes 0: they make no sense. */
static int read_ends(struct vacuum *r, const struct idx_row *row, uint64_t n, struct needle *out, uint32_t *data_bytes)
{
    uint64_t pos = needle_offset_bytes(row->offset), trail_at;
    char head[NEEDLE_HEADER_BYTES + 4];
    const char *p;
    int rc = read_at(r, pos, sizeof head, &p);

    *data_bytes = 0;
    if (rc != 0)
        return rc;
    memcpy(head, p, sizeof head);
    if (be32_get(head + 12) != row->size || be64_get(head + 4) != row->key ||
        needle_data_bytes(r->gen->version, bytes_of(head, sizeof head), data_bytes) != 0) {
        *data_bytes = 0;
        return 0;
    }
    trail_at = needle_trail_offset(r->gen->version, row->size, *data_bytes);
    rc = read_at(r, pos + trail_at, (size_t)(n - trail_at), &p);
    if (rc == 0 && needle_decode_split(r->gen->version, bytes_of(head, sizeof head), bytes_of(p, (size_t)(n - trail_at)), out) != 0)
        *data_bytes = 0;
    return rc;
}

static int copy_pieces(struct vacuum *r, uint64_t pos, uint64_t n, uint64_t data_from, uint64_t data_to, uint32_t *crc)
{
    for (uint64_t at = 0; at < n;) {
        size_t part = n - at < VACUUM_BUF_BYTES ? (size_t)(n - at) : VACUUM_BUF_BYTES;
        uint64_t from = at > data_from ? at : data_from, to = at + part < data_to ? at + part : data_to;
        const char *p;
        int rc = read_at(r, pos + at, part, &p);

        if (rc == 0)
            rc = put_or_defer(r, p, part, pos + at);
        if (rc != 0)
            return rc;
        if (from < to)
            *crc = crc32c(*crc, p + (from - at), (size_t)(to - from));
        at += part;
    }
    return 0;
}

static int copy_large(struct vacuum *r, const struct idx_row *row, uint64_t n, bool may_expire, bool *expired)
{
    struct needle needle;
    uint32_t data_bytes, crc = 0;
    uint64_t data_at = needle_data_offset(r->gen->version), new_pos = r->dat_bytes;
    int rc = read_ends(r, row, n, &needle, &data_bytes);

    *expired = false;
    if (rc != 0)
        return rc;
    if (data_bytes != 0 && may_expire && vacuum_let_expire(r, &needle)) {
        *expired = true;
        return 0;
    }
    rc = copy_pieces(r, needle_offset_bytes(row->offset), n, data_at, data_at + data_bytes, &crc);
    if (rc != 0)
        return rc;
    if (data_bytes == 0)
        report_corrupt(r, row, "it does not match its index entry");
    else if (!crc32c_matches(needle.checksum, crc))
        report_corrupt(r, row, "checksum");
    else
        note_version(r, new_pos, &needle);
    return 0;
}

/* The record's bytes to the end of the copy, and its row.  An expired one is left out when may_expire. */
static int copy_record(struct vacuum *r, const struct idx_row *row, bool may_expire, bool *expired)
{
    uint32_t body_bytes = idx_row_deletes(row) ? 0 : row->size;
    uint64_t n = needle_record_bytes(r->gen->version, body_bytes);
    struct idx_row out = {.key = row->key, .offset = needle_offset_of(r->dat_bytes), .size = row->size};
    int rc = n <= VACUUM_BUF_BYTES ? copy_small(r, row, (size_t)n, may_expire, expired)
                                   : copy_large(r, row, n, may_expire, expired);

    return rc == 0 && !*expired ? vacuum_put_row(r, &out) : rc;
}

/* ---- rows ---- */

/* Reads rows from *pos on, up to `to`; *count is 0 at the end. */
static int read_rows(struct vacuum *r, uint64_t *pos, uint64_t to, uint32_t *count)
{
    size_t width = idx_row_bytes(r->volume->offset_width), n = VACUUM_ROWS * width;
    int rc;

    if (n > to - *pos)
        n = (size_t)(to - *pos);
    *count = (uint32_t)(n / width);
    if (*count == 0)
        return 0;
    rc = disk_read(r->idx_in, r->rows_raw, *count * width, *pos, NULL);
    if (rc != 0)
        return rc == DFS_ESHORT ? DFS_ECORRUPT : rc;
    for (uint32_t i = 0; i < *count; i++)
        idx_row_decode(r->volume->offset_width, r->rows_raw + i * width, &r->rows[i]);
    *pos += *count * width;
    return 0;
}

enum { PICK_LIVE = 1, PICK_TOMBSTONES = 2 };

/* Leaves of the rows just read those whose needle is still live where they say, or the tombstones of keys that are not live. */
static int pick_rows(struct vacuum *r, unsigned what, uint32_t *count)
{
    uint32_t kept = 0;
    int rc = 0;

    epoch_online(r->epoch);
    for (uint32_t i = 0; i < *count && rc == 0; i++) {
        const struct idx_row *row = &r->rows[i];
        struct needle_value value;
        bool live;

        if ((what & (idx_row_deletes(row) ? PICK_TOMBSTONES : PICK_LIVE)) == 0 || volume_gen_has_stub(r->gen, row->offset))
            continue;
        rc = volume_gen_find(r->gen, row->key, &value);
        live = rc == 0 && !value.deleted;
        if (idx_row_deletes(row) ? !live : live && value.offset.units8 == row->offset.units8 && value.size == row->size)
            r->rows[kept++] = *row;
        if (rc == DFS_ENOTFOUND)
            rc = 0;
    }
    epoch_offline(r->epoch);
    *count = kept;
    return rc;
}

/* One that has nothing to delete in the copy.  Its record is read only where the marks do not say that it may go. */
static int copy_tombstone(struct vacuum *r, const struct idx_row *row)
{
    struct version_id id;
    bool expired;
    int rc;

    if (let_go(r, r->rows_ns) || row->offset.units8 == 0)
        return 0;
    rc = version_read(&r->reader, row, &id);
    return rc != 0 || let_go(r, id.time_ns) ? rc : copy_record(r, row, false, &expired);
}

static int copy_live_row(struct vacuum *r, const struct idx_row *row)
{
    struct needle_offset at = needle_offset_of(r->dat_bytes);
    struct needle_value value;
    bool expired;
    int rc;

    rc = needle_map_get(r->map, row->key, &value);
    if (rc != DFS_ENOTFOUND)
        return rc; /* the same row twice, or the map failed */
    rc = copy_record(r, row, true, &expired);
    if (rc != 0)
        return rc;
    return needle_map_put(expired ? r->dropped : r->map, row->key, expired ? row->offset : at, row->size, NULL, NULL);
}

/* Those of the bytes [pos, to) of the .idx. */
static int copy_rows(struct vacuum *r, unsigned what, uint64_t pos, uint64_t to)
{
    uint32_t count;
    int rc = 0;

    while (rc == 0 && (rc = read_rows(r, &pos, to, &count)) == 0 && count > 0) {
        rc = pick_rows(r, what, &count);
        for (const struct idx_row *row = r->rows; row < r->rows + count && rc == 0; row++)
            rc = idx_row_deletes(row) ? copy_tombstone(r, row) : copy_live_row(r, row);
    }
    return rc;
}

static int copy_mark_by_mark(struct vacuum *r)
{
    uint64_t from = 0;
    int rc = 0;

    for (struct time_mark *m = r->marks.at; m < r->marks.at + r->marks.count && rc == 0; m++) {
        uint64_t to = m->row * idx_row_bytes(r->volume->offset_width);

        r->rows_ns = m->time_ns;
        rc = copy_rows(r, PICK_LIVE | PICK_TOMBSTONES, from, to);
        m->row = vacuum_copy_rows(r);
        from = to;
    }
    return rc;
}

/* Whether the rows stand in the order of the .dat.  Those of an index that another tool rebuilt may stand in that of the keys. */
static int rows_sorted(struct vacuum *r, bool *sorted)
{
    uint64_t pos = 0, last = 0;
    uint32_t count;
    int rc;

    *sorted = true;
    while ((rc = read_rows(r, &pos, r->idx_end, &count)) == 0 && count > 0)
        for (uint32_t i = 0; i < count; i++) {
            if (r->rows[i].offset.units8 == 0)
                continue;
            *sorted &= r->rows[i].offset.units8 >= last;
            last = r->rows[i].offset.units8;
        }
    return rc;
}

static int by_offset(const void *a, const void *b)
{
    uint64_t x = ((const struct idx_row *)a)->offset.units8, y = ((const struct idx_row *)b)->offset.units8;

    return x < y ? -1 : x > y;
}

/* All live rows in memory, sorted: only for an index in another order. */
static int copy_live_sorted(struct vacuum *r)
{
    struct needle_map_stats stats;
    struct idx_row *all;
    uint64_t pos = 0, n = 0;
    uint32_t count;
    int rc;

    needle_map_stats(r->gen->map, &stats);
    all = malloc((stats.live_count + 1) * sizeof *all);
    if (all == NULL)
        return DFS_ENOMEM;
    while ((rc = read_rows(r, &pos, r->idx_end, &count)) == 0 && count > 0) {
        rc = pick_rows(r, PICK_LIVE, &count);
        if (rc != 0)
            break;
        if (count > stats.live_count - n)
            count = (uint32_t)(stats.live_count - n); /* rows that stand there twice */
        memcpy(all + n, r->rows, count * sizeof *all);
        n += count;
    }
    r->marks.count = 0;
    r->rows_ns = r->newest_ns;
    qsort(all, (size_t)n, sizeof *all, by_offset);
    for (uint64_t i = 0; i < n && rc == 0; i++)
        rc = copy_live_row(r, &all[i]);
    free(all);
    return rc != 0 ? rc : copy_rows(r, PICK_TOMBSTONES, 0, r->idx_end);
}

int vacuum_copy_live(struct vacuum *r)
{
    bool sorted;
    int rc = rows_sorted(r, &sorted);

    if (rc == 0 && r->defers)
        rc = begin_deferring(r);
    if (rc == 0 && sorted && r->conversion != NULL)
        rc = copy_rows(r, PICK_LIVE | PICK_TOMBSTONES, 0, r->idx_end);
    else if (rc == 0)
        rc = sorted ? copy_mark_by_mark(r) : copy_live_sorted(r);
    if (rc == 0 && r->deferred != NULL)
        rc = end_deferring(r);
    if (rc == 0)
        r->idx_done = r->idx_end;
    return rc;
}

static int pace_trash(void *r, uint64_t bytes)
{
    return vacuum_breathe(r, bytes);
}

int vacuum_copy_dead(struct vacuum *r, bool tolerates_outage)
{
    int rc = vacuum_copy_flush(r); /* the copy has the first claim to the room */

    return rc == 0 ? trash_take_dead(r->volume, tolerates_outage, pace_trash, r) : rc;
}

/* ---- the tail ---- */

/* If the key was left out as expired: the writer has taken that version off the digest by now. */
static int undrop(struct vacuum *r, uint64_t key)
{
    struct needle_value old;
    struct version_id id;
    int rc;

    if (needle_map_delete(r->dropped, key, &old) != 0)
        return 0;
    rc = version_read(&r->reader, &(struct idx_row){key, old.offset, old.size}, &id);
    r->expired[digest_bucket_of(key)] -= version_hash(&id, r->inherited_ns);
    return rc;
}

static int copy_tail_row(struct vacuum *r, const struct idx_row *row)
{
    struct needle_offset at = needle_offset_of(r->dat_bytes);
    struct needle_value value;
    bool expired, have;
    int rc = needle_map_get(r->map, row->key, &value);

    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    have = rc == 0 && !value.deleted;
    rc = undrop(r, row->key);
    if (rc != 0)
        return rc;
    if (idx_row_deletes(row)) {
        if (!have)
            return copy_tombstone(r, row);
        rc = copy_record(r, row, false, &expired);
        return rc == 0 ? needle_map_delete(r->map, row->key, NULL) : rc;
    }
    rc = copy_record(r, row, false, &expired);
    return rc == 0 ? needle_map_put(r->map, row->key, at, row->size, NULL, NULL) : rc;
}

/* A conversion reads back both the version that the row replaces and the one that it adds. */
static int convert_tail_row(struct vacuum *r, const struct idx_row *row)
{
    bool is_from_repair = row->offset.units8 == 0 || (row->key == 0 && vacuum_seeds(r)); /* only a seed meets entries so old */
    int rc = is_from_repair ? DFS_EUNSUPPORTED : convert_digest_count(r, row->key, -1);

    if (rc == 0)
        rc = copy_tail_row(r, row);
    if (rc == 0)
        rc = flush_dat(r);
    return rc == 0 ? convert_digest_count(r, row->key, 1) : rc;
}

int vacuum_copy_tail(struct vacuum *r)
{
    uint64_t pos = r->idx_done;
    uint32_t count;
    int rc = 0;

    r->rows_ns = r->newest_ns;
    r->window_n = 0; /* its end may have been short */
    while (rc == 0 && (rc = read_rows(r, &pos, r->idx_end, &count)) == 0 && count > 0)
        for (uint32_t i = 0; i < count && rc == 0; i++)
            rc = r->conversion != NULL ? convert_tail_row(r, &r->rows[i]) : copy_tail_row(r, &r->rows[i]);
    if (rc == 0)
        r->idx_done = r->idx_end;
    return rc;
}

int vacuum_copy_verify(const struct vacuum *r)
{
    struct needle_map_stats old, made, dropped;

    needle_map_stats(r->gen->map, &old);
    needle_map_stats(r->map, &made);
    needle_map_stats(r->dropped, &dropped);
    /* A stub of an inherited record may have another Size.  A conversion is verified by its digest instead. */
    if (old.live_count == made.live_count + dropped.live_count &&
        (old.live_bytes == made.live_bytes + dropped.live_bytes || r->conversion != NULL))
        return 0;
    log_error("vacuum of '%s' aborted: its copy has %" PRIu64 " needles of %" PRIu64 " bytes and %" PRIu64 " expired of %" PRIu64
              ", the volume %" PRIu64 " of %" PRIu64,
              r->volume->base, made.live_count, made.live_bytes, dropped.live_count, dropped.live_bytes, old.live_count,
              old.live_bytes);
    return DFS_ESTALE;
}
