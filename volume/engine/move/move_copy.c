/* Copies and verifies the files of a move. Dead records, holes and corrupt records are kept as they are. */
#include "volume/engine/move/move_copy.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/raw/index_check.h"
#include "volume/engine/records/gen_read.h"

#define PATH_BYTES (VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX)
#define STOP 1

int move_fail(struct move_copy *c, int rc, const char *fmt, ...)
{
    va_list ap;

    if (rc == 0 || c->order->why[0] != '\0')
        return rc;
    va_start(ap, fmt);
    (void)vsnprintf(c->order->why, sizeof c->order->why, fmt, ap);
    va_end(ap);
    return rc;
}

static int fail_at(struct move_copy *c, int rc, const char *verb, const struct volume *v)
{
    return move_fail(c, rc, "cannot %s '%s': %s", verb, v->location->dir_as_given, dfs_err_text(rc));
}

/* A disk that fails only with errors may still be readable, and a drain is the last chance for a single replica on it. */
static int check_location(struct move_copy *c, const struct disk_location *loc)
{
    bool is_rescued = loc == c->view.volume->location && atomic_load(&loc->draining) && !disk_monitor_hangs(loc->monitor);
    bool in_service = ((disk_location_no_write(loc) & VOLUME_DISK_FAILED) == 0 || is_rescued) && !atomic_load(&loc->offline) &&
                      loc->state == DIR_IN_USE;

    if (in_service)
        return 0;
    return move_fail(c, DFS_EUNAVAILABLE, "data directory '%s' has failed, is missing or is being removed", loc->dir_as_given);
}

int move_check(struct move_copy *c)
{
    int rc = move_fail(c, replica_access_error(c->view.volume), "the volume was closed");

    if (rc == 0)
        rc = check_location(c, c->view.volume->location);
    if (rc == 0)
        rc = check_location(c, c->arrival.volume->location);
    return rc == 0 && c->pace != MOVE_HELD ? c->order->pace(c->order->arg, c->order->to_dir, 0) : rc;
}

static int spend(struct move_copy *c, const struct volume *v, uint64_t bytes)
{
    int rc = move_check(c);

    return rc == 0 && c->pace == MOVE_PACED ? c->order->pace(c->order->arg, v->location->index, bytes) : rc;
}

/* Reads [from, to) of a flushed file of the target from its disk, and compares the checksum. */
static int verify(struct move_copy *c, int fd, uint64_t from, uint64_t to, uint32_t expected_crc)
{
    uint32_t crc = 0;
    int rc = 0;

    if (from < to) /* the kernel drops only whole pages */
        disk_drop_cache(fd, from - from % RAW_PIECE_BYTES, to - from + 2 * (uint64_t)RAW_PIECE_BYTES);
    for (uint64_t pos = from; pos < to && rc == 0; pos += RAW_PIECE_BYTES) {
        size_t n = (size_t)min_u64(to - pos, RAW_PIECE_BYTES);

        rc = fail_at(c, disk_read(fd, c->buf, n, pos, NULL), "read the copy in", c->arrival.volume);
        crc = crc32c(crc, c->buf, n);
        disk_drop_cache(fd, pos, n);
        c->order->done_bytes = min_u64(c->order->done_bytes + n / 2, c->order->total_bytes);
        if (rc == 0)
            rc = spend(c, c->arrival.volume, n);
    }
    if (rc == 0 && crc != expected_crc)
        return move_fail(c, DFS_ECORRUPT, "the disk of '%s' returns other bytes than were written to it",
                         c->arrival.volume->location->dir_as_given);
    return rc;
}

/* ---- the .dat and the .idx ---- */

/* A page that cannot be read is replaced by bytes that verify as no record. check_live_records() decides whether that matters. */
static int read_piece(struct move_copy *c, enum arrival_file file, size_t n, uint64_t pos)
{
    if (file == ARRIVAL_IDX)
        return disk_read(c->view.idx_fd, c->buf, n, pos, NULL);
    int rc = volume_gen_read(c->view.gen, c->buf, n, pos);

    if (rc != DFS_EIO)
        return rc;
    c->unreadable_pieces++;
    return volume_gen_salvage(c->view.gen, c->buf, n, pos);
}

static int copy_range(struct move_copy *c, enum arrival_file file, uint64_t to)
{
    struct arrival *a = &c->arrival;
    uint64_t from = a->bytes[file];
    uint32_t crc = 0;
    int rc = 0;

    while (a->bytes[file] < to && rc == 0) {
        size_t n = (size_t)min_u64(to - a->bytes[file], RAW_PIECE_BYTES);

        rc = fail_at(c, read_piece(c, file, n, a->bytes[file]), "read the volume in", c->view.volume);
        c->order->unreadable = rc == DFS_EIO;
        crc = crc32c(crc, c->buf, n);
        if (rc == 0)
            rc = fail_at(c, arrival_append(a, file, bytes_of(c->buf, n)), "write to", a->volume);
        c->order->done_bytes += n / 2;
        if (rc == 0)
            rc = spend(c, c->view.volume, n);
        if (rc == 0)
            rc = spend(c, a->volume, n);
    }
    if (rc == 0 && (from < to || from == 0))
        rc = fail_at(c, disk_datasync(a->fd[file]), "write to", a->volume);
    return rc == 0 ? verify(c, a->fd[file], from, to, crc) : rc;
}

static bool is_cancelled(void *c)
{
    return move_check(c) != 0;
}

/* The source may read such a record later, or scrub may repair it from a peer, so the move must not make its loss permanent. */
static int check_live_records(struct move_copy *c)
{
    struct index_check k = {
        .dat_fd = c->arrival.fd[ARRIVAL_DAT],
        .idx_fd = c->arrival.fd[ARRIVAL_IDX],
        .version = c->view.gen->version,
        .width = c->view.volume->offset_width,
        .dat_bytes = c->dat_end,
        .idx_bytes = c->idx_end,
        .cancelled = is_cancelled,
        .arg = c,
    };
    int rc = index_check_run(&k);

    if (rc != DFS_ECORRUPT || k.bad_count == 0)
        return rc;
    for (uint32_t i = 0; i < k.bad_count; i++)
        volume_suspect(c->view.volume, k.bad_keys[i]);
    c->order->unreadable = true;
    return move_fail(c, DFS_EIO, "the disk of '%s' cannot read needle %" PRIx64 "%s", c->view.volume->location->dir_as_given,
                     k.bad_keys[0], k.bad_count > 1 ? " and others" : "");
}

int move_copy_round(struct move_copy *c)
{
    uint64_t unreadable_before = c->unreadable_pieces;

    c->order->total_bytes = c->dat_end + c->idx_end;
    int rc = copy_range(c, ARRIVAL_DAT, c->dat_end);

    if (rc == 0)
        rc = copy_range(c, ARRIVAL_IDX, c->idx_end);
    return rc == 0 && c->unreadable_pieces != unreadable_before ? check_live_records(c) : rc;
}

/* ---- the trash ---- */

/* As in trash_read(), zeros stand for a page that cannot be read, which loses only the versions there. */
static int salvage_trash(struct move_copy *c, int fd, size_t n, uint64_t pos)
{
    bool lost = false;

    for (size_t at = 0; at < n; at += memory_page_bytes()) {
        size_t part = (size_t)min_u64(n - at, memory_page_bytes());
        int rc = disk_read(fd, c->buf + at, part, pos + at, NULL);

        if (rc != 0 && rc != DFS_EIO)
            return rc;
        if (rc != 0)
            memset(c->buf + at, 0, part);
        lost |= rc != 0;
    }
    if (lost) {
        atomic_fetch_add(&c->arrival.volume->location->trash_losses, 1);
        log_warning("a part of the trash of '%s' cannot be read, and is not moved", c->view.volume->base);
    }
    return 0;
}

static int copy_trash_bytes(struct move_copy *c, int in, int out)
{
    uint64_t bytes = 0;
    uint32_t crc = 0;
    int rc = disk_size(in, &bytes);

    for (uint64_t pos = 0; pos < bytes && rc == 0; pos += RAW_PIECE_BYTES) {
        size_t n = (size_t)min_u64(bytes - pos, RAW_PIECE_BYTES);

        rc = disk_read(in, c->buf, n, pos, NULL);
        if (rc == DFS_EIO)
            rc = salvage_trash(c, in, n, pos);
        crc = crc32c(crc, c->buf, n);
        if (rc == 0)
            rc = disk_write(out, c->buf, n, pos);
        if (rc == 0)
            rc = disk_writeback_start(out, pos, n);
        if (rc == 0)
            rc = spend(c, c->view.volume, n);
        if (rc == 0)
            rc = spend(c, c->arrival.volume, n);
    }
    if (rc == 0)
        rc = disk_sync(out);
    return rc == 0 ? verify(c, out, 0, bytes, crc) : rc;
}

struct trash_copy {
    struct move_copy *copy;
    const char *suffix;
    bool any;
};

static int copy_trash_file(void *arg, const struct trash_file *f)
{
    struct trash_copy *t = arg;
    struct volume *target = t->copy->arrival.volume;
    char temp[TRASH_PATH_MAX], path[TRASH_PATH_MAX];
    int in = -1, out = -1;

    if (strcmp(f->suffix, t->suffix) != 0 || !bytes_eq(f->base, bytes_str(volume_base_name(target))))
        return 0;
    int rc = disk_open(f->path, O_RDONLY, &in);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc; /* it has expired meanwhile */
    t->any = true;
    (void)trash_dir_path(target, f->time_ns, TRASH_TEMP_SUFFIX, temp);
    rc = trash_dir_create(target->location);
    if (rc == 0)
        rc = disk_open(temp, O_RDWR | O_CREAT | O_TRUNC, &out);
    if (rc == 0)
        rc = copy_trash_bytes(t->copy, in, out);
    if (rc == 0)
        rc = disk_rename(temp, trash_dir_path(target, f->time_ns, t->suffix, path));
    if (rc != 0)
        (void)disk_unlink(temp);
    disk_close(&in);
    disk_close(&out);
    return rc;
}

static int copy_trash(struct move_copy *c, const char *suffix)
{
    struct trash_copy t = {c, suffix, false};
    int rc = trash_dir_each(c->view.volume->location, c->view.volume->id, copy_trash_file, &t);

    if (rc == 0 && t.any)
        rc = trash_dir_sync(c->arrival.volume->location);
    return fail_at(c, rc, "copy the volume's trash to", c->arrival.volume);
}

int move_copy_segments(struct move_copy *c)
{
    return copy_trash(c, TRASH_SEGMENT_SUFFIX);
}

/* ---- the map ---- */

struct map_build {
    struct move_copy *copy;
    struct needle_map *map;
    uint64_t entry_count;
};

/* Only the loader can tell whether key 0 is a filler, so it is left that entry and all later ones. */
static int add_entry(void *arg, const struct idx_row *row)
{
    struct map_build *b = arg;

    if (row->key == 0 || (b->entry_count % 4096 == 0 && is_cancelled(b->copy)))
        return STOP;
    int rc = idx_row_deletes(row) ? needle_map_delete(b->map, row->key, NULL)
                                  : needle_map_put(b->map, row->key, row->offset, row->size, NULL, NULL);

    b->entry_count++;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int new_map(const struct volume *target, uint64_t entry_count, struct needle_map **out)
{
    const struct store_options *o = &target->shared->options;
    struct needle_map_checkpoint unused;
    char path[PATH_BYTES];

    if (o->index_kind == NEEDLE_MAP_MEMORY)
        return needle_map_memory_new(NULL, target->offset_width, entry_count, out);
    (void)volume_path(target, VOLUME_LDB_SUFFIX, path);
    return needle_map_leveldb_new(path, target->offset_width, o->leveldb_cache_bytes, &unused, out);
}

/* A failure only leaves the work to the loader, which rebuilds a leveldb map that was not committed. */
void move_copy_build_map(struct move_copy *c)
{
    const struct volume *source = c->view.volume;
    struct volume *target = c->arrival.volume;
    struct volume_checkpoint ckp;
    struct map_build b = {.copy = c};

    target->offset_width = source->offset_width;
    if (volume_checkpoint_read(source->base, &ckp) != 0 || new_map(target, c->view.entry_count, &b.map) != 0)
        return;
    int rc = idx_file_each(c->arrival.fd[ARRIVAL_IDX], source->offset_width, 0, min_u64(ckp.idx_bytes, c->idx_end), add_entry, &b);
    bool usable = rc == 0 || rc == STOP;

    if (usable && needle_map_kind_of(b.map) == NEEDLE_MAP_MEMORY) {
        target->prepared_map = b.map;
        target->prepared_entries = b.entry_count;
        return;
    }
    if (usable) {
        struct needle_map_checkpoint built = {b.entry_count, min_u64(ckp.dat_bytes, c->dat_end), c->view.gen->revision};

        needle_map_begin(b.map);
        (void)needle_map_commit(b.map, &built);
    }
    needle_map_free(b.map);
}

/* ---- what changes in place ---- */

/* Only the replication changes there, and it seldom does. */
static int copy_superblock(struct move_copy *c)
{
    uint8_t now[SUPERBLOCK_BYTES], copied[SUPERBLOCK_BYTES];
    int fd = c->arrival.fd[ARRIVAL_DAT];
    int rc = volume_gen_read(c->view.gen, now, sizeof now, 0);

    if (rc == 0)
        rc = disk_read(fd, copied, sizeof copied, 0, NULL);
    if (rc != 0 || memcmp(now, copied, sizeof now) == 0)
        return rc;
    rc = disk_write(fd, now, sizeof now, 0);
    return rc == 0 ? disk_datasync(fd) : rc;
}

static int copy_vif(struct move_copy *c)
{
    char path[PATH_BYTES], *file = NULL;
    size_t n = 0;
    int rc = disk_read_file(volume_path(c->view.volume, ".vif", path), VOLUME_VIF_BYTES_MAX, &file, &n);

    if (rc == 0)
        rc = arrival_append(&c->arrival, ARRIVAL_VIF, bytes_of(file, n));
    free(file);
    return rc == 0 || rc == DFS_ENOTFOUND ? disk_sync(c->arrival.fd[ARRIVAL_VIF]) : rc;
}

/* Without it, the target's index entries are verified and its digest is recomputed. */
static int copy_checkpoint(struct move_copy *c)
{
    char path[PATH_BYTES], *file = NULL;
    size_t n = 0;
    int rc = 0;

    if (disk_read_file(volume_path(c->view.volume, VOLUME_CHECKPOINT_SUFFIX, path), RAW_PIECE_BYTES, &file, &n) == 0)
        rc = disk_replace_file(volume_path(c->arrival.volume, VOLUME_CHECKPOINT_SUFFIX, path), file, n);
    free(file);
    return rc;
}

int move_copy_metadata(struct move_copy *c)
{
    int rc = copy_superblock(c);

    if (rc == 0)
        rc = copy_vif(c);
    if (rc == 0)
        rc = copy_checkpoint(c);
    return rc == 0 ? copy_trash(c, TRASH_ROLLBACK_SUFFIX) : fail_at(c, rc, "copy the volume's metadata to", c->arrival.volume);
}
