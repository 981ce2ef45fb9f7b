/* Reports the paths, identity, free space and volume slots of one data directory. */
#include "volume/engine/location/disk_location.h"

#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/open_files.h"
#include "volume/engine/store_internal.h"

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

static uint32_t slots_by_option_or_space(struct disk_location *loc)
{
    uint64_t limit = shared_size_limit(loc->shared), coded = atomic_load(&loc->coded_count), count, slots, some;
    uint64_t emptied = min_u64(atomic_load(&loc->emptied_count), LOCATION_EMPTIED_MAX);
    struct disk_space space;

    if (!loc->max_volumes_auto)
        return (uint32_t)min_u64((uint64_t)loc->max_volumes + coded, UINT32_MAX);
    disk_location_space(loc, &space);
    space.free_bytes += atomic_load(&loc->trash_bytes);
    count = atomic_load_explicit(&loc->volume_count, memory_order_relaxed);
    emptied = min_u64(emptied, count);
    count -= min_u64(count, coded + emptied);
    slots = count + (limit == 0 ? 0 : space.free_bytes / limit);
    some = min_u64(space.total_bytes / LOCATION_SMALL_SLOT_BYTES, LOCATION_SMALL_SLOTS_MAX);
    some = max_u64(some, space.free_bytes / LOCATION_SLOT_BYTES);
    if (some > count + LOCATION_SLOTS_MIN)
        some = count + LOCATION_SLOTS_MIN;
    if (slots < some)
        slots = some;
    if (slots < LOCATION_SLOTS_MIN)
        slots = LOCATION_SLOTS_MIN;
    return (uint32_t)min_u64(slots + coded + emptied, UINT32_MAX);
}

/* The directories share what the limit on open files still allows.  Rounding up lets any of them have the last volume. */
uint32_t disk_location_max_volumes(struct disk_location *loc)
{
    struct open_files files = open_files_of(loc->store);
    uint64_t left = files.volumes_max - min_u64(files.volumes_max, files.volumes);
    uint64_t dirs = max_u64(loc->store->location_count, 1);
    uint64_t share = (left + dirs - 1) / dirs;

    return (uint32_t)min_u64(slots_by_option_or_space(loc), atomic_load(&loc->volume_count) + share);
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
