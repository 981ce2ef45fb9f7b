/* Checks every few seconds that a data directory still exists, has space, and holds the files that were opened. */
#include <inttypes.h>

#include "net/sys/log.h"
#include "volume/engine/file_check.h"
#include "volume/engine/location/disk_location.h"
#include "volume/engine/preallocate.h"
#include "volume/engine/store_internal.h"
#include "volume/engine/trash/trash_dir.h"

/* Volumes whose files are verified per check. */
#define IDENTITY_CHECKS 512u
/* Preallocated space is released this many checks before growing volumes would need it. */
#define CHECKS_AHEAD 3u

static void set_offline(struct disk_location *loc, bool offline)
{
    if (disk_location_is_released(loc) || atomic_exchange(&loc->offline, offline) == offline)
        return;
    if (offline)
        log_error("data directory '%s' is missing or was replaced: its volumes are offline", loc->dir_as_given);
    else
        log_info("data directory '%s' is available again", loc->dir_as_given);
    shared_changed(loc->shared);
}

static bool below(const struct min_free *keep, const struct disk_space *space, unsigned percent_more)
{
    double scale = (100.0 + percent_more) / 100.0;

    if ((double)space->free_bytes < (double)keep->bytes * scale)
        return true;
    return (double)space->free_bytes * 100.0 < (double)space->total_bytes * keep->percent * scale;
}

/* Space is low below the threshold and recovers a quarter above it, so that one vacuum or upload does not make the state flap. */
static bool is_low(struct disk_location *loc, const struct disk_space *space)
{
    return below(&loc->min_free, space, atomic_load(&loc->low_space) ? 25 : 0) ||
           space->free_bytes < atomic_load(&loc->full_below_bytes);
}

static bool is_low_after(struct disk_location *loc, uint64_t coming_bytes)
{
    struct disk_space space;

    if (disk_space(loc->dir, &space) != 0)
        return false;
    if (space.free_bytes < coming_bytes)
        return true;
    space.free_bytes -= coming_bytes;
    return is_low(loc, &space);
}

static bool has_idle_room(const struct volume *v)
{
    return (atomic_load(&v->no_write) & ~(unsigned)VOLUME_DISK_LOW) == 0 && v->preallocated_bytes > atomic_load(&v->dat_bytes);
}

/* Writer thread. */
static int give_room_back(struct volume *v, void *arg)
{
    const struct volume_gen *g = volume_gen_peek(v);

    (void)arg;
    if (g == NULL || !has_idle_room(v) || volume_file_check_open(v, g, v->append_pos, false) != 0 || !has_idle_room(v))
        return 0; /* the check may find it write-protected */
    log_info("volume %" PRIu32 " releases %" PRIu64 " preallocated bytes: its disk is running out of space", v->id,
             v->preallocated_bytes - v->append_pos);
    v->preallocated_bytes = 0;
    return volume_cut(v, g->fd, v->append_pos);
}

/* A directory must not reject writes while its own volumes hold unused preallocated space. */
static void free_idle_room(struct disk_location *loc)
{
    uint64_t coming_bytes = CHECKS_AHEAD * atomic_exchange(&loc->grown_bytes, 0);
    struct volume **list;
    uint32_t count;

    if (store_volumes(loc->store, &list, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++) {
        if (list[i]->location != loc || !has_idle_room(list[i]))
            continue;
        if (!is_low_after(loc, coming_bytes))
            break;
        (void)volume_on_writer(list[i], give_room_back, NULL);
    }
    store_volumes_free(list, count);
}

static bool check_space(struct disk_location *loc)
{
    struct disk_space space;
    bool was = atomic_load(&loc->low_space), low;

    free_idle_room(loc);
    trash_dir_evict(loc, 0);
    if (disk_location_ask_space(loc, &space) != 0)
        return was;
    low = is_low(loc, &space);
    if (!low)
        atomic_store(&loc->full_below_bytes, 0);
    if (!low && !loc->read_only)
        location_ballast_setup(loc, space.free_bytes);
    if (low == was)
        return low;
    atomic_store(&loc->low_space, low);
    log_warning("data directory '%s' %s: %" PRIu64 " of %" PRIu64 " bytes free", loc->dir_as_given,
                low ? "is low on space and rejects writes" : "has space again", space.free_bytes, space.total_bytes);
    shared_changed(loc->shared);
    return low;
}

static void set_low_bit(struct disk_location *loc, struct volume *v, bool low)
{
    bool has = (atomic_load(&v->no_write) & VOLUME_DISK_LOW) != 0;

    if (low && !has)
        volume_set_no_write(v, VOLUME_DISK_LOW, "data directory '%s' is low on space", loc->dir_as_given);
    else if (!low && has)
        volume_clear_no_write(v, VOLUME_DISK_LOW);
}

void disk_location_check(struct disk_location *loc)
{
    bool offline = disk_location_verify(loc) != 0;
    bool low = offline ? atomic_load(&loc->low_space) : check_space(loc);
    struct volume **list;
    uint32_t count, at = 0;

    set_offline(loc, offline);
    if (store_volumes(loc->store, &list, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++) {
        struct volume *v = list[i];

        if (v->location != loc)
            continue;
        set_low_bit(loc, v, low);
        if (offline)
            volume_set_no_write(v, VOLUME_OFFLINE, "data directory '%s' is missing", loc->dir_as_given);
        else if ((atomic_load(&v->no_write) & VOLUME_OFFLINE) != 0 || at - loc->identity_cursor < IDENTITY_CHECKS)
            volume_file_review(v);
        at++;
    }
    loc->identity_cursor = loc->identity_cursor + IDENTITY_CHECKS < at ? loc->identity_cursor + IDENTITY_CHECKS : 0;
    store_volumes_free(list, count);
}
