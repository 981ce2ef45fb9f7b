/* The look at a data folder every few seconds: is it still there, has it room, are its files those that were opened? */
#include <inttypes.h>

#include "net/sys/log.h"
#include "volume/engine/attic/loft.h"
#include "volume/engine/file_check.h"
#include "volume/engine/location/disk_location.h"
#include "volume/engine/store_internal.h"

/* Volumes whose files are looked at in one check. */
#define IDENTITY_CHECKS 512u

static void set_offline(struct disk_location *loc, bool offline)
{
    if (atomic_exchange(&loc->offline, offline) == offline)
        return;
    if (offline)
        log_error("data folder '%s' is not the one that was opened: its volumes are withdrawn", loc->dir_as_given);
    else
        log_info("data folder '%s' is back", loc->dir_as_given);
    shared_changed(loc->shared);
}

static bool below(const struct min_free *keep, const struct disk_space *space, unsigned percent_more)
{
    double scale = (100.0 + percent_more) / 100.0;

    if ((double)space->free_bytes < (double)keep->bytes * scale)
        return true;
    return (double)space->free_bytes * 100.0 < (double)space->total_bytes * keep->percent * scale;
}

/* Low below the mark, well again a quarter above it, so that one vacuum or upload does not make it flap. */
static bool judge_space(struct disk_location *loc)
{
    struct disk_space space;
    bool was = atomic_load(&loc->low_space), low;

    loft_tidy(loc, 0);
    if (disk_location_ask_space(loc, &space) != 0)
        return was;
    low = below(&loc->shared->options.min_free[loc->index], &space, was ? 25 : 0) ||
          space.free_bytes < atomic_load(&loc->full_below_bytes);
    if (!low)
        atomic_store(&loc->full_below_bytes, 0);
    if (!low && !loc->read_only)
        location_ballast_setup(loc, space.free_bytes);
    if (low == was)
        return low;
    atomic_store(&loc->low_space, low);
    log_warning("data folder '%s' %s: %" PRIu64 " of %" PRIu64 " bytes free", loc->dir_as_given,
                low ? "is low on space and takes no writes" : "has space again", space.free_bytes, space.total_bytes);
    shared_changed(loc->shared);
    return low;
}

static void set_low_bit(struct disk_location *loc, struct volume *v, bool low)
{
    bool has = (atomic_load(&v->no_write) & VOLUME_DISK_LOW) != 0;

    if (low && !has)
        volume_set_no_write(v, VOLUME_DISK_LOW, "data folder '%s' is low on space", loc->dir_as_given);
    else if (!low && has)
        volume_clear_no_write(v, VOLUME_DISK_LOW);
}

void disk_location_check(struct disk_location *loc)
{
    bool offline = disk_location_verify(loc) != 0;
    bool low = offline ? atomic_load(&loc->low_space) : judge_space(loc);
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
            volume_set_no_write(v, VOLUME_OFFLINE, "data folder '%s' is gone", loc->dir_as_given);
        else if ((atomic_load(&v->no_write) & VOLUME_OFFLINE) != 0 || at - loc->identity_cursor < IDENTITY_CHECKS)
            volume_file_review(v);
        at++;
    }
    loc->identity_cursor = loc->identity_cursor + IDENTITY_CHECKS < at ? loc->identity_cursor + IDENTITY_CHECKS : 0;
    store_volumes_free(list, count);
}
