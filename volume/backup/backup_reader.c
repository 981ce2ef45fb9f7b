/* Looks a needle up in its volume's index, and reads its record.  A file is open only during a read, because a backup may have more
 * volumes than a process has descriptors. */
#include "volume/backup/backup_reader.h"

#include <pthread.h>
#include <stdlib.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/disk.h"
#include "volume/backup/backup_dir.h"
#include "volume/backup/lazy_index.h"
#include "volume/backup/live_records.h"
#include "volume/engine/files/volume_vif.h"

#define HEAD_BYTES (NEEDLE_HEADER_BYTES + 4u)

struct backup_reader {
    struct backup_dir dir;
    struct restore_source *source; /* the owner of `dir`, or NULL */
    pthread_mutex_t lock;          /* for the indexes */
    struct lazy_index *indexes;    /* one for each volume */
};

struct open_volume {
    const struct backup_volume *info;
    struct lazy_index *index;
    int dat_fd, idx_fd;
    uint64_t dat_bytes;
    struct superblock superblock;
};

static int create_indexes(struct backup_reader *r)
{
    r->indexes = calloc(r->dir.count + 1, sizeof *r->indexes);
    if (r->indexes == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < r->dir.count; i++) {
        struct lazy_index *x = &r->indexes[i];

        x->offset_width = r->dir.volumes[i].offset_width == 4 ? 4 : 5;
        x->rows = r->dir.volumes[i].bytes[ARRIVAL_IDX] / idx_row_bytes(x->offset_width);
    }
    return 0;
}

int backup_reader_open(const char *tool, const char *dir, uint64_t at_s, struct backup_reader **out)
{
    struct console console = {.tool = tool};
    struct backup_reader *r = calloc(1, sizeof *r);

    if (r == NULL)
        return console_error(&console, "out of memory");
    pthread_mutex_init(&r->lock, NULL);
    if (backup_dir_open_at(&r->dir, dir, at_s, &console) != 0) {
        backup_reader_close(r);
        return 1;
    }
    if (create_indexes(r) != 0) {
        backup_reader_close(r);
        return console_error(&console, "out of memory");
    }
    *out = r;
    return 0;
}

int backup_reader_of_source(struct restore_source *source, struct backup_reader **out)
{
    struct backup_reader *r = calloc(1, sizeof *r);

    if (r == NULL)
        return DFS_ENOMEM;
    pthread_mutex_init(&r->lock, NULL);
    r->dir = *source->backup_dir;
    r->source = source;
    int rc = create_indexes(r);
    if (rc == 0)
        *out = r;
    else
        backup_reader_close(r);
    return rc;
}

/* Takes the directory, whose opening has returned rc. */
static int reader_of_point(struct backup_dir *dir, int rc, struct backup_reader **out)
{
    struct backup_reader *r = rc == 0 ? calloc(1, sizeof *r) : NULL;

    if (r == NULL) {
        backup_dir_close(dir);
        return rc == 0 || rc == DFS_ENOMEM ? DFS_ENOMEM : DFS_ECORRUPT;
    }
    pthread_mutex_init(&r->lock, NULL);
    r->dir = *dir;
    rc = create_indexes(r);
    if (rc == 0)
        *out = r;
    else
        backup_reader_close(r);
    return rc;
}

int backup_reader_of_hold(const struct restore_source *source, uint64_t journal_id, uint32_t index, struct backup_reader **out)
{
    const struct point *p = &source->backup_dir->point;
    uint64_t number = 0;

    for (size_t i = p->holds.count; i-- > 0 && number == 0;)
        if (p->holds.v[i].journal_id == journal_id && p->holds.v[i].point < p->number && index-- == 0)
            number = p->holds.v[i].point;
    if (number == 0)
        return DFS_ENOTFOUND;
    struct backup_dir dir;
    int rc = backup_dir_open_earlier(source->backup_dir, number, &dir, &(struct console){.tool = "restore"});

    return reader_of_point(&dir, rc, out);
}

int backup_reader_of_time(const struct restore_source *source, uint64_t at_s, struct backup_reader **out)
{
    struct backup_dir dir;
    int rc = backup_dir_open_other(source->backup_dir, at_s, &dir, &(struct console){.tool = "restore"});

    return reader_of_point(&dir, rc, out);
}

void backup_reader_close(struct backup_reader *r)
{
    if (r == NULL)
        return;
    for (size_t i = 0; r->indexes != NULL && i < r->dir.count; i++)
        lazy_index_release(&r->indexes[i]);
    free(r->indexes);
    if (r->source == NULL)
        backup_dir_close(&r->dir);
    pthread_mutex_destroy(&r->lock);
    free(r);
}

const char *backup_saved_allowlist(const struct restore_source *source)
{
    return source->backup_dir->info.allowlist;
}

struct backup_summary backup_reader_summary(const struct backup_reader *r)
{
    const struct backup_dir *d = &r->dir;
    struct backup_info last;

    if (backup_dir_read_info(d->dir, &last) != 0)
        last = d->info;
    return (struct backup_summary){.dir = d->dir,
                                   .cluster_id = d->info.cluster_id,
                                   .key_ceiling = max_u64(last.key_ceiling, d->info.key_ceiling),
                                   .max_volume_id = max_u64(last.max_volume_id, d->count > 0 ? d->volumes[d->count - 1].id : 0),
                                   .lost_volumes = d->info.volumes - min_u64(d->info.volumes, d->count)};
}

size_t backup_reader_count_unused(const struct backup_reader *r, const char *collection)
{
    size_t count = 0;

    for (size_t i = r->dir.count; i < r->dir.count + r->dir.unused_count; i++)
        count += collection_name_is(bytes_str(collection), r->dir.volumes[i].collection);
    return count;
}

struct backup_times backup_reader_times(const struct backup_reader *r)
{
    if (r->dir.point.number == 0)
        return (struct backup_times){.complete_s = r->dir.info.complete_s};
    return (struct backup_times){.point_s = r->dir.point.time_s, .complete_s = r->dir.point.complete_s};
}

int backup_reader_journals(const struct backup_reader *r, struct bytes *out)
{
    return backup_dir_read_saved(&r->dir, SAVED_JOURNALS, out);
}

int backup_reader_policies(const struct backup_reader *r, struct bytes *out)
{
    return backup_dir_read_saved(&r->dir, SAVED_POLICIES, out);
}

/* ---- volumes ---- */

/* Call close_volume() in any case. */
static int open_volume(struct backup_reader *r, uint32_t id, struct open_volume *v)
{
    size_t i = lower_bound_u32(r->dir.volumes, sizeof *r->dir.volumes, (uint32_t)r->dir.count, id);
    char start[SUPERBLOCK_BYTES];
    uint64_t idx_bytes = 0;

    *v = (struct open_volume){.dat_fd = -1, .idx_fd = -1};
    if (i == r->dir.count || r->dir.volumes[i].id != id)
        return DFS_ENOVOLUME;
    v->info = &r->dir.volumes[i];
    v->index = &r->indexes[i];
    int rc = backup_dir_read_file(&r->dir, v->info, ARRIVAL_DAT, &v->dat_fd);
    if (rc == 0)
        rc = backup_dir_read_file(&r->dir, v->info, ARRIVAL_IDX, &v->idx_fd);
    if (rc == 0)
        rc = disk_size(v->dat_fd, &v->dat_bytes);
    if (rc == 0)
        rc = disk_size(v->idx_fd, &idx_bytes);
    if (rc == 0)
        rc = disk_read(v->dat_fd, start, sizeof start, 0, NULL);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? DFS_ENOVOLUME : rc;
    if (v->info->bytes[ARRIVAL_DAT] == 0 || idx_bytes < v->info->bytes[ARRIVAL_IDX])
        return DFS_ECORRUPT;
    return superblock_decode(bytes_of(start, sizeof start), &v->superblock);
}

/* Returns the result of the work on it, in which a truncated file counts as corrupt. */
static int close_volume(struct open_volume *v, int rc)
{
    disk_close(&v->dat_fd);
    disk_close(&v->idx_fd);
    return rc == DFS_ESHORT ? DFS_ECORRUPT : rc;
}

void backup_reader_each_volume(const struct backup_reader *r,
                               void (*visit)(void *arg, uint32_t id, const char *collection, uint64_t bytes), void *arg)
{
    for (const struct backup_volume *v = r->dir.volumes; v < r->dir.volumes + r->dir.count; v++)
        visit(arg, v->id, v->collection, v->bytes[ARRIVAL_DAT]);
}

/* ---- records ---- */

struct record_head {
    uint64_t offset, record_bytes;
    uint8_t bytes[HEAD_BYTES];
    struct needle_header header;
    uint32_t data_bytes;
};

static int read_head(const struct open_volume *v, const struct idx_row *row, struct record_head *out)
{
    out->offset = needle_offset_bytes(row->offset);
    out->record_bytes = needle_record_bytes(v->superblock.version, row->size);
    if (out->offset + out->record_bytes > v->dat_bytes)
        return DFS_ECORRUPT;
    int rc = disk_read(v->dat_fd, out->bytes, HEAD_BYTES, out->offset, NULL);
    if (rc != 0)
        return rc;
    needle_header_decode(out->bytes, &out->header);
    if (!idx_row_agrees(row, &out->header))
        return DFS_ECORRUPT;
    return needle_data_bytes(v->superblock.version, bytes_of(out->bytes, HEAD_BYTES), &out->data_bytes);
}

static int find_head(struct backup_reader *r, const struct open_volume *v, const struct fid *fid, enum backup_search lookup,
                     struct record_head *out)
{
    struct idx_row row;
    int rc;

    pthread_mutex_lock(&r->lock);
    if (r->source != NULL && restore_source_find(r->source, fid) == DFS_ENOTFOUND)
        rc = DFS_ENOTFOUND;
    else if (lookup == BACKUP_NEWEST)
        rc = lazy_index_find_last(v->index, v->idx_fd, fid->key, &row);
    else
        rc = lazy_index_find_any(v->index, v->idx_fd, fid->key, &row);
    pthread_mutex_unlock(&r->lock);
    if (rc == 0)
        rc = read_head(v, &row, out);
    if (rc == 0 && out->header.cookie != fid->cookie)
        return DFS_ENOTFOUND;
    return rc;
}

static int read_record(struct backup_reader *r, const struct open_volume *v, const struct fid *fid, enum backup_search lookup,
                       struct backup_record *out)
{
    struct backup_record record = {.superblock = v->superblock, .collection = v->info->collection};
    struct record_head head;
    int rc = find_head(r, v, fid, lookup, &head);

    if (rc != 0)
        return rc;
    record.memory = malloc(head.record_bytes);
    if (record.memory == NULL)
        return DFS_ENOMEM;
    rc = disk_read(v->dat_fd, record.memory, head.record_bytes, head.offset, NULL);
    if (rc == 0)
        rc = needle_decode(v->superblock.version, bytes_of(record.memory, head.record_bytes), &record.needle, &record.data);
    if (rc == 0)
        rc = needle_verify(&record.needle, record.data);
    if (rc == 0)
        *out = record;
    else
        free(record.memory);
    return rc;
}

/* The replication of a volume may have been changed since its superblock was written. */
static void update_placement(const struct backup_reader *r, struct open_volume *v)
{
    char path[PATH_MAX];
    struct volume_vif vif;

    if (volume_vif_read(backup_dir_path(&r->dir, v->info, backup_suffixes[ARRIVAL_VIF], path), &vif) == 0)
        v->superblock.placement = volume_vif_placement(&vif, v->superblock.placement);
}

int backup_reader_superblock(struct backup_reader *r, uint32_t volume_id, struct superblock *out)
{
    struct open_volume v;
    int rc = open_volume(r, volume_id, &v);

    if (rc == 0) {
        update_placement(r, &v);
        *out = v.superblock;
    }
    return close_volume(&v, rc);
}

/* A repair appends an intact record after a corrupt one, so a failure is final only for the newest. */
int backup_reader_read(struct backup_reader *r, const struct fid *fid, enum backup_search lookup, struct backup_record *out)
{
    struct open_volume v;
    int rc = open_volume(r, fid->volume_id, &v);

    if (rc != 0)
        return close_volume(&v, rc);
    if (lookup == BACKUP_NEWEST)
        update_placement(r, &v);
    rc = read_record(r, &v, fid, lookup, out);
    if (rc != 0 && lookup != BACKUP_NEWEST)
        rc = read_record(r, &v, fid, BACKUP_NEWEST, out);
    return close_volume(&v, rc);
}

int backup_reader_find(struct backup_reader *r, const struct fid *fid)
{
    struct record_head head;
    struct open_volume v;
    int rc = open_volume(r, fid->volume_id, &v);

    if (rc == 0)
        rc = find_head(r, &v, fid, BACKUP_WRITTEN_ONCE, &head);
    return close_volume(&v, rc);
}

static int read_range(struct backup_reader *r, const struct open_volume *v, const struct backup_range *range,
                      enum backup_search lookup)
{
    struct record_head head;
    int rc = find_head(r, v, &range->fid, lookup, &head);

    if (rc != 0)
        return rc;
    if ((uint64_t)range->offset + range->length > head.data_bytes)
        return DFS_ECORRUPT;
    uint64_t data_start = head.offset + needle_data_offset(v->superblock.version);
    rc = disk_read(v->dat_fd, range->buffer, range->length, data_start + range->offset, NULL);
    if (rc == 0 && !range->is_intact(range))
        return DFS_ECORRUPT;
    return rc;
}

int backup_reader_read_range(struct backup_reader *r, const struct backup_range *range)
{
    struct open_volume v;
    int rc = open_volume(r, range->fid.volume_id, &v);

    if (rc == 0 && read_range(r, &v, range, BACKUP_WRITTEN_ONCE) != 0)
        rc = read_range(r, &v, range, BACKUP_NEWEST);
    return close_volume(&v, rc);
}

static int visit_needle(const struct open_volume *v, const struct idx_row *row,
                        void (*visit)(void *arg, uint32_t volume_id, const struct needle *n), void *arg)
{
    char trail[NEEDLE_TRAILER_MAX];
    struct record_head head;
    struct needle needle;
    int rc = read_head(v, row, &head);

    if (rc != 0)
        return rc;
    uint64_t trail_offset = needle_trail_offset(v->superblock.version, row->size, head.data_bytes);
    size_t trail_bytes = min_u64(head.record_bytes - trail_offset, sizeof trail);
    rc = disk_read(v->dat_fd, trail, trail_bytes, head.offset + trail_offset, NULL);
    if (rc == 0)
        rc = needle_decode_split(v->superblock.version, bytes_of(head.bytes, HEAD_BYTES), bytes_of(trail, trail_bytes), &needle);
    if (rc == 0)
        visit(arg, v->info->id, &needle);
    return rc;
}

int backup_reader_each_needle(struct backup_reader *r, uint32_t volume_id,
                              void (*visit)(void *arg, uint32_t volume_id, const struct needle *n), void *arg)
{
    struct open_volume v;
    struct idx_row *rows = NULL;
    size_t count = 0;
    int rc = open_volume(r, volume_id, &v);

    if (rc == 0)
        rc = lazy_index_list(v.index, v.idx_fd, &rows, &count);
    for (size_t i = 0; i < count; i++) {
        int visit_rc = visit_needle(&v, &rows[i], visit, arg);

        if (rc == 0)
            rc = visit_rc;
    }
    free(rows);
    return close_volume(&v, rc);
}

/* ---- whole volumes ---- */

static int append_piece(void *arg, enum arrival_file file, struct bytes piece)
{
    struct backup_copy *copy = arg;

    return copy->append != NULL ? copy->append(copy->arg, file, piece) : 0;
}

/* A volume opens without its .vif, but may then have an earlier replication. */
static int copy_vif(const struct backup_reader *r, const struct backup_volume *volume, struct backup_copy *copy)
{
    char path[PATH_MAX], *text = NULL;
    size_t bytes = 0;
    int rc =
        disk_read_file(backup_dir_path(&r->dir, volume, backup_suffixes[ARRIVAL_VIF], path), VOLUME_VIF_BYTES_MAX, &text, &bytes);

    copy->is_damaged |= rc != 0;
    rc = rc == 0 ? append_piece(copy, ARRIVAL_VIF, bytes_of(text, bytes)) : 0;
    free(text);
    return rc;
}

int backup_reader_copy_volume(const struct backup_reader *r, uint32_t volume_id, struct backup_copy *copy)
{
    const struct backup_volume *volume = bsearch(&volume_id, r->dir.volumes, r->dir.count, sizeof *volume, order_by_u32);
    struct live_records live;

    if (volume == NULL)
        return DFS_ENOVOLUME;
    int rc = live_records_open(&live, &r->dir, volume);
    if (rc == 0)
        rc = live_records_mark(&live, &(struct volume_state){.rows = live.count}, 1);
    if (rc == 0 && copy->begin != NULL)
        rc = copy->begin(copy->arg, live.needed_bytes + live.needed_rows * idx_row_bytes(live.offset_width));
    if (rc == 0)
        rc = live_records_copy(&live, append_piece, copy, &copy->is_damaged);
    live_records_close(&live);
    copy->is_damaged |= volume->corrupt != 0;
    return rc == 0 ? copy_vif(r, volume, copy) : rc == DFS_ESHORT ? DFS_ECORRUPT : rc;
}
