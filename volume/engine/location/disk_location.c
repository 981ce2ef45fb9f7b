/* Reports the paths, identity, free space and volume slots of one data directory. */
#include "volume/engine/core/disk_location.h"

#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/core/open_files.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/location_space.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/store_space.h"

/* Space that must be freed before a full disk is written to again. */
#define FULL_SLACK_BYTES (1u << 20)
/* After this timeout the last known values are used. */
#define SPACE_TIMEOUT_MS 500u

int disk_location_path(const struct disk_location *loc, const char *name, char out[VOLUME_PATH_MAX])
{
    int n = snprintf(out, VOLUME_PATH_MAX, "%s/%s", loc->dir, name);

    return n > 0 && n < VOLUME_PATH_MAX ? 0 : DFS_ETOOBIG;
}

int disk_location_verify(struct disk_location *loc)
{
    struct stat st;
    int rc = disk_location_is_released(loc) ? DFS_EUNAVAILABLE : disk_stat(loc->dir, &st);

    return rc == 0 && st.st_dev == loc->dev && st.st_ino == loc->ino ? 0 : DFS_EUNAVAILABLE;
}

/* ---- space ---- */

int disk_location_ask_space(struct disk_location *loc, struct disk_space *out)
{
    uint64_t now_ms = clock_mono_ms();
    int rc = disk_space(loc->dir, out);

    if (rc != 0)
        return rc;
    location_space_follow(loc, out);
    pthread_mutex_lock(&loc->lock);
    loc->space = *out;
    loc->space_at_ms = now_ms == 0 ? 1 : now_ms; /* 0 means never */
    pthread_mutex_unlock(&loc->lock);
    return 0;
}

static void refresh_space(void *arg)
{
    struct disk_space space;

    (void)disk_location_ask_space(*(struct disk_location **)arg, &space);
}

void disk_location_space(struct disk_location *loc, struct disk_space *out)
{
    static const struct disk_job job = {.run = refresh_space, .arg_bytes = sizeof loc, .timeout_ms = SPACE_TIMEOUT_MS};

    pthread_mutex_lock(&loc->lock);
    if (loop_current() == NULL && (loc->space_at_ms == 0 || clock_mono_ms() - loc->space_at_ms >= LOCATION_SPACE_AGE_MS)) {
        pthread_mutex_unlock(&loc->lock);
        (void)disk_location_run(loc, &job, &(struct disk_location *){loc});
        pthread_mutex_lock(&loc->lock);
    }
    *out = loc->space;
    pthread_mutex_unlock(&loc->lock);
}

void disk_location_found_full(struct disk_location *loc)
{
    struct disk_space space;

    CHECK(loop_current() == NULL);
    /* If more than this is free, the write was too large and the disk is not full. */
    if (disk_location_ask_space(loc, &space) == 0 && space.free_bytes < loc->shared->options.stage_bytes)
        atomic_store(&loc->full_below_bytes, space.free_bytes + FULL_SLACK_BYTES);
}

bool disk_location_counts_emptied(struct disk_location *loc)
{
    struct open_files files = open_files_of(loc->store);

    return !loc->max_volumes_auto || atomic_load(&loc->emptied_count) > LOCATION_EMPTIED_MAX ||
           files.volumes + LOCATION_SLOTS_MIN > files.volumes_max;
}

/* The volumes that take no slot if -max is 0. */
static uint64_t slotless_volumes(struct disk_location *loc)
{
    uint64_t emptied = min_u64(atomic_load(&loc->emptied_count), LOCATION_EMPTIED_MAX);

    return atomic_load(&loc->coded_count) + min_u64(emptied, atomic_load(&loc->volume_count));
}

static uint64_t slot_room_bytes(struct disk_location *loc, const struct disk_space *space)
{
    uint64_t releasable_bytes = atomic_load(&loc->garbage_bytes) + atomic_load(&loc->redundant_bytes);

    return location_free_bytes(loc, space) + atomic_load(&loc->trash_bytes) + releasable_bytes;
}

static uint64_t small_slots(const struct disk_space *space)
{
    return min_u64(space->total_bytes / LOCATION_SMALL_SLOT_BYTES, LOCATION_SMALL_SLOTS_MAX);
}

static uint32_t slots_by_option_or_space(struct disk_location *loc)
{
    uint64_t limit = shared_size_limit(loc->shared), slotless = slotless_volumes(loc), count, slots, some;
    struct disk_space space;

    if (!loc->max_volumes_auto)
        return (uint32_t)min_u64((uint64_t)loc->max_volumes + atomic_load(&loc->coded_count), UINT32_MAX);
    disk_location_space(loc, &space);
    uint64_t room_bytes = slot_room_bytes(loc, &space);

    count = atomic_load_explicit(&loc->volume_count, memory_order_relaxed);
    count -= min_u64(count, slotless);
    slots = count + (limit == 0 ? 0 : room_bytes / limit);
    some = max_u64(small_slots(&space), room_bytes / LOCATION_SLOT_BYTES);
    if (some > count + LOCATION_SLOTS_MIN)
        some = count + LOCATION_SLOTS_MIN;
    if (slots < some)
        slots = some;
    if (slots < LOCATION_SLOTS_MIN)
        slots = LOCATION_SLOTS_MIN;
    return (uint32_t)min_u64(slots + slotless, UINT32_MAX);
}

/* The directories share what the limit on open files still allows.  Rounding up lets any of them have the last volume. */
static uint64_t slots_by_open_files(struct disk_location *loc)
{
    struct open_files files = open_files_of(loc->store);
    uint64_t left = files.volumes_max - min_u64(files.volumes_max, files.volumes);
    uint64_t dirs = max_u64(loc->store->location_count, 1);

    return (left + dirs - 1) / dirs;
}

uint32_t disk_location_max_volumes(struct disk_location *loc)
{
    return (uint32_t)min_u64(slots_by_option_or_space(loc), atomic_load(&loc->volume_count) + slots_by_open_files(loc));
}

struct auto_slots store_auto_slots(struct store *s, uint32_t dir_index)
{
    struct disk_location *loc = s->locations[dir_index];
    uint64_t limit_bytes = shared_size_limit(loc->shared);
    struct disk_space space;

    if (disk_location_is_released(loc) || !loc->max_volumes_auto || limit_bytes == 0 || disk_location_free_slots(loc) == 0)
        return (struct auto_slots){0};
    disk_location_space(loc, &space);
    uint64_t room_bytes = slot_room_bytes(loc, &space);
    uint64_t most = min_u64(slots_by_open_files(loc), UINT32_MAX);
    uint64_t assured = small_slots(&space) + slotless_volumes(loc);

    assured -= min_u64(assured, atomic_load(&loc->volume_count));
    return (struct auto_slots){.renewal_bytes = room_bytes - min_u64(room_bytes, limit_bytes),
                               .renewed = (uint32_t)most,
                               .assured = (uint32_t)min_u64(assured, most)};
}

uint32_t disk_location_free_slots(struct disk_location *loc)
{
    uint32_t max = disk_location_max_volumes(loc);
    uint32_t used = atomic_load_explicit(&loc->volume_count, memory_order_relaxed);

    if (loc->read_only || loc->state != DIR_IN_USE || loc->draining ||
        atomic_load_explicit(&loc->low_space, memory_order_relaxed) ||
        atomic_load_explicit(&loc->offline, memory_order_relaxed) || disk_location_no_write(loc) != 0)
        return 0;
    return used < max ? max - used : 0;
}

unsigned disk_location_offset_width(struct disk_location *loc)
{
    unsigned asked = loc->shared->options.offset_width;
    struct volume **list;
    uint32_t count;
    bool any4 = false, any5 = false;

    if (asked == 4 || store_volumes(loc->store, &list, &count) != 0)
        return asked;
    for (uint32_t i = 0; i < count; i++) {
        if (list[i]->location != loc || (atomic_load(&list[i]->no_write) & (VOLUME_LOADING | VOLUME_BROKEN)) != 0)
            continue;
        any4 |= list[i]->offset_width == 4;
        any5 |= list[i]->offset_width == 5;
    }
    store_volumes_free(list, count);
    return any4 && !any5 ? 4 : asked;
}

int store_dir_writable(struct store *s, uint32_t dir_index)
{
    if (disk_location_no_write(s->locations[dir_index]) != 0)
        return DFS_EIO;
    return s->locations[dir_index]->read_only ? DFS_EREADONLY : disk_location_verify(s->locations[dir_index]);
}
