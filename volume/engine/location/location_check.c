/* Checks every few seconds that a data directory still exists, has space, and holds the files that were opened. */
#include <inttypes.h>

#include "net/cluster/space_policy.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/location_space.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/location/shard_dir.h"
#include "volume/engine/location/trash_dir.h"
#include "volume/engine/records/file_check.h"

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

/* A low directory recovers only somewhat above its threshold, so that one vacuum or upload does not make the state flap. */
static uint64_t low_below_bytes(struct disk_location *loc, uint64_t total_bytes)
{
    struct min_free keep = disk_location_min_free(loc);
    uint64_t bytes = (atomic_load(&loc->low_space) ? min_free_resume_bytes : min_free_bytes)(keep, total_bytes);
    uint64_t full_bytes = atomic_load(&loc->full_below_bytes); /* includes the reserve, of which a re-encode may take a part */

    return max_u64(bytes, full_bytes - min_u64(full_bytes, loc->shards != NULL ? loc->shards->loan.bytes : 0));
}

/* Writer thread. */
static int trim(struct volume *v, void *freed_bytes)
{
    *(uint64_t *)freed_bytes += volume_trim(v);
    return 0;
}

/* A directory must not reject writes while its own volumes, or preallocated ones in the same space, hold blocks that they do not
 * use. Returns the bytes released. */
static uint64_t trim_volumes(struct disk_location *loc, uint64_t wanted_bytes)
{
    struct volume **list;
    uint32_t count;
    uint64_t freed_bytes = 0;

    if (store_volumes(loc->store, &list, &count) != 0)
        return 0;
    for (uint32_t i = 0; i < count && freed_bytes < wanted_bytes; i++) {
        bool is_preallocated = list[i]->preallocated_bytes > list[i]->dat_bytes;

        if (list[i]->location != loc && !(is_preallocated && location_shares_space(list[i]->location, loc)))
            continue;
        if (atomic_load(&loc->low_space)) /* a file can also gain blocks without an append */
            atomic_store(&list[i]->appends.trimmed_pos, 0);
        if (volume_needs_trim(list[i]))
            (void)volume_try_on_writer(list[i], trim, &freed_bytes);
    }
    store_volumes_free(list, count);
    return freed_bytes;
}

void location_release_preallocated(struct disk_location *loc, uint64_t free_bytes)
{
    bool may_have_any = atomic_load(&loc->shared->preallocates) || atomic_load(&loc->share.unwritten_bytes) > 0;
    struct disk_space space;

    if (!may_have_any || writer_is_current(loc->inbox) || writer_is_foreign(loc->inbox))
        return;
    if (disk_space(loc->dir, &space) == 0 && space.free_bytes < free_bytes && trim_volumes(loc, free_bytes - space.free_bytes) > 0)
        (void)disk_location_ask_space(loc, &space); /* which counts the rest */
}

static void set_low(struct disk_location *loc, const struct disk_space *space, bool low)
{
    if (atomic_exchange(&loc->low_space, low) == low)
        return;
    log_warning("data directory '%s' %s: %" PRIu64 " of %" PRIu64 " bytes free", loc->dir_as_given,
                low ? "is low on space and rejects writes" : "has space again", space->free_bytes, space->total_bytes);
    shared_changed(loc->shared);
}

static void check_space(struct disk_location *loc)
{
    uint64_t grown_bytes = atomic_exchange(&loc->grown_bytes, 0);
    uint64_t coming_bytes = CHECKS_AHEAD * grown_bytes, trimmed_to = 0;
    struct disk_space space;

    atomic_fetch_add(&loc->share.stored_bytes, grown_bytes); /* so that the capacity does not dip until it is measured again */
    if (disk_space(loc->dir, &space) != 0)
        return;
    uint64_t wanted = low_below_bytes(loc, space.total_bytes) + coming_bytes;
    if (atomic_load(&loc->shared->preallocates)) /* whole volumes of unused blocks must not cost the gateways their trash */
        wanted += space_target_bytes((struct space_state){.capacity_bytes = location_capacity_bytes(loc, &space)});
    uint64_t freed_bytes = space.free_bytes < wanted ? trim_volumes(loc, wanted - space.free_bytes) : 0;
    if (freed_bytes > 0)
        trimmed_to = space.free_bytes + freed_bytes; /* XFS may preallocate again at once */
    trash_dir_evict(loc, 0);
    if (atomic_load(&loc->low_space)) /* a rejected write may have raised the threshold above what the trash leaves free */
        (void)trash_dir_make_room(loc, low_below_bytes(loc, space.total_bytes));
    if (disk_location_ask_space(loc, &space) != 0)
        return;
    bool low = max_u64(space.free_bytes, trimmed_to) < low_below_bytes(loc, space.total_bytes);
    if (!low)
        atomic_store(&loc->full_below_bytes, 0);
    if (!low && !loc->read_only)
        location_ballast_setup(loc, space.free_bytes);
    if (low)
        location_ballast_review(loc);
    set_low(loc, &space, low);
}

static void set_low_bit(struct disk_location *loc, struct volume *v)
{
    bool low = atomic_load(&loc->low_space), has = (atomic_load(&v->no_write) & VOLUME_DISK_LOW) != 0;

    if (low && !has)
        volume_set_no_write(v, VOLUME_DISK_LOW, "data directory '%s' is low on space", loc->dir_as_given);
    else if (!low && has)
        volume_clear_no_write(v, VOLUME_DISK_LOW);
}

void disk_location_set_low(struct disk_location *loc, const struct disk_space *space, uint64_t until_bytes)
{
    struct volume **list;
    uint32_t count;

    atomic_store(&loc->full_below_bytes, until_bytes);
    set_low(loc, space, true);
    if (store_volumes(loc->store, &list, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++)
        if (list[i]->location == loc)
            set_low_bit(loc, list[i]);
    store_volumes_free(list, count);
}

void disk_location_check(struct disk_location *loc)
{
    bool offline = disk_location_verify(loc) != 0;
    struct volume **list;
    uint32_t count, at = 0;

    if (!offline)
        check_space(loc);
    set_offline(loc, offline);
    if (store_volumes(loc->store, &list, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++) {
        struct volume *v = list[i];

        if (v->location != loc)
            continue;
        set_low_bit(loc, v);
        if (offline)
            volume_set_no_write(v, VOLUME_OFFLINE, "data directory '%s' is missing", loc->dir_as_given);
        else if ((atomic_load(&v->no_write) & VOLUME_OFFLINE) != 0 || at - loc->identity_cursor < IDENTITY_CHECKS)
            volume_file_review(v);
        at++;
    }
    loc->identity_cursor = loc->identity_cursor + IDENTITY_CHECKS < at ? loc->identity_cursor + IDENTITY_CHECKS : 0;
    store_volumes_free(list, count);
}

static void check_early(void *arg)
{
    struct disk_location *loc = *(struct disk_location **)arg;

    if (atomic_exchange(&loc->maintaining, true))
        return;
    disk_location_check(loc);
    atomic_store(&loc->maintaining, false);
}

void store_review_space(struct store *s, uint32_t dir_index)
{
    static const struct disk_job job = {.run = check_early, .arg_bytes = sizeof(struct disk_location *)};
    struct disk_location *loc = s->locations[dir_index];
    bool is_low = atomic_load(&loc->low_space);
    struct disk_space space;

    if (disk_location_is_released(loc) || disk_location_no_write(loc) != 0)
        return;
    if (is_low) /* writes are waiting, so the figures must be fresh */
        (void)disk_location_ask_space(loc, &space);
    disk_location_space(loc, &space);
    if (is_low != (space.free_bytes < low_below_bytes(loc, space.total_bytes)))
        (void)disk_location_run(loc, &job, &loc);
}
