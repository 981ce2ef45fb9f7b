/* Copies the deferred records of an in-place vacuum in steps, each of which frees at least the space that it takes.
 *
 * A step writes the records at the end of the old file to the new one, flushes them, sends readers there, and only then truncates
 * the old file. A step that a crash interrupts is repeated, which writes the same bytes again. */
#include "volume/engine/vacuum/deferred_copy.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/store.h"

#define BUF_BYTES         ((size_t)1 << 20)
/* A step takes deferred_copy_spare_bytes(), but no more than this. */
#define STEP_BYTES_MAX    ((uint64_t)32 << 20)
/* The unit of truncation if space has become scarcer than deferred_copy_room() during a restart, which closes the sockets. */
#define SCARCE_UNIT_BYTES ((uint64_t)64 << 10)
#define READERS_WAIT_MS   5000u
#define READERS_POLL_MS   10u
#define RESUME_LOG_MS     60000u
/* The files of a volume in one of these states must not be changed. */
#define UNTOUCHABLE                                                                                                                \
    (VOLUME_LOADING | VOLUME_BROKEN | VOLUME_CLOSING | VOLUME_UNMOUNTED | VOLUME_OFFLINE | VOLUME_PROTECTED | VOLUME_FLUSH_FAILED)

struct copy {
    struct volume *volume;
    struct volume_gen *gen;
    struct deferred *deferred;
};

/* sendfile() leaves references to the page cache in sockets. Truncation does not change a folio that it removes, but zeroes a
 * part of one that it splits, so the unit is the largest folio: 512 pages of 4 KiB, or 2,048 larger ones. */
uint64_t deferred_copy_room(void)
{
    uint64_t page_bytes = memory_page_bytes();

    return page_bytes * (page_bytes == 4096 ? 512 : 2048);
}

uint64_t deferred_copy_spare_bytes(const struct volume *v, const struct disk_space *space)
{
    uint64_t half_bytes = space->free_bytes / 2;

    if (atomic_load(&v->location->low_space))
        return half_bytes;
    uint64_t reserve_bytes = min_free_bytes(disk_location_min_free(v->location), space->total_bytes);
    uint64_t room_bytes = space->free_bytes - min_u64(space->free_bytes, reserve_bytes);

    return min_u64(half_bytes, max_u64(room_bytes / 2, deferred_copy_room()));
}

int deferred_copy_range(const struct deferred *d, int new_fd, uint64_t from, uint64_t to)
{
    char *buf = memory_io_buffer(BUF_BYTES);
    int rc = buf == NULL ? DFS_ENOMEM : 0;

    for (uint64_t pos = from; rc == 0 && pos < to; pos += BUF_BYTES) {
        size_t n = (size_t)min_u64(BUF_BYTES, to - pos);

        rc = deferred_read_old(d, buf, n, pos, false);
        if (rc == 0)
            rc = disk_write(new_fd, buf, n, pos);
    }
    free(buf);
    return rc;
}

/* ---- leftovers ---- */

static const char *path_of(const char *base, const char *suffix, char out[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX])
{
    (void)snprintf(out, VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX, "%s%s", base, suffix);
    return out;
}

bool deferred_copy_is_pending(const char *path)
{
    struct superblock sb;
    int fd = -1, rc = disk_open(path, O_RDONLY, &fd);

    if (rc == 0)
        rc = deferred_read_superblock(fd, &sb);
    disk_close(&fd);
    return rc == 0;
}

/* If this fails, the .dat is reported as broken and its other files stay, so the next start tries again. */
static void repair_version(const char *base)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int dat_fd = -1, map_fd = -1;

    if (disk_open(path_of(base, ".dat", path), O_RDWR, &dat_fd) == 0 &&
        disk_open(path_of(base, DEFERRED_MAP_SUFFIX, path), O_RDONLY, &map_fd) == 0)
        (void)deferred_repair_version(dat_fd, map_fd);
    disk_close(&dat_fd);
    disk_close(&map_fd);
}

/* A killed process may have cleared the flag in the page cache only, so the .dat is flushed first. */
int deferred_copy_remove_leftovers(const char *base)
{
    char dat[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], source[sizeof dat], map[sizeof dat];
    struct superblock sb;
    struct stat st;
    int fd = -1, source_rc = disk_stat(path_of(base, DEFERRED_SOURCE_SUFFIX, source), &st);

    if (source_rc == DFS_ENOTFOUND && disk_stat(path_of(base, DEFERRED_MAP_SUFFIX, map), &st) == DFS_ENOTFOUND)
        return 0;
    if (source_rc == 0 && st.st_size == 0)
        repair_version(base);
    bool is_complete = disk_open(path_of(base, ".dat", dat), O_RDONLY, &fd) == 0 && superblock_read(fd, &sb) == 0;
    int rc = is_complete ? disk_datasync(fd) : 0;

    disk_close(&fd);
    if (!is_complete || rc != 0)
        return rc;
    rc = disk_unlink(source);
    return rc == 0 ? disk_unlink(path_of(base, DEFERRED_MAP_SUFFIX, map)) : rc;
}

/* ---- a step ---- */

static uint64_t step_bytes(const struct copy *c)
{
    struct disk_space space;

    if (disk_location_ask_space(c->volume->location, &space) != 0)
        return 0;
    return min_u64(deferred_copy_spare_bytes(c->volume, &space), STEP_BYTES_MAX);
}

/* The flush lets the file system reuse the blocks at once. */
static int truncate_old(const struct copy *c, uint64_t old_bytes)
{
    const struct deferred *d = c->deferred;

    CHECK(deferred_new_pos(d, old_bytes) >= atomic_load(&d->end));
    int rc = disk_truncate(d->old_fd, old_bytes);

    return rc == 0 ? disk_sync(d->old_fd) : rc;
}

/* The old file has old_bytes > 0. What was copied before an error still counts. */
static int shorten_old(const struct copy *c, uint64_t old_bytes)
{
    struct deferred *d = c->deferred;
    uint64_t first_end = atomic_load(&d->end), end = first_end, most = step_bytes(c), kept = old_bytes;
    uint64_t unit = d->is_reopened && most < deferred_copy_room() ? SCARCE_UNIT_BYTES : deferred_copy_room();
    int rc = 0;

    while (rc == 0 && kept > 0 && (kept == old_bytes || first_end - end + unit <= most)) {
        uint64_t next = (kept - 1) / unit * unit, from = min_u64(end, deferred_new_pos(d, next));

        rc = deferred_copy_range(d, c->gen->fd, from, end);
        if (rc == 0) {
            kept = next;
            end = from;
        }
    }
    if (kept == old_bytes)
        return rc;
    rc = volume_gen_sync_or_mark(c->gen);
    if (rc != 0)
        return rc;
    atomic_store(&d->end, end);
    return truncate_old(c, kept);
}

static int clear_flag(const struct copy *c)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    uint8_t head[SUPERBLOCK_BYTES];

    CHECK(atomic_load(&c->deferred->end) == c->deferred->extents[0].new_pos);
    superblock_encode(&(struct superblock){.version = c->gen->version, .shard_set_id = c->gen->shard_set}, head);
    int rc = disk_write(c->gen->fd, head, 1, 0); /* only the version byte */

    if (rc == 0)
        rc = volume_gen_sync_or_mark(c->gen);
    if (rc != 0)
        return rc;
    if (disk_unlink(volume_path(c->volume, DEFERRED_SOURCE_SUFFIX, path)) != 0 ||
        disk_unlink(volume_path(c->volume, DEFERRED_MAP_SUFFIX, path)) != 0)
        log_warning("cannot remove '%s'; the next start will remove it", path);
    atomic_store(&c->deferred->end, 0);
    return 0;
}

static int step_locked(const struct copy *c)
{
    uint64_t old_bytes;
    int rc = disk_size(c->deferred->old_fd, &old_bytes);

    if (rc != 0)
        return rc;
    if (deferred_new_pos(c->deferred, old_bytes) < atomic_load(&c->deferred->end))
        return DFS_ECORRUPT; /* another process has truncated it */
    rc = old_bytes > 0 ? shorten_old(c, old_bytes) : clear_flag(c);
    if (rc != DFS_ENOSPC)
        return rc;
    atomic_store(&c->volume->location->has_deferred, true); /* so that deletes do not take the ballast */
    return location_ballast_release(c->volume->location) ? 0 : rc;
}

/* ---- all steps ---- */

void store_on_vacuum_step(struct store *s, bool (*may)(const void *arg), const void *arg)
{
    s->may_vacuum = may;
    s->may_vacuum_arg = arg;
}

/* After an interrupted swap, which sets VOLUME_DAMAGED, a crash may still make the old file the volume. Damage that the loader has
 * found is no obstacle, and its repair may need the space. */
static bool may_go_on(const struct copy *c)
{
    struct volume *v = c->volume;
    const struct store *s = v->location->store;
    unsigned obstacles = UNTOUCHABLE | (c->deferred->is_reopened ? 0 : VOLUME_DAMAGED);

    return volume_gen_peek(v) == c->gen && (atomic_load(&v->no_write) & obstacles) == 0 && !volume_has_moved(v) &&
           !v->location->read_only && disk_location_no_write(v->location) == 0 && !atomic_load(&v->shared->stopping) &&
           (s->may_vacuum == NULL || s->may_vacuum(s->may_vacuum_arg));
}

/* The readers of the generation before the swap use the old file directly. */
static bool wait_for_old_readers(const struct copy *c, uint32_t wait_ms)
{
    struct volume *v = c->volume;
    uint64_t until_ms = clock_mono_ms() + wait_ms;

    while (!atomic_load(&c->deferred->is_unread)) {
        shared_nudge_loops(v->shared);
        (void)epoch_reclaim(v->shared->epoch);
        if (atomic_load(&v->generations) <= 1)
            atomic_store(&c->deferred->is_unread, true);
        else if (clock_mono_ms() < until_ms && may_go_on(c))
            clock_sleep_ms(READERS_POLL_MS);
        else
            return false;
    }
    return true;
}

static int finish_served(struct volume *v, uint32_t wait_ms)
{
    struct volume_gen *g = volume_gen_ref(v);
    int rc = 0;

    if (g != NULL && deferred_is_unfinished(g->deferred)) {
        struct copy c = {v, g, g->deferred};

        rc = wait_for_old_readers(&c, wait_ms) ? 0 : DFS_EBUSY;
        while (rc == 0 && deferred_is_unfinished(c.deferred)) {
            pthread_mutex_lock(&v->location->deferred_lock);
            if (deferred_is_unfinished(c.deferred))
                rc = may_go_on(&c) ? step_locked(&c) : DFS_ECANCELLED;
            pthread_mutex_unlock(&v->location->deferred_lock);
        }
    }
    if (rc != 0)
        atomic_store(&v->location->has_deferred, true);
    volume_gen_unref(g);
    return rc;
}

int deferred_copy_finish(struct volume *v)
{
    return finish_served(v, READERS_WAIT_MS);
}

/* Returns whether all copies in the directory have finished. */
static bool resume_all(struct disk_location *loc)
{
    static struct log_gate gate;
    struct volume **list;
    uint64_t suppressed;
    uint32_t count;
    bool are_finished = true;

    if (store_volumes(loc->store, &list, &count) != 0)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        int rc = list[i]->location == loc ? finish_served(list[i], 0) : 0;

        are_finished &= rc == 0;
        if (rc != 0 && rc != DFS_ECANCELLED && log_every(&gate, RESUME_LOG_MS, &suppressed))
            log_warning("the in-place vacuum of '%s' cannot go on yet: %s", list[i]->base,
                        rc == DFS_EBUSY ? "a client still reads the old file" : dfs_err_text(rc));
    }
    store_volumes_free(list, count);
    return are_finished;
}

/* The flag stays set during the copies. The second pass finds a copy that has failed just before the flag was cleared. */
void store_vacuum_resume(struct store *s, uint32_t location_index)
{
    struct disk_location *loc = s->locations[location_index];

    if (!atomic_load(&loc->has_deferred) || store_loading(s) || !resume_all(loc))
        return;
    atomic_store(&loc->has_deferred, false);
    if (!resume_all(loc))
        atomic_store(&loc->has_deferred, true);
}
