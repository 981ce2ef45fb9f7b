/* Decodes a volume in the order of its records, so that the shards are read in long runs and the times still ascend. */
#include "volume/legacy_shards/decode.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "volume/base/budget.h"
#include "volume/legacy_shards/fetch.h"

#define RUN_BYTES (8u << 20)
#define RUN_ROWS  4096u
#define TOMBSTONES_PER_WRITE 512u
/* Dead records between two live ones are read along, up to this length. */
#define GAP_BYTES (256u << 10)

static int fail(struct legacy_decoding *d, int rc, const char *why)
{
    if (rc != 0 && d->why[0] == '\0')
        (void)snprintf(d->why, sizeof d->why, "%s", rc == DFS_EUNAVAILABLE ? "too few of its shards can be read" : why);
    return rc;
}

static struct legacy_fetch fetch_of(const struct legacy_decoding *d)
{
    return (struct legacy_fetch){.table = d->table, .volume = d->volume};
}

static uint64_t start_of(const struct idx_row *row)
{
    return needle_offset_bytes(row->offset);
}

static uint64_t end_of(const struct legacy_decoding *d, const struct idx_row *row)
{
    return start_of(row) + needle_record_bytes(d->volume->version, row->size);
}

/* A superblock has no checksum, and a wrong ttl would delete the volume.  So it is read from different shards until two results
 * agree, unless there is only one way to read it. */
static int agree_on_superblock(const struct legacy_decoding *d, uint8_t out[SUPERBLOCK_BYTES])
{
    struct {
        uint8_t bytes[SUPERBLOCK_BYTES];
        uint32_t sources;
    } seen[2 * ERASURE_SHARDS_MAX + 1];
    struct legacy_fetch f = fetch_of(d);
    int rc = legacy_fetch_range(&f, 0, SUPERBLOCK_BYTES, seen[0].bytes);
    uint32_t lowest = f.used & (~f.used + 1), count = 1;

    if (rc != 0)
        return rc;
    seen[0].sources = f.used;
    for (unsigned i = 0; i < 2 * erasure_code_shards(d->volume->layout.code); i++) {
        f = fetch_of(d);
        f.excluded = 1u << i / 2 | (i % 2 == 0 ? lowest : 0);
        bool is_new = legacy_fetch_range(&f, 0, SUPERBLOCK_BYTES, out) == 0;

        for (uint32_t k = 0; is_new && k < count; k++)
            is_new = seen[k].sources != f.used;
        for (uint32_t k = 0; is_new && k < count; k++)
            if (memcmp(seen[k].bytes, out, SUPERBLOCK_BYTES) == 0)
                return 0;
        memcpy(seen[count].bytes, out, SUPERBLOCK_BYTES);
        seen[count].sources = f.used;
        count += is_new;
    }
    memcpy(out, seen[0].bytes, SUPERBLOCK_BYTES);
    return count == 1 ? 0 : DFS_ECORRUPT;
}

static int read_superblock(struct legacy_decoding *d)
{
    uint8_t bytes[SUPERBLOCK_BYTES] = {0};
    int rc = agree_on_superblock(d, bytes);

    if (rc == 0 && (superblock_decode(bytes_of(bytes, sizeof bytes), &d->superblock) != 0 || bytes[0] != d->volume->version))
        rc = DFS_ECORRUPT;
    return fail(d, rc, "its superblock is corrupt, and cannot be reconstructed");
}

static int note_deleted(struct legacy_decoding *d, uint64_t key)
{
    if (key == 0)
        return 0;
    if (!ARRAY_RESERVE(d->deleted_keys, d->deleted_cap, d->deleted_count + 1))
        return DFS_ENOMEM;
    d->deleted_keys[d->deleted_count++] = key;
    return 0;
}

static int take_row(void *arg, const uint8_t *bytes)
{
    struct legacy_decoding *d = arg;
    struct idx_row row;

    idx_row_decode(d->volume->offset_width, bytes, &row);
    if ((d->rows_read++ > 0 && row.key <= d->last_key) || legacy_row_is_corrupt(&row))
        return DFS_ECORRUPT;
    d->last_key = row.key;
    if (idx_row_deletes(&row))
        return note_deleted(d, row.key);
    d->dat_bytes = max_u64(d->dat_bytes, end_of(d, &row));
    if (row.key == 0 || legacy_volume_is_deleted(d->volume, row.key))
        return note_deleted(d, row.key);
    if (!ARRAY_RESERVE(d->rows, d->cap, d->count + 1))
        return DFS_ENOMEM;
    d->rows[d->count++] = row;
    d->live_bytes += end_of(d, &row) - start_of(&row);
    return 0;
}

static int by_offset(const void *a, const void *b)
{
    return order_by_u64(&((const struct idx_row *)a)->offset.units8, &((const struct idx_row *)b)->offset.units8);
}

int legacy_decoding_begin(struct legacy_decoding *d)
{
    struct legacy_rows rows = {.row_bytes = idx_row_bytes(d->volume->offset_width), .fn = take_row, .arg = d};
    int rc = read_superblock(d);

    d->dat_bytes = d->volume->vif.dat_file_bytes;
    if (rc == 0)
        rc = legacy_volume_read_file(d->volume, ".ecx", legacy_rows_feed, &rows);
    if (rc == 0 && d->rows_read != d->volume->rows)
        rc = DFS_ECORRUPT;
    if (rc == 0 && d->count > 1)
        qsort(d->rows, d->count, sizeof *d->rows, by_offset);
    return fail(d, rc, "its .ecx cannot be read, or is corrupt");
}

void legacy_decoding_release(struct legacy_decoding *d)
{
    free(d->rows);
    d->rows = NULL;
    free(d->deleted_keys);
    d->deleted_keys = NULL;
}

/* ---- copying ---- */

/* How many rows, starting at `first`, are read at once. */
static size_t run_length(const struct legacy_decoding *d, size_t first)
{
    const struct idx_row *rows = d->rows + first;
    size_t n = 1;

    while (first + n < d->count && n < RUN_ROWS && end_of(d, &rows[n]) - start_of(rows) <= RUN_BYTES &&
           start_of(&rows[n]) - end_of(d, &rows[n - 1]) <= GAP_BYTES)
        n++;
    return n;
}

static int name_if_corrupt(struct legacy_decoding *d, const struct idx_row *row, int rc)
{
    if (rc == DFS_ECORRUPT)
        (void)snprintf(d->why, sizeof d->why, "the record of key %" PRIx64 " is corrupt, and cannot be reconstructed", row->key);
    return rc;
}

static int confirm_row(struct legacy_decoding *d, const struct idx_row *row)
{
    const struct legacy_fetch fetch = fetch_of(d);

    return name_if_corrupt(d, row, legacy_fetch_confirm_row(&fetch, row));
}

/* Verifies the record in place, and reads it again by itself if it is corrupt. */
static int verify(struct legacy_decoding *d, const struct idx_row *row, uint8_t *record)
{
    const struct legacy_fetch fetch = fetch_of(d);
    struct bytes data, bytes = bytes_of(record, (size_t)(end_of(d, row) - start_of(row)));
    struct needle n;
    int rc = legacy_record_check(d->volume->version, row, bytes, &n, &data);

    if (rc != 0)
        rc = legacy_fetch_record(&fetch, row, record, &n, &data);
    return name_if_corrupt(d, row, rc);
}

static int copy_run(struct legacy_decoding *d, const struct idx_row *rows, size_t count, struct arrival *to)
{
    struct legacy_fetch fetch = fetch_of(d);
    uint64_t start = start_of(rows), bytes = end_of(d, &rows[count - 1]) - start, pos = to != NULL ? to->bytes[ARRIVAL_DAT] : 0;
    uint8_t *run = malloc((size_t)bytes), *index = malloc(count * IDX_ROW_BYTES_MAX);
    size_t packed = 0, index_bytes = 0;
    int rc = run == NULL || index == NULL ? DFS_ENOMEM : legacy_fetch_range(&fetch, start, bytes, run);

    for (const struct idx_row *row = rows; rc == 0 && row < rows + count; row++) {
        size_t record_bytes = (size_t)(end_of(d, row) - start_of(row));
        struct idx_row moved = {row->key, needle_offset_of(pos + packed), row->size};

        memmove(run + packed, run + (start_of(row) - start), record_bytes);
        rc = pos + packed < idx_addressable_end(d->volume->offset_width) ? verify(d, row, run + packed) : DFS_ECORRUPT;
        if (rc == 0)
            index_bytes += idx_row_encode(d->volume->offset_width, &moved, index + index_bytes);
        packed += record_bytes;
    }
    if (rc == 0 && to != NULL)
        rc = arrival_append(to, ARRIVAL_DAT, bytes_of(run, packed));
    if (rc == 0 && to != NULL)
        rc = arrival_append(to, ARRIVAL_IDX, bytes_of(index, index_bytes));
    if (rc == 0)
        rc = budget_spend(d->table->deps.budget, to != NULL ? to->dir_index : 0, BUDGET_VACUUM, bytes);
    free(index);
    free(run);
    return rc;
}

/* Offsets change as in a vacuum, so the revision does too.  It skips 0, by which the leader recognizes a mere copy. */
static int write_heads(const struct legacy_decoding *d, struct arrival *to)
{
    struct superblock sb = {.version = d->superblock.version,
                            .ttl = d->superblock.ttl,
                            .compact_revision = (uint16_t)(d->superblock.compact_revision % UINT16_MAX + 1)};
    uint8_t head[SUPERBLOCK_BYTES];
    char vif[128];
    int n = snprintf(vif, sizeof vif, "{\"version\": %u, \"bytesOffset\": %u, \"readOnly\": true}\n", sb.version,
                     d->volume->offset_width);

    superblock_encode(&sb, head);
    int rc = arrival_append(to, ARRIVAL_DAT, bytes_of(head, sizeof head));
    return rc != 0 ? rc : arrival_append(to, ARRIVAL_VIF, bytes_of(vif, (size_t)n));
}

/* A .dat that an interrupted ec.encode has left still has the deleted files, and may yet join this replica's set.  Reconciliation
 * would copy a file of which this replica has no record, so each delete gets a tombstone that is later than any of its versions. */
static int write_tombstones(const struct legacy_decoding *d, const uint64_t *keys, size_t count, struct arrival *to)
{
    uint8_t records[TOMBSTONES_PER_WRITE * NEEDLE_TOMBSTONE_MAX], index[TOMBSTONES_PER_WRITE * IDX_ROW_BYTES_MAX];
    uint64_t now_ns = clock_wall_ns(), pos = to->bytes[ARRIVAL_DAT];
    size_t record_bytes = 0, index_bytes = 0;

    if (pos + count * NEEDLE_TOMBSTONE_MAX > idx_addressable_end(d->volume->offset_width))
        return DFS_ETOOBIG;
    for (size_t i = 0; i < count; i++) {
        struct needle_header h = {.cookie = NEEDLE_COOKIE_BATCH_DELETE, .key = keys[i]};
        struct idx_row row = {keys[i], needle_offset_of(pos + record_bytes), IDX_SIZE_TOMBSTONE};

        record_bytes += needle_encode_tombstone(d->volume->version, &h, 0, now_ns, records + record_bytes);
        index_bytes += idx_row_encode(d->volume->offset_width, &row, index + index_bytes);
    }
    int rc = arrival_append(to, ARRIVAL_DAT, bytes_of(records, record_bytes));
    return rc != 0 ? rc : arrival_append(to, ARRIVAL_IDX, bytes_of(index, index_bytes));
}

int legacy_decoding_run(struct legacy_decoding *d, struct arrival *to)
{
    int rc = to != NULL ? write_heads(d, to) : 0;

    for (size_t first = 0, count; rc == 0 && first < d->count; first += count) {
        count = run_length(d, first);
        rc = rpc_gone(d->call) ? DFS_ECANCELLED : confirm_row(d, &d->rows[first + count - 1]); /* which decides the length */
        if (rc == 0)
            rc = copy_run(d, d->rows + first, count, to);
    }
    for (size_t at = 0; rc == 0 && to != NULL && at < d->deleted_count; at += TOMBSTONES_PER_WRITE)
        rc = write_tombstones(d, d->deleted_keys + at, (size_t)min_u64(d->deleted_count - at, TOMBSTONES_PER_WRITE), to);
    return fail(d, rc, dfs_err_text(rc));
}
