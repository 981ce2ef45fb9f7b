/* Sorts the index entries by key, so that each knows the range of states in which it is the last one of its key. */
#include "volume/backup/live_records.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/disk.h"
#include "net/sys/memory.h"
#include "volume/engine/records/stub_table.h"

/* A restore leaves the dead records out if they are more than both of these. */
#define DEAD_PERCENT_MAX 5u
#define DEAD_BYTES_MAX   (64u << 10)

/* ---- the index ---- */

static int decode_index(struct live_records *r, const uint8_t *raw, size_t raw_bytes)
{
    const struct backup_volume *volume = r->volume;

    r->index_crc = crc32c(r->index_crc, raw, raw_bytes);
    r->is_index_changed = volume->has_crc != 0 && r->index_crc != volume->crc[ARRIVAL_IDX];
    r->offset_width = (unsigned)volume->offset_width;
    if (r->offset_width != 4 && r->offset_width != 5) /* SeaweedFS has not reported it */
        r->offset_width = idx_guess_width(bytes_of(raw, raw_bytes), r->sb.version, volume->bytes[ARRIVAL_DAT]) == 5 ? 5 : 4;
    size_t row_bytes = idx_row_bytes(r->offset_width);
    r->count = (size_t)(volume->bytes[ARRIVAL_IDX] - r->skipped_bytes) / row_bytes;
    r->rows = calloc(r->count + 1, sizeof *r->rows);
    if (r->rows == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < r->count; i++)
        idx_row_decode(r->offset_width, raw + i * row_bytes, &r->rows[i]);
    return 0;
}

/* The CRC also covers the entries that follow the selected point. */
static int read_index(struct live_records *r, int fd)
{
    uint64_t file_bytes = 0, bytes = r->volume->stored_bytes[ARRIVAL_IDX];
    int rc = disk_size(fd, &file_bytes);

    if (rc != 0)
        return rc;
    bytes = min_u64(bytes, file_bytes);
    if (bytes < r->volume->bytes[ARRIVAL_IDX])
        return DFS_ESHORT;
    bytes -= r->skipped_bytes;
    uint8_t *raw = malloc((size_t)bytes + 1);
    if (raw == NULL)
        return DFS_ENOMEM;
    rc = disk_read(fd, raw, (size_t)bytes, r->skipped_bytes, NULL);
    if (rc == 0)
        rc = decode_index(r, raw, (size_t)bytes);
    free(raw);
    return rc;
}

static bool begins_entry(const struct backup_volume *volume, uint64_t pos)
{
    if (volume->offset_width != 4 && volume->offset_width != 5)
        return pos == 0;
    return pos <= volume->bytes[ARRIVAL_IDX] && pos % idx_row_bytes((unsigned)volume->offset_width) == 0;
}

int live_records_open(struct live_records *r, const struct backup_dir *backup, const struct backup_volume *volume)
{
    return live_records_open_tail(r, backup, volume, 0, 0);
}

int live_records_open_tail(struct live_records *r, const struct backup_dir *backup, const struct backup_volume *volume,
                           uint64_t skipped_bytes, uint32_t skipped_crc)
{
    int idx_fd = -1;

    *r = (struct live_records){.volume = volume, .dat_fd = -1, .skipped_bytes = skipped_bytes, .index_crc = skipped_crc};
    if (!begins_entry(volume, skipped_bytes))
        return DFS_EINVAL;
    int rc = backup_dir_read_file(backup, volume, ARRIVAL_DAT, &r->dat_fd);
    if (rc == 0)
        rc = superblock_read(r->dat_fd, &r->sb);
    if (rc == 0)
        rc = backup_dir_read_file(backup, volume, ARRIVAL_IDX, &idx_fd);
    if (rc == 0)
        rc = read_index(r, idx_fd);
    disk_close(&idx_fd);
    return rc;
}

void live_records_close(struct live_records *r)
{
    disk_close(&r->dat_fd);
    free(r->rows);
    free(r->is_needed);
}

uint64_t live_records_bytes(const struct live_records *r, const struct idx_row *row)
{
    return needle_record_bytes(r->sb.version, idx_row_deletes(row) ? 0 : row->size);
}

/* ---- marking ---- */

struct version {
    uint64_t key, row;
};

static int by_key_and_row(const void *a, const void *b)
{
    const struct version *x = a, *y = b;

    return x->key != y->key ? order_by_u64(&x->key, &y->key) : order_by_u64(&x->row, &y->row);
}

/* Whether a state needs the version, which the entry at `next_row` replaces. */
static bool is_needed(uint32_t volume_id, struct version v, uint64_t next_row, const struct volume_state *states, size_t count)
{
    for (size_t i = lower_bound_u64(states, sizeof *states, (uint32_t)count, v.row + 1); i < count && states[i].rows <= next_row;
         i++)
        if (states[i].garbage == NULL || !key_runs_have(states[i].garbage, volume_id, v.key))
            return true;
    return false;
}

static void mark_versions(struct live_records *r, const struct version *versions, const struct volume_state *states, size_t count)
{
    bool has_record = false; /* the last marked entry of this key is a record */

    for (size_t i = 0; i < r->count; i++) {
        const struct idx_row *row = &r->rows[versions[i].row];
        bool is_last = i + 1 == r->count || versions[i + 1].key != row->key;
        uint64_t next_row = is_last ? r->count : versions[i + 1].row;
        bool is_marked = has_record;

        if (!idx_row_deletes(row))
            is_marked = is_needed(r->volume->id, versions[i], next_row, states, count);
        if (is_marked) {
            r->is_needed[versions[i].row] = true;
            r->needed_rows++;
            r->needed_bytes += live_records_bytes(r, row);
            has_record = !idx_row_deletes(row);
        }
        if (is_last)
            has_record = false;
    }
}

int live_records_mark(struct live_records *r, const struct volume_state *states, size_t count)
{
    CHECK(r->is_needed == NULL && count > 0 && states[count - 1].rows <= r->count);
    for (size_t i = 1; i < count; i++)
        CHECK(states[i - 1].rows <= states[i].rows);
    r->is_needed = calloc(r->count + 1, sizeof *r->is_needed);
    if (r->is_needed == NULL)
        return DFS_ENOMEM;
    struct version *versions = calloc(r->count + 1, sizeof *versions);
    if (versions == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < r->count; i++)
        versions[i] = (struct version){.key = r->rows[i].key, .row = i};
    qsort(versions, r->count, sizeof *versions, by_key_and_row);
    r->needed_bytes = superblock_end(&r->sb);
    mark_versions(r, versions, states, count);
    free(versions);
    return 0;
}

static int by_offset(const void *a, const void *b)
{
    const struct idx_row *x = a, *y = b;

    return (x->offset.units8 > y->offset.units8) - (x->offset.units8 < y->offset.units8);
}

int live_records_list(const struct live_records *r, struct idx_row **out)
{
    struct idx_row *rows = calloc(r->needed_rows + 1, sizeof *rows);
    uint64_t end = superblock_end(&r->sb);
    size_t count = 0;

    *out = rows;
    if (rows == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < r->count; i++)
        if (r->is_needed[i])
            rows[count++] = r->rows[i];
    CHECK(count == r->needed_rows);
    qsort(rows, count, sizeof *rows, by_offset);
    for (size_t i = 0; i < count; i++) {
        if (needle_offset_bytes(rows[i].offset) < end)
            return DFS_ECORRUPT;
        end = needle_offset_bytes(rows[i].offset) + live_records_bytes(r, &rows[i]);
    }
    return end <= r->volume->bytes[ARRIVAL_DAT] ? 0 : DFS_ECORRUPT;
}

bool live_records_select(struct live_records *r, const struct backup_dir *backup, const struct backup_volume *volume,
                         const struct key_runs *garbage)
{
    struct idx_row *rows;

    if (live_records_open(r, backup, volume) != 0 || r->is_index_changed || r->sb.table_bytes != 0)
        return false;
    if (live_records_mark(r, &(struct volume_state){.rows = r->count, .garbage = garbage}, 1) != 0)
        return false;
    int rc = live_records_list(r, &rows);
    free(rows);
    if (rc != 0)
        return false;
    uint64_t dead_bytes = volume->bytes[ARRIVAL_DAT] - r->needed_bytes;
    return volume->history.has_holes != 0 || dead_bytes > max_u64(DEAD_BYTES_MAX, r->needed_bytes / 100 * DEAD_PERCENT_MAX);
}

bool live_records_have_newest(const struct live_records *r, uint64_t time_ns)
{
    uint64_t newest_ns = 0;

    for (size_t i = r->count; i-- > 0 && r->sb.version == NEEDLE_V3;) {
        uint64_t pos = needle_offset_bytes(r->rows[i].offset) + NEEDLE_HEADER_BYTES + r->rows[i].size + NEEDLE_CHECKSUM_BYTES;
        uint8_t time[NEEDLE_TIME_BYTES];

        if (!r->is_needed[i])
            continue;
        if (disk_read(r->dat_fd, time, sizeof time, pos, NULL) != 0)
            return false;
        newest_ns = max_u64(newest_ns, be64_get(time));
        if (newest_ns >= time_ns)
            return newest_ns == time_ns;
    }
    return newest_ns == 0;
}

/* ---- copying ---- */

struct copy {
    const struct live_records *records;
    live_records_append_fn *append;
    void *arg;
    uint8_t *piece; /* RAW_PIECE_BYTES */
    uint64_t read_bytes, written_bytes;
    uint32_t read_crc;
};

/* Reads the .dat up to `end`.  Bytes that are not kept are read only for the CRC, which then also shows an error there. */
static int advance(struct copy *c, uint64_t end, bool is_kept)
{
    CHECK(c->read_bytes <= end);
    while (c->read_bytes < end) {
        size_t n = (size_t)min_u64(end - c->read_bytes, RAW_PIECE_BYTES);
        int rc = disk_read(c->records->dat_fd, c->piece, n, c->read_bytes, NULL);

        if (rc != 0 && !is_kept) {
            c->read_bytes = end;
            return 0;
        }
        if (rc == 0 && is_kept)
            rc = c->append(c->arg, ARRIVAL_DAT, bytes_of(c->piece, n));
        if (rc != 0)
            return rc;
        c->read_crc = crc32c(c->read_crc, c->piece, n);
        c->read_bytes += n;
        c->written_bytes += is_kept ? n : 0;
    }
    return 0;
}

static int copy_and_skip(struct copy *c, uint64_t copy_end, uint64_t skip_end)
{
    int rc = advance(c, copy_end, true);

    if (rc != 0)
        return rc;
    return advance(c, skip_end, false);
}

/* Copies adjacent records together, and gives the rows their new offsets. */
static int copy_dat(struct copy *c, struct idx_row *rows)
{
    const struct live_records *r = c->records;
    uint64_t end = superblock_end(&r->sb);

    for (struct idx_row *row = rows; row < rows + r->needed_rows; row++) {
        uint64_t pos = needle_offset_bytes(row->offset);

        if (pos != end) {
            int rc = copy_and_skip(c, end, pos);
            if (rc != 0)
                return rc;
        }
        end = pos + live_records_bytes(r, row);
        row->offset = needle_offset_of(c->written_bytes + pos - c->read_bytes);
    }
    return copy_and_skip(c, end, r->volume->stored_bytes[ARRIVAL_DAT]);
}

static int copy_idx(struct copy *c, const struct idx_row *rows)
{
    const struct live_records *r = c->records;
    int rc = 0;

    for (size_t i = 0; i < r->needed_rows && rc == 0;) {
        size_t n = 0;

        for (; i < r->needed_rows && n + IDX_ROW_BYTES_MAX <= RAW_PIECE_BYTES; i++)
            n += idx_row_encode(r->offset_width, &rows[i], c->piece + n);
        rc = c->append(c->arg, ARRIVAL_IDX, bytes_of(c->piece, n));
    }
    return rc;
}

int live_records_copy(const struct live_records *r, live_records_append_fn *append, void *arg, bool *is_changed)
{
    struct copy c = {.records = r, .append = append, .arg = arg, .piece = memory_io_buffer(RAW_PIECE_BYTES)};
    struct idx_row *rows;

    if (c.piece == NULL)
        return DFS_ENOMEM;
    int rc = live_records_list(r, &rows);
    if (rc == 0)
        rc = copy_dat(&c, rows);
    if (rc == 0) {
        CHECK(c.written_bytes == r->needed_bytes);
        *is_changed = r->is_index_changed || (r->volume->has_crc != 0 && c.read_crc != r->volume->crc[ARRIVAL_DAT]);
        rc = copy_idx(&c, rows);
    }
    free(rows);
    free(c.piece);
    return rc;
}
