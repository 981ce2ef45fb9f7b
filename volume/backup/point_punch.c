/* Frees the dead records of a volume where they are, when the disk has no room for a compacted copy.  No length and no index entry
 * changes.  The metadata has no CRC while the holes are punched, so a kill leaves it true. */
#include <fcntl.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/file_system.h"
#include "volume/backup/point_volume.h"
#include "volume/engine/records/stub_table.h"

#define BLOCK_BYTES 4096u

struct hole {
    uint64_t pos, end;
};

struct holes {
    struct hole *v;
    size_t count, cap;
};

/* Adds the whole blocks of a range, unless they are a hole already. */
static int add_hole(struct holes *holes, int fd, struct hole range)
{
    struct hole h = {.pos = (range.pos + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES,
                     .end = range.end / BLOCK_BYTES * BLOCK_BYTES};

    if (h.pos >= h.end)
        return 0;
    struct file_range blocks = {h.pos, h.end - h.pos};
    uint64_t unit_bytes = disk_hole_unit_bytes(fd);
    bool frees_nothing = unit_bytes != 0 && file_range_freed(blocks, unit_bytes).bytes == 0;

    if (frees_nothing || file_range_is_punched(fd, blocks, unit_bytes))
        return 0;
    if (!ARRAY_RESERVE(holes->v, holes->cap, holes->count + 1))
        return DFS_ENOMEM;
    holes->v[holes->count++] = h;
    return 0;
}

static struct hole range_of(const struct live_records *r, const struct idx_row *row)
{
    uint64_t pos = needle_offset_bytes(row->offset);

    return (struct hole){.pos = pos, .end = pos + live_records_bytes(r, row)};
}

/* Joins adjacent dead records.  Tombstones stay, so that an index that is rebuilt from the .dat revives nothing.  An index may name
 * a record twice, so `needed` decides, which is in the order of the .dat. */
static int find_holes(const struct live_records *r, const struct idx_row *needed, struct holes *out)
{
    const struct idx_row *needed_end = needed + r->needed_rows;
    struct hole run = {.pos = superblock_end(&r->sb), .end = superblock_end(&r->sb)};
    uint64_t seen_end = run.end;

    for (size_t i = 0; i < r->count; i++) {
        struct hole record = range_of(r, &r->rows[i]);

        if (idx_row_deletes(&r->rows[i]) || record.pos < seen_end || record.end > r->volume->bytes[ARRIVAL_DAT])
            continue;
        seen_end = record.end;
        while (needed < needed_end && range_of(r, needed).end <= record.pos)
            needed++;
        if (needed < needed_end && range_of(r, needed).pos < record.end)
            continue;
        CHECK(!r->is_needed[i]);
        if (record.pos != run.end) {
            if (add_hole(out, r->dat_fd, run) != 0)
                return DFS_ENOMEM;
            run.pos = record.pos;
        }
        run.end = record.end;
    }
    return add_hole(out, r->dat_fd, run);
}

/* Also after a failure the CRC is that of what the file has. */
static int punch_and_commit(const struct backup_dir *backup, struct backup_volume next, int fd, const struct holes *holes)
{
    int punched = 0;

    if (next.has_crc != 0) /* both files have just matched; this also ends a verification in the background */
        next.verified_s = clock_wall_s();
    next.has_crc = 0;
    next.history.has_holes = 1;
    int rc = backup_dir_commit_appended(backup, &next);
    if (rc != 0)
        return rc;
    for (size_t i = 0; i < holes->count && punched == 0; i++)
        punched = disk_punch_hole(fd, holes->v[i].pos, holes->v[i].end - holes->v[i].pos);
    rc = disk_sync(fd);
    if (rc == 0)
        rc = backup_file_crc(fd, next.bytes[ARRIVAL_DAT], &next.crc[ARRIVAL_DAT]);
    next.has_crc = 1;
    if (rc == 0)
        rc = backup_dir_commit_appended(backup, &next);
    return punched != 0 ? punched : rc;
}

/* The new CRC must not cover up an earlier change. */
static int punch_if_intact(const struct backup_dir *backup, const struct live_records *r, const struct holes *holes)
{
    struct backup_volume next = *r->volume;
    char path[PATH_MAX];
    uint64_t crc = 0;
    int fd = -1;

    next.crc[ARRIVAL_IDX] = r->index_crc;
    int rc = disk_open(backup_dir_path(backup, &next, backup_suffixes[ARRIVAL_DAT], path), O_RDWR, &fd);
    if (rc == 0) /* beyond the end, this only shows whether the file system has holes */
        rc = disk_punch_hole(fd, next.bytes[ARRIVAL_DAT], BLOCK_BYTES);
    if (rc == 0)
        rc = backup_file_crc(fd, next.bytes[ARRIVAL_DAT], &crc);
    if (rc == 0 && next.has_crc != 0 && crc != next.crc[ARRIVAL_DAT])
        rc = DFS_ECORRUPT;
    if (rc == 0)
        rc = punch_and_commit(backup, next, fd, holes);
    disk_close(&fd);
    return rc;
}

int point_volume_punch(const struct backup_dir *backup, struct backup_volume *volume, const struct live_records *r)
{
    struct holes holes = {0};
    struct idx_row *needed;

    CHECK(r->volume == volume && !r->is_index_changed && volume->swapping == 0);
    int rc = live_records_list(r, &needed);
    if (rc == 0)
        rc = find_holes(r, needed, &holes);
    if (rc == 0 && holes.count > 0)
        rc = punch_if_intact(backup, r, &holes);
    free(needed);
    free(holes.v);
    int recovered = backup_dir_recover(backup, volume);
    return rc != 0 ? rc : recovered;
}
