/* Looks into the volumes of a backup without opening them in a store. */
#include "volume/backup/restore_source.h"

#include <limits.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "needle/idx.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/text/reporter.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/tools/choice.h"

#define SOON_S     86400u /* the servers of a restored cluster are expected to start within this time */
#define DATA_START (NEEDLE_HEADER_BYTES + 4u)

struct index_entry {
    struct idx_row row;
    size_t position; /* in the .idx */
};

/* The live needles of a volume, by key. */
struct backup_index {
    struct index_entry *v; /* NULL until it is loaded */
    size_t count;
};

static unsigned offset_width_of(const struct backup_volume *volume)
{
    return volume->offset_width == 4 ? 4 : 5;
}

/* ---- indexes ---- */

static int compare_entries(const void *a, const void *b)
{
    const struct index_entry *x = a, *y = b;

    if (x->row.key != y->row.key)
        return x->row.key < y->row.key ? -1 : 1;
    return (x->position > y->position) - (x->position < y->position);
}

static int read_entries(int fd, unsigned offset_width, struct index_entry *out, size_t count)
{
    uint8_t rows[1024 * IDX_ROW_BYTES_MAX];
    size_t row_bytes = idx_row_bytes(offset_width);

    for (size_t at = 0; at < count;) {
        size_t batch = (size_t)min_u64(count - at, sizeof rows / row_bytes);
        int rc = disk_read(fd, rows, batch * row_bytes, at * row_bytes, NULL);

        if (rc != 0)
            return rc;
        for (size_t i = 0; i < batch; i++, at++) {
            idx_row_decode(offset_width, rows + i * row_bytes, &out[at].row);
            out[at].position = at;
        }
    }
    return 0;
}

static int load_index(struct restore_source *s, size_t index)
{
    const struct backup_volume *volume = &s->backup_dir->volumes[index];
    struct backup_index *out = &s->indexes[index];
    struct index_entry *v = NULL;
    uint64_t file_bytes = 0;
    int fd = -1;

    if (out->v != NULL)
        return 0;
    int rc = backup_dir_read_file(s->backup_dir, volume, ARRIVAL_IDX, &fd);
    if (rc == 0)
        rc = disk_size(fd, &file_bytes);
    size_t count = (size_t)(min_u64(file_bytes, volume->bytes[ARRIVAL_IDX]) / idx_row_bytes(offset_width_of(volume)));
    if (rc == 0)
        rc = (v = calloc(count + 1, sizeof *v)) != NULL ? read_entries(fd, offset_width_of(volume), v, count) : DFS_ENOMEM;
    disk_close(&fd);
    if (rc != 0) {
        free(v);
        return rc;
    }
    qsort(v, count, sizeof *v, compare_entries);
    for (size_t i = 0; i < count; i++)
        if ((i + 1 == count || v[i + 1].row.key != v[i].row.key) && !idx_row_deletes(&v[i].row))
            v[out->count++] = v[i];
    out->v = v;
    return 0;
}

static void unload_index(struct backup_index *index)
{
    free(index->v);
    *index = (struct backup_index){0};
}

int restore_source_find(struct restore_source *s, const struct fid *fid)
{
    size_t index = lower_bound_u32(s->volumes, sizeof *s->volumes, (uint32_t)s->count, fid->volume_id);
    int rc = index < s->count && s->volumes[index].id == fid->volume_id ? load_index(s, index) : DFS_ENOTFOUND;

    if (rc != 0)
        return rc;
    const struct backup_index *x = &s->indexes[index];
    size_t at = lower_bound_u64(x->v, sizeof *x->v, (uint32_t)x->count, fid->key);
    if (at == x->count || x->v[at].row.key != fid->key)
        return DFS_ENOTFOUND;
    return 0;
}

/* ---- the list of volumes ---- */

static const char *outdated_volumes(const struct backup_dir *d)
{
    return d->point.number == 0 || d->point.number == d->info.last_point ? d->info.outdated_volumes : "";
}

bool restore_source_records_outages(const struct restore_source *s)
{
    return outdated_volumes(s->backup_dir)[0] != '\0';
}

bool restore_source_may_be_outdated(const struct restore_source *s, uint32_t volume_id)
{
    const struct backup_dir *d = s->backup_dir;

    if (d->point.number != 0 && d->point.outage_s == 0)
        return false;
    return volume_choice_has(outdated_volumes(d), volume_id);
}

/* The Unix time at which the last live record was appended, or 0 if that is unknown. */
static uint64_t newest_record_s(struct restore_source *s, size_t index, int dat_fd)
{
    struct backup_index *x = &s->indexes[index];
    uint8_t time_ns[8] = {0};
    uint64_t at = 0;

    if (load_index(s, index) != 0)
        return 0;
    for (size_t i = 0; i < x->count; i++)
        at = max_u64(at, needle_offset_bytes(x->v[i].row.offset) + NEEDLE_HEADER_BYTES + x->v[i].row.size + sizeof(uint32_t));
    unload_index(x);
    return at != 0 && disk_read(dat_fd, time_ns, sizeof time_ns, at, NULL) == 0 ? be64_get(time_ns) / 1000000000 : 0;
}

static void describe_volume(struct restore_source *s, size_t index)
{
    const struct backup_volume *volume = &s->backup_dir->volumes[index];
    struct restore_volume *out = &s->volumes[index];
    char start[SUPERBLOCK_BYTES], path[PATH_MAX];
    struct superblock sb;
    struct volume_vif vif;
    int fd = -1;

    *out = (struct restore_volume){.id = volume->id, .collection = volume->collection};
    if (backup_dir_read_file(s->backup_dir, volume, ARRIVAL_DAT, &fd) == 0 && disk_read(fd, start, sizeof start, 0, NULL) == 0 &&
        superblock_decode(bytes_of(start, sizeof start), &sb) == 0) {
        bool has_vif = volume_vif_read(backup_dir_path(s->backup_dir, volume, backup_suffixes[ARRIVAL_VIF], path), &vif) == 0;
        uint64_t ttl_s = ttl_minutes(sb.ttl) * 60ull;

        out->placement = has_vif ? volume_vif_placement(&vif, sb.placement) : sb.placement;
        out->expires_soon =
            ttl_s != 0 && (sb.version != NEEDLE_V3 || newest_record_s(s, index, fd) + ttl_s < clock_wall_s() + SOON_S);
    }
    disk_close(&fd);
}

int restore_source_init(struct restore_source *s, const struct backup_dir *backup_dir)
{
    *s = (struct restore_source){.dir = backup_dir->dir,
                                 .has_point = backup_dir->point.number != 0,
                                 .key_ceiling = backup_dir->info.key_ceiling,
                                 .max_volume_id = (uint32_t)backup_dir->info.max_volume_id,
                                 .min_replicas = backup_dir->info.min_replicas,
                                 .balance_mode = backup_dir->info.balance_mode,
                                 .has_auto_replication = backup_dir->info.has_auto_replication != 0,
                                 .volumes = calloc(backup_dir->count + 1, sizeof *s->volumes),
                                 .backup_dir = backup_dir,
                                 .indexes = calloc(backup_dir->count + 1, sizeof *s->indexes)};
    if (s->volumes == NULL || s->indexes == NULL)
        return DFS_ENOMEM;
    for (; s->count < backup_dir->count; s->count++)
        describe_volume(s, s->count);
    return 0;
}

void restore_source_release(struct restore_source *s)
{
    for (size_t i = 0; i < s->count; i++)
        unload_index(&s->indexes[i]);
    free(s->indexes);
    free(s->volumes);
    *s = (struct restore_source){0};
}

int restore_source_saved(const struct restore_source *s, enum saved_part part, struct bytes *out)
{
    return backup_dir_read_saved(s->backup_dir, part, out);
}

static void say_damaged(const struct backup_dir *backup, struct console *c)
{
    for (const struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++) {
        if (backup_dir_is_marked(backup, volume))
            console_say(c, "Volume %u was found damaged in the backup, and has not been repaired.", volume->id);
        else if (volume->changed_s > backup->point.time_s && backup->point.number != 0 &&
                 volume->bytes[ARRIVAL_DAT] < volume->stored_bytes[ARRIVAL_DAT])
            console_say(c, "Volume %u was found damaged in the backup at %s, and was repaired only for the later points.",
                        volume->id, phrase_time(volume->changed_s).text);
    }
}

void restore_say_time(const struct backup_dir *backup, struct console *c)
{
    const struct point *p = &backup->point;

    say_damaged(backup, c);
    if (p->number != 0)
        console_say(c, "This is the recovery point of %s.", phrase_time(p->time_s).text);
    if (p->number != 0 ? p->complete_s == 0 : backup->info.complete_s == 0)
        return;
    if (p->number == 0)
        console_say(c, "The last complete backup began at %s.", phrase_time(backup->info.complete_s).text);
    else if (p->complete_s != p->time_s)
        console_say(c, "It is incomplete: some volumes, disks or partitions may be damaged, or as old as %s.",
                    phrase_time(p->complete_s).text);
}

/* ---- changes ---- */

struct appender {
    restore_append_fn *append;
    void *arg;
    unsigned offset_width;
    uint64_t dat_bytes;
    uint64_t time_ns; /* of the last record; no clock is read, so that replicas which are restored separately are equal */
    int rc;           /* nothing is appended after a failure */
};

static void append_bytes(struct appender *a, enum arrival_file file, struct bytes piece)
{
    if (a->rc == 0)
        a->rc = a->append(a->arg, file, piece);
    a->dat_bytes += file == ARRIVAL_DAT ? piece.n : 0;
}

/* The entry of the record that is appended next. */
static void append_entry(struct appender *a, uint64_t key, uint32_t size)
{
    struct idx_row row = {key, needle_offset_of(a->dat_bytes), size};
    uint8_t bytes[IDX_ROW_BYTES_MAX];

    append_bytes(a, ARRIVAL_IDX, bytes_of(bytes, idx_row_encode(a->offset_width, &row, bytes)));
}

static void add_needle(struct appender *a, const struct restore_needle *added)
{
    struct needle n = {.cookie = added->fid.cookie,
                       .key = added->fid.key,
                       .data_bytes = (uint32_t)added->content.n,
                       .checksum = needle_checksum_for(NEEDLE_V3, crc32c(0, added->content.p, added->content.n)),
                       .append_at_ns = ++a->time_ns};
    uint8_t head[DATA_START], trail[NEEDLE_TRAILER_MAX];

    if ((a->rc = needle_body_bytes(NEEDLE_V3, &n, &n.body_bytes)) != 0)
        return;
    append_entry(a, n.key, n.body_bytes);
    append_bytes(a, ARRIVAL_DAT, bytes_of(head, needle_encode_head(NEEDLE_V3, &n, head)));
    append_bytes(a, ARRIVAL_DAT, added->content);
    append_bytes(a, ARRIVAL_DAT, bytes_of(trail, needle_encode_trail(NEEDLE_V3, &n, trail)));
}

/* A record that lies beyond the end of the file is left to the verification of the volume. */
static void delete_if_obsolete(struct appender *a, int dat_fd, const struct idx_row *row, const struct restore_changes *changes)
{
    uint8_t start[DATA_START + RESTORE_START_BYTES], trail[4 + 8], tombstone[NEEDLE_TOMBSTONE_MAX];
    uint64_t at = needle_offset_bytes(row->offset);
    size_t n = (size_t)min_u64(NEEDLE_HEADER_BYTES + (uint64_t)row->size, sizeof start);
    int rc = disk_read(dat_fd, start, n, at, NULL);

    if (rc == 0)
        rc = disk_read(dat_fd, trail, sizeof trail, at + NEEDLE_HEADER_BYTES + row->size, NULL);
    a->rc = rc == DFS_ESHORT ? 0 : rc;
    if (rc != 0 || n <= DATA_START || !changes->is_obsolete(bytes_of(start + DATA_START, n - DATA_START)))
        return;
    struct needle_header deleted = {.cookie = be32_get(start), .key = row->key};
    a->time_ns = max_u64(a->time_ns, be64_get(trail + 4)) + 1;
    n = needle_encode_tombstone(NEEDLE_V3, &deleted, be32_get(trail), a->time_ns, tombstone);
    append_entry(a, row->key, IDX_SIZE_TOMBSTONE);
    append_bytes(a, ARRIVAL_DAT, bytes_of(tombstone, n));
}

int restore_source_change(struct restore_source *s, size_t index, uint64_t dat_bytes, const struct restore_changes *changes,
                          restore_append_fn *append, void *arg)
{
    const struct backup_volume *volume = &s->backup_dir->volumes[index];
    struct appender a = {.append = append,
                         .arg = arg,
                         .offset_width = offset_width_of(volume),
                         .dat_bytes = dat_bytes,
                         .time_ns = s->backup_dir->info.complete_s * NS_PER_S};
    struct backup_index *x = &s->indexes[index];
    int fd = -1;

    if (changes->collection == NULL || strcmp(changes->collection, volume->collection) != 0)
        return 0;
    a.rc = load_index(s, index);
    if (a.rc == 0)
        a.rc = backup_dir_read_file(s->backup_dir, volume, ARRIVAL_DAT, &fd);
    for (size_t i = 0; i < x->count && a.rc == 0; i++)
        delete_if_obsolete(&a, fd, &x->v[i].row, changes);
    for (size_t i = 0; i < changes->added_count && a.rc == 0; i++)
        if (changes->added[i].fid.volume_id == volume->id)
            add_needle(&a, &changes->added[i]);
    disk_close(&fd);
    unload_index(x);
    return a.rc;
}
