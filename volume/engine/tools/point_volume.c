/* Writes replacement files for a volume, and commits them. */
#include "volume/engine/tools/point_volume.h"

#include <fcntl.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"
#include "volume/engine/coded/stub_table.h"
#include "volume/engine/map/needle_map.h"
#include "volume/engine/volume_vif.h"

struct rewrite {
    const struct backup_dir *dir;
    const struct backup_volume *old;
    struct backup_volume next;
    struct superblock sb;
    int old_fd, new_fd; /* of the .dat */
    struct idx_row *rows;
    size_t count;
    uint32_t old_crc[ARRIVAL_VIF]; /* of what has been read */
    char *piece;
};

uint32_t point_volume_new_file_id(void)
{
    uint32_t id;

    rand_bytes(&id, sizeof id);
    return id | 1;
}

/* ---- the index ---- */

static int read_index(struct rewrite *w)
{
    size_t n = (size_t)w->old->bytes[ARRIVAL_IDX];
    uint8_t *bytes = malloc(n + 1);
    int fd = -1, rc = bytes != NULL ? backup_dir_read_file(w->dir, w->old, ARRIVAL_IDX, &fd) : DFS_ENOMEM;

    if (rc == 0)
        rc = disk_read(fd, bytes, n, 0, NULL);
    if (rc == 0) {
        unsigned width = (unsigned)w->old->offset_width;

        if (width != 4 && width != 5) /* SeaweedFS has not told it */
            width = idx_guess_width(bytes_of(bytes, n), w->sb.version, w->old->bytes[ARRIVAL_DAT]) == 5 ? 5 : 4;
        w->old_crc[ARRIVAL_IDX] = crc32c(0, bytes, n);
        w->count = n / idx_row_bytes(width);
        w->rows = calloc(w->count + 1, sizeof *w->rows);
        rc = w->rows != NULL ? 0 : DFS_ENOMEM;
        for (size_t i = 0; i < w->count && rc == 0; i++)
            idx_row_decode(width, bytes + i * idx_row_bytes(width), &w->rows[i]);
    }
    disk_close(&fd);
    free(bytes);
    return rc;
}

static int write_index(struct rewrite *w)
{
    char path[PATH_MAX];
    size_t n = w->count * POINT_ROW_BYTES;
    uint8_t *bytes = malloc(n + 1);

    if (bytes == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < w->count; i++)
        idx_row_encode(POINT_OFFSET_WIDTH, &w->rows[i], bytes + i * POINT_ROW_BYTES);
    w->next.offset_width = POINT_OFFSET_WIDTH;
    w->next.bytes[ARRIVAL_IDX] = n;
    w->next.crc[ARRIVAL_IDX] = crc32c(0, bytes, n);
    int rc = disk_replace_file(backup_dir_path(w->dir, w->old, backup_next_suffixes[ARRIVAL_IDX], path), bytes, n);
    free(bytes);
    return rc;
}

/* Moves the rows that are live after the first `count` to the front, in their order, and sets *live_count. */
static int select_live(struct rewrite *w, size_t count, size_t *live_count)
{
    struct needle_map *map;
    struct needle_value v;
    int rc = needle_map_memory_new(NULL, POINT_OFFSET_WIDTH, 0, &map);

    if (rc != 0)
        return rc;
    for (const struct idx_row *row = w->rows; row < w->rows + count && rc == 0; row++) {
        if (idx_row_deletes(row))
            (void)needle_map_delete(map, row->key, NULL);
        else
            rc = needle_map_put(map, row->key, row->offset, row->size, NULL, NULL);
    }
    *live_count = 0;
    for (const struct idx_row *row = w->rows; row < w->rows + count && rc == 0; row++) {
        if (!idx_row_deletes(row) && needle_map_get(map, row->key, &v) == 0 && !v.deleted &&
            v.offset.units8 == row->offset.units8) {
            (void)needle_map_delete(map, row->key, NULL); /* an index may have a row twice */
            w->rows[(*live_count)++] = *row;
        }
    }
    needle_map_free(map);
    return rc;
}

/* ---- both kinds of rewrite ---- */

static int begin(struct rewrite *w, const struct backup_dir *s, const struct backup_volume *n)
{
    *w = (struct rewrite){.dir = s, .old = n, .next = *n, .old_fd = -1, .new_fd = -1};
    int rc = backup_dir_read_file(s, n, ARRIVAL_DAT, &w->old_fd);

    if (rc == 0)
        rc = superblock_read(w->old_fd, &w->sb);
    return rc != 0 ? rc : read_index(w);
}

static int end(struct rewrite *w, struct backup_volume *n, int rc)
{
    if (rc == 0)
        rc = backup_dir_commit(w->dir, &w->next);
    disk_close(&w->old_fd);
    disk_close(&w->new_fd);
    free(w->rows);
    free(w->piece);
    int settled = backup_dir_recover(w->dir, n);
    return rc != 0 ? rc : settled;
}

/* ---- adoption ---- */

static int widen(struct rewrite *w)
{
    char path[PATH_MAX];
    struct volume_vif vif;

    if (volume_vif_read(backup_dir_path(w->dir, w->old, backup_suffixes[ARRIVAL_VIF], path), &vif) != 0)
        volume_vif_init(&vif);
    vif.version = w->sb.version;
    vif.offset_width = POINT_OFFSET_WIDTH;
    int rc = volume_vif_write(backup_dir_path(w->dir, w->old, backup_next_suffixes[ARRIVAL_VIF], path), &vif);
    return rc != 0 ? rc : write_index(w);
}

int point_volume_adopt(const struct backup_dir *s, struct backup_volume *n)
{
    struct rewrite w;
    size_t live_count = 0;
    int rc = begin(&w, s, n);

    if (rc == 0 && n->offset_width != POINT_OFFSET_WIDTH)
        rc = widen(&w);
    if (rc == 0)
        rc = select_live(&w, w.count, &live_count);
    w.next.history = (struct volume_history){.file_id = point_volume_new_file_id()};
    for (size_t i = 0; i < live_count && rc == 0; i++)
        w.next.history.live_bytes += needle_record_bytes(w.sb.version, w.rows[i].size);
    return end(&w, n, rc);
}

/* ---- compaction ---- */

/* Reads the old .dat from `from` to `to`, and appends that to the new one if it is kept.  Dropped bytes are read for the CRC. */
static int pass_range(struct rewrite *w, uint64_t from, uint64_t to, bool is_kept)
{
    int rc = from <= to ? 0 : DFS_ECORRUPT;

    for (size_t n; from < to && rc == 0; from += n) {
        n = (size_t)min_u64(to - from, RAW_PIECE_BYTES);
        if ((rc = disk_read(w->old_fd, w->piece, n, from, NULL)) != 0)
            break;
        w->old_crc[ARRIVAL_DAT] = crc32c(w->old_crc[ARRIVAL_DAT], w->piece, n);
        if (!is_kept)
            continue;
        rc = disk_write_sparse(w->new_fd, w->piece, n, w->next.bytes[ARRIVAL_DAT]);
        w->next.crc[ARRIVAL_DAT] = crc32c((uint32_t)w->next.crc[ARRIVAL_DAT], w->piece, n);
        w->next.bytes[ARRIVAL_DAT] += n;
    }
    return rc;
}

static int by_offset(const void *a, const void *b)
{
    const struct idx_row *x = a, *y = b;

    return (x->offset.units8 > y->offset.units8) - (x->offset.units8 < y->offset.units8);
}

/* Copies the superblock and the records of the first live_count rows, in runs of adjacent ones, and updates their offsets. */
static int copy_live(struct rewrite *w, size_t live_count, uint64_t prefix_bytes)
{
    uint64_t run_start = 0, run_end = superblock_end(&w->sb);
    int rc = 0;

    qsort(w->rows, live_count, sizeof *w->rows, by_offset);
    for (struct idx_row *row = w->rows; row < w->rows + live_count && rc == 0; row++) {
        uint64_t pos = needle_offset_bytes(row->offset);

        if (pos != run_end) {
            if ((rc = pass_range(w, run_start, run_end, true)) == 0)
                rc = pass_range(w, run_end, pos, false);
            run_start = pos;
        }
        row->offset = needle_offset_of(w->next.bytes[ARRIVAL_DAT] + pos - run_start);
        run_end = pos + needle_record_bytes(w->sb.version, row->size);
    }
    if (rc == 0)
        rc = pass_range(w, run_start, run_end, true);
    return rc != 0 ? rc : pass_range(w, run_end, prefix_bytes, false);
}

static int write_compacted(struct rewrite *w, size_t prefix_rows, uint64_t prefix_bytes)
{
    size_t live_count = 0;
    int rc = select_live(w, prefix_rows, &live_count);

    if (rc == 0)
        rc = copy_live(w, live_count, prefix_bytes);
    if (rc != 0)
        return rc;
    uint64_t dropped_bytes = prefix_bytes - w->next.bytes[ARRIVAL_DAT];
    size_t count = live_count;

    for (size_t i = prefix_rows; i < w->count; i++, count++) {
        w->rows[count] = w->rows[i];
        w->rows[count].offset = needle_offset_of(needle_offset_bytes(w->rows[i].offset) - dropped_bytes);
    }
    w->count = count;
    w->next.history.dropped_rows += prefix_rows - live_count;
    w->next.history.dropped_bytes += dropped_bytes;
    return pass_range(w, prefix_bytes, w->old->bytes[ARRIVAL_DAT], true);
}

int point_volume_compact(const struct backup_dir *s, struct backup_volume *n, const struct point_volume *prefix)
{
    char path[PATH_MAX];
    uint64_t bytes[ARRIVAL_VIF];
    struct rewrite w;
    int rc = begin(&w, s, n);

    w.next.bytes[ARRIVAL_DAT] = w.next.crc[ARRIVAL_DAT] = 0;
    w.next.has_crc = 1;
    if (rc == 0 && (w.piece = malloc(RAW_PIECE_BYTES)) == NULL)
        rc = DFS_ENOMEM;
    if (rc == 0)
        rc = backup_volume_prefix(n, prefix, bytes) ? 0 : DFS_ECORRUPT;
    if (rc == 0)
        rc = disk_open(backup_dir_path(s, n, backup_next_suffixes[ARRIVAL_DAT], path), O_RDWR | O_CREAT | O_TRUNC, &w.new_fd);
    if (rc == 0)
        rc = write_compacted(&w, (size_t)(bytes[ARRIVAL_IDX] / POINT_ROW_BYTES), bytes[ARRIVAL_DAT]);
    if (rc == 0 && n->has_crc != 0 &&
        (w.old_crc[ARRIVAL_DAT] != n->crc[ARRIVAL_DAT] || w.old_crc[ARRIVAL_IDX] != n->crc[ARRIVAL_IDX]))
        rc = DFS_ECORRUPT;
    if (rc == 0)
        rc = disk_sync(w.new_fd);
    uint64_t crc = 0;
    if (rc == 0 && (rc = backup_file_crc(w.new_fd, w.next.bytes[ARRIVAL_DAT], &crc)) == 0)
        rc = crc == w.next.crc[ARRIVAL_DAT] ? write_index(&w) : DFS_EIO;
    return end(&w, n, rc == DFS_ESHORT ? DFS_ECORRUPT : rc);
}
