/* Writes replacement files for a volume, and commits them. */
#include "volume/backup/point_volume.h"

#include <fcntl.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"
#include "volume/engine/files/volume_vif.h"

uint32_t point_volume_new_file_id(void)
{
    uint32_t id;

    rand_bytes(&id, sizeof id);
    return id | 1;
}

/* Commits the replacement files if rc is 0, and otherwise removes them. */
static int finish(const struct backup_dir *backup, struct backup_volume *volume, struct backup_volume *next, int rc)
{
    if (rc == 0)
        rc = backup_dir_commit(backup, next);
    int recovered = backup_dir_recover(backup, volume);
    return rc != 0 ? rc : recovered;
}

/* ---- adoption ---- */

static int write_wide_index(const struct backup_dir *backup, struct backup_volume *next, const struct live_records *r)
{
    char path[PATH_MAX];
    size_t n = r->count * POINT_ROW_BYTES;
    uint8_t *bytes = malloc(n + 1);

    if (bytes == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < r->count; i++)
        idx_row_encode(POINT_OFFSET_WIDTH, &r->rows[i], bytes + i * POINT_ROW_BYTES);
    next->offset_width = POINT_OFFSET_WIDTH;
    next->bytes[ARRIVAL_IDX] = n;
    next->crc[ARRIVAL_IDX] = crc32c(0, bytes, n);
    int rc = disk_replace_file(backup_dir_path(backup, next, backup_next_suffixes[ARRIVAL_IDX], path), bytes, n);
    free(bytes);
    return rc;
}

static int widen(const struct backup_dir *backup, struct backup_volume *next, const struct live_records *r)
{
    char path[PATH_MAX];
    struct volume_vif vif;

    if (volume_vif_read(backup_dir_path(backup, next, backup_suffixes[ARRIVAL_VIF], path), &vif) != 0)
        volume_vif_init(&vif);
    vif.version = r->sb.version;
    vif.offset_width = POINT_OFFSET_WIDTH;
    int rc = volume_vif_write(backup_dir_path(backup, next, backup_next_suffixes[ARRIVAL_VIF], path), &vif);
    if (rc != 0)
        return rc;
    return write_wide_index(backup, next, r);
}

int point_volume_adopt(const struct backup_dir *backup, struct backup_volume *volume)
{
    struct backup_volume next = *volume;
    struct live_records r;
    int rc = live_records_open(&r, backup, volume);

    if (rc == 0 && r.is_index_changed)
        rc = DFS_ECORRUPT;
    if (rc == 0 && volume->offset_width != POINT_OFFSET_WIDTH)
        rc = widen(backup, &next, &r);
    if (rc == 0)
        rc = live_records_mark(&r, &(struct volume_state){.rows = r.count}, 1);
    if (rc == 0)
        next.history = (struct volume_history){.file_id = point_volume_new_file_id(),
                                               .clean_revision = volume->revision,
                                               .live_bytes = r.needed_bytes - superblock_end(&r.sb)};
    live_records_close(&r);
    return finish(backup, volume, &next, rc);
}

/* ---- compaction ---- */

struct new_files {
    struct backup_volume next;
    int fd[ARRIVAL_VIF];
};

static int append(void *arg, enum arrival_file file, struct bytes piece)
{
    struct new_files *f = arg;
    int rc = disk_write_sparse(f->fd[file], piece.p, piece.n, f->next.bytes[file]);

    f->next.crc[file] = crc32c((uint32_t)f->next.crc[file], piece.p, piece.n);
    f->next.bytes[file] += piece.n;
    return rc;
}

static int flush_and_verify(const struct new_files *f, enum arrival_file file)
{
    uint64_t crc = 0;
    int rc = disk_sync(f->fd[file]);

    if (rc == 0)
        rc = backup_file_crc(f->fd[file], f->next.bytes[file], &crc);
    return rc == 0 && crc != f->next.crc[file] ? DFS_EIO : rc;
}

static int write_files(const struct backup_dir *backup, struct new_files *f, const struct live_records *r)
{
    char path[PATH_MAX];
    bool is_changed = false;
    int rc = 0;

    f->next.has_crc = 1;
    for (enum arrival_file i = ARRIVAL_DAT; i <= ARRIVAL_IDX && rc == 0; i++) {
        f->next.bytes[i] = 0;
        f->next.crc[i] = 0;
        rc = disk_open(backup_dir_path(backup, &f->next, backup_next_suffixes[i], path), O_RDWR | O_CREAT | O_TRUNC, &f->fd[i]);
    }
    if (rc == 0)
        rc = live_records_copy(r, append, f, &is_changed);
    if (rc == 0 && is_changed)
        rc = DFS_ECORRUPT;
    for (enum arrival_file i = ARRIVAL_DAT; i <= ARRIVAL_IDX; i++) {
        if (rc == 0)
            rc = flush_and_verify(f, i);
        disk_close(&f->fd[i]);
    }
    return rc;
}

/* The copy is in the order of the .dat, so each record must lie between the same two points as its index entry.  DFS_ECORRUPT. */
static int shorten_points(const struct live_records *r, struct point_length *lengths, size_t count)
{
    uint64_t rows = 0, dat_bytes = superblock_end(&r->sb), start = 0;
    size_t i = 0;

    for (struct point_length *length = lengths; length < lengths + count; length++) {
        CHECK(i <= length->rows && length->rows <= r->count);
        for (; i < length->rows; i++) {
            uint64_t pos = needle_offset_bytes(r->rows[i].offset);

            if (!r->is_needed[i])
                continue;
            if (pos < start || pos >= length->dat_bytes)
                return DFS_ECORRUPT;
            rows++;
            dat_bytes += live_records_bytes(r, &r->rows[i]);
        }
        start = length->dat_bytes;
        length->rows = rows;
        length->dat_bytes = dat_bytes;
    }
    return 0;
}

int point_volume_compact(const struct backup_dir *backup, struct backup_volume *volume, const struct live_records *r,
                         struct point_length *lengths, size_t count)
{
    struct new_files f = {.next = *volume, .fd = {-1, -1}};
    struct volume_history *h = &f.next.history;

    CHECK(r->volume == volume && volume->swapping == 0);
    CHECK(memcmp(volume->bytes, volume->stored_bytes, sizeof volume->bytes) == 0);
    h->compactions++;
    h->compacted_rows = h->dropped_rows + r->count;
    h->dropped_rows += r->count - r->needed_rows;
    h->dropped_bytes += volume->bytes[ARRIVAL_DAT] - r->needed_bytes;
    h->has_holes = 0;
    h->clean_revision = h->source_revision;
    int rc = shorten_points(r, lengths, count);
    if (rc == 0)
        rc = write_files(backup, &f, r);
    if (rc == 0)
        rc = point_lengths_write(backup->dir, &f.next, lengths, count);
    return finish(backup, volume, &f.next, rc);
}
