/* Making a new volume's files, and closing a volume cleanly. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/flush_mark.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/vacuum_resources.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/records/file_check.h"

/* ---- create ---- */

/* Never an error: without, it grows as it goes. */
static void preallocate(struct volume *v, int fd, uint64_t bytes)
{
    struct disk_location *loc = v->location;
    int rc;

    if (bytes == 0)
        return;
    bytes = volume_room_bytes(v, bytes);
    rc = volume_preallocate(loc, fd, bytes);
    if (rc == DFS_EFULL) {
        if (!atomic_exchange(&loc->no_room_told, true))
            log_warning("data directory '%s' has no space to preallocate %" PRIu64 " bytes: volumes grow as they are written",
                        loc->dir_as_given, bytes);
        return;
    }
    if (rc == 0) {
        v->preallocated_bytes = bytes;
        return;
    }
    if (rc != DFS_EUNSUPPORTED)
        log_warning("cannot preallocate '%s.dat': %s", v->base, dfs_err_text(rc));
    else if (!atomic_exchange(&loc->no_room_told, true))
        log_warning("the file system of '%s' cannot preallocate, so -volumePreallocate has no effect there", loc->dir_as_given);
    /* Some of it may have been given before it ran out. */
    if (disk_truncate(fd, SUPERBLOCK_BYTES) != 0)
        log_warning("cannot release the preallocated space of '%s.dat': %s", v->base, strerror(errno));
}

static int write_dat(struct volume *v, const struct superblock *sb, uint64_t preallocate_bytes, int *fd)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    uint8_t head[SUPERBLOCK_BYTES];
    int rc = disk_open(volume_path(v, ".dat", path), O_RDWR | O_CREAT | O_EXCL, fd);

    if (rc != 0)
        return rc;
    superblock_encode(sb, head);
    rc = disk_write(*fd, head, sizeof head, 0);
    if (rc == 0) {
        preallocate(v, *fd, preallocate_bytes);
        rc = disk_sync(*fd);
    }
    return rc;
}

static int write_vif(struct volume *v, const struct superblock *sb)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct volume_vif vif;

    volume_vif_init(&vif);
    volume_vif_protect(&vif, sb);
    vif.offset_width = v->offset_width;
    if (!ttl_is_none(sb->ttl))
        vif.expire_at_s = clock_latest_s() + (uint64_t)ttl_minutes(sb->ttl) * 60;
    atomic_store_explicit(&v->expire_at_s, vif.expire_at_s, memory_order_relaxed);
    return volume_vif_write(volume_path(v, ".vif", path), &vif);
}

/* "Nothing yet": so that the next opening knows which rows a checkpoint speaks for, and which it has to ask about.  Written last:
 * its sync of the folder is that of all the names. */
static int write_first_checkpoint(struct volume *v, const struct superblock *sb)
{
    v->ckp = (struct volume_checkpoint){
        .dat_bytes = SUPERBLOCK_BYTES,
        .revision = sb->compact_revision,
        .offset_width = (uint8_t)v->offset_width,
        .version = sb->version,
        .entries_follow_flushes = v->shared->options.durability == DURABILITY_GROUP,
    };
    v->puts = v->ckp.entries_follow_flushes ? PUTS_ALL_FLUSHED : PUTS_NONE;
    atomic_store(&v->ckp_dat_bytes, SUPERBLOCK_BYTES);
    return volume_checkpoint_write(v->base, &v->ckp);
}

static int new_map(struct volume *v, struct needle_map **out)
{
    const struct store_options *o = &v->shared->options;
    struct needle_map_checkpoint unused;
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];

    if (o->index_kind == NEEDLE_MAP_MEMORY)
        return needle_map_memory_new(v->shared->epoch, v->offset_width, 0, out);
    return needle_map_leveldb_new(volume_path(v, VOLUME_LDB_SUFFIX, path), v->offset_width, o->leveldb_cache_bytes, &unused, out);
}

/* A volume that did not come into being leaves nothing of its own. */
static void take_back(struct volume *v, bool dat, bool rest)
{
    static const char *const suffixes[] = {".dat", ".idx", ".vif", VOLUME_CHECKPOINT_SUFFIX, VOLUME_UNFLUSHED_SUFFIX};
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];

    for (size_t i = dat ? 0 : 1; i < (rest ? ARRAY_LEN(suffixes) : 1); i++)
        if (disk_unlink(volume_path(v, suffixes[i], path)) != 0)
            log_warning("cannot remove '%s': %s", path, strerror(errno));
    if (rest)
        (void)volume_remove_folder(volume_path(v, VOLUME_LDB_SUFFIX, path));
}

/* The store has seen to it that no file has the volume's name. */
static int create_files(struct volume *v, const struct superblock *sb, uint64_t preallocate_bytes, int *fd, int *idx_fd)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc = write_dat(v, sb, preallocate_bytes, fd);

    if (rc == 0)
        rc = disk_open(volume_path(v, ".idx", path), O_RDWR | O_CREAT | O_EXCL, idx_fd);
    if (rc == 0)
        rc = write_vif(v, sb);
    if (rc == 0)
        rc = write_first_checkpoint(v, sb);
    return rc;
}

int volume_create(struct volume *v, const struct superblock *sb, uint64_t preallocate_bytes)
{
    int fd = -1, idx_fd = -1, rc;
    struct needle_map *map = NULL;
    struct volume_gen *g = NULL;
    struct stat st;
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];

    CHECK(volume_gen_peek(v) == NULL);
    rc = disk_location_verify(v->location);
    if (rc != 0)
        return rc;
    if (disk_stat(volume_path(v, ".dat", path), &st) == 0)
        return DFS_EEXIST;
    /* It may be in the store's table by now, and its figures asked for. */
    pthread_mutex_lock(&v->lock);
    v->sb = *sb;
    v->sb.extra_bytes = 0;
    pthread_mutex_unlock(&v->lock);
    rc = create_files(v, &v->sb, preallocate_bytes, &fd, &idx_fd);
    if (rc == 0)
        rc = new_map(v, &map);
    if (rc == 0)
        rc = volume_gen_new(v, fd, map, sb->compact_revision, SUPERBLOCK_BYTES, &g);
    if (rc != 0) {
        int err = errno;
        bool dat = fd >= 0, rest = idx_fd >= 0;

        if (map != NULL)
            needle_map_free(map);
        disk_close(&fd);
        disk_close(&idx_fd);
        take_back(v, dat, rest);
        errno = err;
        return rc;
    }
    volume_index_attach(v, idx_fd, 0, 0);
    digest_state_begin(v->digest_state, &(struct digest_persistent){.summed = true, .in_order = true}, 0);
    v->append_pos = SUPERBLOCK_BYTES;
    v->appends.synced_pos = SUPERBLOCK_BYTES;
    atomic_store(&v->dat_bytes, SUPERBLOCK_BYTES);
    volume_note_write(v);
    volume_publish(v, g);
    volume_clear_no_write(v, VOLUME_LOADING);
    return 0;
}

/* ---- close ---- */

/* Zeros written ahead of the append point, and blocks preallocated behind a volume that grows no more. */
static void trim_tail(struct volume *v, int fd)
{
    const unsigned full = VOLUME_SEALED | VOLUME_MARKED | VOLUME_MARKED_PUTS;
    unsigned no_write = atomic_load(&v->no_write);
    uint64_t size;

    if ((no_write & (VOLUME_DAMAGED | VOLUME_FLUSH_FAILED | VOLUME_OFFLINE | VOLUME_PROTECTED)) != 0 ||
        disk_size(fd, &size) != 0)
        return;
    if (size <= v->append_pos && v->appends.room_end <= v->append_pos &&
        ((no_write & full) == 0 || v->preallocated_bytes <= v->append_pos))
        return;
    if (size < v->append_pos)
        return; /* not what we know: leave it to the next opening */
    if ((no_write & full) != 0)
        v->preallocated_bytes = 0;
    if (volume_cut(v, fd, v->append_pos) != 0)
        log_warning("cannot truncate '%s.dat' to %" PRIu64 ": %s", v->base, v->append_pos, strerror(errno));
}

/* leveldb: says how far the map is complete.  Without a checkpoint rows may be lost while the map keeps them: it then claims more
 * rows than any checkpoint will have, so that the next opening builds it anew. */
static void commit_map(struct volume *v, struct volume_gen *g, bool checkpointed)
{
    struct needle_map_checkpoint c = {
        .idx_rows = checkpointed ? v->idx_bytes / idx_row_bytes(v->offset_width) : UINT64_MAX,
        .dat_bytes = v->append_pos,
        .generation = g->revision,
    };
    int rc;

    if (needle_map_kind_of(g->map) != NEEDLE_MAP_LEVELDB)
        return;
    needle_map_begin(g->map);
    rc = needle_map_commit(g->map, &c);
    if (rc != 0)
        log_warning("the leveldb index of '%s' will be rebuilt: %s", v->base, dfs_err_text(rc));
}

int volume_close(struct volume *v)
{
    struct volume_gen *g = volume_gen_peek(v);
    int rc;

    CHECK(writer_is_current(v->location->inbox));
    CHECK(v->appends.flight_count == 0);
    if (g == NULL)
        return 0;
    (void)volume_file_check_open(v, g, v->append_pos, false); /* sealed or cut a moment ago, it is to stay as it is */
    vacuum_drop(v);
    volume_index_flush(v);
    trim_tail(v, g->fd);
    v->puts = PUTS_NONE; /* the next writer may be another program */
    rc = v->idx_fd < 0 ? 0 : volume_index_checkpoint(v); /* without one the load has said so */
    commit_map(v, g, rc == 0 && v->idx_fd >= 0 && !v->idx_behind);
    volume_publish(v, NULL);
    v->ldb_other = false; /* it will be opened in B.ldb */
    disk_close(&v->idx_fd);
    return rc;
}

int volume_close_on_writer(struct volume *v, void *)
{
    return volume_close(v);
}
