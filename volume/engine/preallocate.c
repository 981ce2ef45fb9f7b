#include "volume/engine/preallocate.h"

#include <inttypes.h>

#include "needle/check.h"
#include "needle/err.h"
#include "needle/idx.h"
#include "net/sys/log.h"
#include "volume/engine/file_check.h"
#include "volume/engine/location/disk_location.h"
#include "volume/engine/volume.h"

/* A batch shorter than this takes what it gets. */
#define LARGE_BATCH ((uint64_t)128 << 10)
/* The first room of a volume; each further one is twice as large, so that few writes hold few blocks. */
#define ROOM_MIN ((uint64_t)4 << 20)
/* Never more than this part of what is free, so that what many volumes hold together leaves nearly all of it. */
#define FREE_PARTS 64u
/* Fewer blocks than this past the end of the data may be the file system's own. */
#define UNUSED_MIN ((uint64_t)64 << 10)

static uint64_t reserve_bytes(const struct disk_location *loc, const struct disk_space *space)
{
    return min_free_bytes(disk_location_min_free(loc), space->total_bytes) + loc->shared->options.stage_bytes;
}

int volume_preallocate(struct disk_location *loc, int fd, uint64_t bytes)
{
    struct store_shared *s = loc->shared;
    struct disk_space space;
    int rc;

    CHECK(loop_current() == NULL);
    /* Asked and taken by one at a time: of several volumes that grow at once each would find the same room, and together they
     * would fill the disk, with nothing left for the records of others until all had given theirs back.  One lock for the store,
     * because its folders may share a disk. */
    pthread_mutex_lock(&s->preallocating);
    rc = disk_space(loc->dir, &space);
    if (rc == 0 && (space.free_bytes < bytes || space.free_bytes - bytes < reserve_bytes(loc, &space)))
        rc = DFS_EFULL;
    if (rc == 0)
        rc = disk_preallocate(fd, 0, bytes);
    pthread_mutex_unlock(&s->preallocating);
    return rc;
}

uint64_t volume_room_bytes(const struct volume *v, uint64_t bytes)
{
    uint64_t most = idx_addressable_end(v->offset_width);

    if (v->size_limit_bytes != 0 && v->size_limit_bytes < most)
        most = v->size_limit_bytes;
    return bytes < most ? bytes : most;
}

int volume_cut_dat(int fd, uint64_t pos, uint64_t reserved_bytes)
{
    int rc = disk_truncate(fd, pos);

    if (rc == 0 && reserved_bytes > pos)
        (void)disk_preallocate(fd, pos, reserved_bytes - pos);
    return rc;
}

int volume_cut(struct volume *v, int fd, uint64_t pos)
{
    CHECK(writer_is_current(v->location->inbox));
    v->appends.zero_end = v->appends.room_end = 0;
    return volume_cut_dat(fd, pos, v->preallocated_bytes);
}

static uint64_t allocated_bytes(int fd)
{
    struct stat st;

    return disk_fstat(fd, &st) == 0 ? (uint64_t)st.st_blocks * S_BLKSIZE : 0;
}

static bool may_trim(const struct volume *v)
{
    return (atomic_load(&v->no_write) & ~(unsigned)(VOLUME_DISK_LOW | VOLUME_SEALED)) == 0 &&
           atomic_load(&v->appends.trimmed_pos) != atomic_load(&v->dat_bytes);
}

static uint64_t excess_bytes(struct volume *v, bool adds_holes)
{
    struct volume_gen *g = may_trim(v) ? volume_gen_ref(v) : NULL;
    uint64_t bytes = g != NULL ? allocated_bytes(g->fd) : 0;

    if (g != NULL && adds_holes)
        bytes += atomic_load(&g->punch.punched_bytes);
    volume_gen_unref(g);
    bytes -= min_u64(bytes, atomic_load(&v->dat_bytes));
    return bytes < UNUSED_MIN ? 0 : bytes;
}

uint64_t volume_unused_bytes(struct volume *v)
{
    return excess_bytes(v, false);
}

bool volume_needs_trim(struct volume *v)
{
    return excess_bytes(v, true) > 0;
}

uint64_t volume_trim(struct volume *v)
{
    const struct volume_gen *g = volume_gen_peek(v);

    if (g == NULL || !may_trim(v) || volume_file_check_open(v, g, v->append_pos, false) != 0 || !may_trim(v))
        return 0; /* the check may find it write-protected */
    if (v->preallocated_bytes > v->append_pos)
        log_info("volume %" PRIu32 " releases %" PRIu64 " preallocated bytes: its disk is running out of space", v->id,
                 v->preallocated_bytes - v->append_pos);
    uint64_t before = allocated_bytes(g->fd);
    v->preallocated_bytes = 0;
    atomic_store(&v->appends.trimmed_pos, v->append_pos);
    return volume_cut(v, g->fd, v->append_pos) == 0 ? before - min_u64(before, allocated_bytes(g->fd)) : 0;
}

uint64_t volume_stop_bytes(const struct volume *v)
{
    uint64_t stop;

    if (v->size_limit_bytes == 0 || __builtin_add_overflow(v->size_limit_bytes, v->shared->options.slack_bytes, &stop))
        return UINT64_MAX;
    return stop - min_u64(stop, v->saved_bytes);
}

bool volume_grows_to(const struct volume *v, uint64_t pos)
{
    return atomic_load_explicit(&v->no_write, memory_order_relaxed) == 0 &&
           (v->size_limit_bytes == 0 || pos <= v->size_limit_bytes);
}

void volume_preallocate_ahead(struct volume *v, uint64_t start_pos, uint64_t end_pos)
{
    struct volume_appends *a = &v->appends;
    uint64_t from = start_pos > a->room_end ? start_pos : a->room_end, to, step = a->room_step == 0 ? ROOM_MIN : a->room_step;
    struct disk_space space;

    if (end_pos <= v->preallocated_bytes)
        return;
    atomic_fetch_add_explicit(&v->location->grown_bytes, end_pos - start_pos, memory_order_relaxed);
    if (end_pos - start_pos < LARGE_BATCH || end_pos <= a->room_end)
        return;
    to = end_pos + step;
    if (!volume_grows_to(v, to))
        return;
    a->room_end = to; /* whatever comes of it: asked again behind it only */
    a->room_step = step < VOLUME_ROOM_MAX ? 2 * step : step;
    if (disk_space(v->location->dir, &space) == 0 && (to - from) <= space.free_bytes / FREE_PARTS)
        (void)disk_preallocate(volume_gen_peek(v)->fd, from, to - from);
}
