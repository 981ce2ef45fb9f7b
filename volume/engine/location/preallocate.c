#include "volume/engine/location/preallocate.h"

#include "needle/check.h"
#include "needle/err.h"
#include "needle/idx.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/volume.h"

/* A batch shorter than this takes what it gets. */
#define LARGE_BATCH ((uint64_t)128 << 10)
/* The first room of a volume; each further one is twice as large, so that few writes hold few blocks. */
#define ROOM_MIN ((uint64_t)4 << 20)
/* Never more than this part of what is free, so that what many volumes hold together leaves nearly all of it. */
#define FREE_PARTS 64u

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
