/* Groups the data directories by their free space, and measures the capacity of each group. */
#include "volume/engine/location/location_space.h"

#include "needle/idx.h"
#include "net/cluster/master_reserve.h"
#include "net/sys/file_system.h"
#include "net/sys/mounts.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/location/shard_dir.h"
#include "volume/engine/store_space.h"

/* Other programs change the free space during a comparison, so one that fails is repeated. */
#define COMPARISONS     8u
/* Preallocated space is counted again when the free space has changed by this part of a volume's size limit. */
#define RECOUNT_DIVISOR 4u

/* ---- identity ---- */

bool location_shares_disk(const struct disk_location *a, const struct disk_location *b)
{
    return a->dev == b->dev || (a->share.pool[0] != '\0' && strcmp(a->share.pool, b->share.pool) == 0);
}

bool location_shares_space(const struct disk_location *a, const struct disk_location *b)
{
    return a->share.space_id == b->share.space_id;
}

/* statvfs() describes a project only for a directory, and the whole file system for a file in it. */
static int ask_whole_disk(const struct disk_location *loc, struct disk_space *out)
{
    char path[VOLUME_PATH_MAX];
    int rc = disk_location_path(loc, LOCATION_LOCK_NAME, path);

    return rc == 0 ? disk_space(path, out) : rc;
}

static uint32_t project_with_quota(const struct disk_location *loc)
{
    uint32_t project = directory_project(loc->dir);
    struct disk_space own, whole;

    if (project == 0 || disk_space(loc->dir, &own) != 0 || ask_whole_disk(loc, &whole) != 0)
        return 0;
    return own.total_bytes < whole.total_bytes ? project : 0;
}

static bool is_between(uint64_t bytes, uint64_t a, uint64_t b)
{
    return bytes >= min_u64(a, b) && bytes <= max_u64(a, b);
}

/* Any kind of quota shows in the figures.  The size of a ZFS dataset leaves out what the others store.  After an error the answer
 * is the one that promises less room. */
static bool reports_same_space(const struct disk_location *a, const struct disk_location *b)
{
    bool has_own_size = a->dev != b->dev;

    for (uint32_t i = 0; i < COMPARISONS; i++) {
        struct disk_space before, other, after;

        if (disk_space(a->dir, &before) != 0 || disk_space(b->dir, &other) != 0 || disk_space(a->dir, &after) != 0)
            return true;
        bool sizes_agree = has_own_size || is_between(other.total_bytes, before.total_bytes, after.total_bytes);

        if (sizes_agree && is_between(other.free_bytes, before.free_bytes, after.free_bytes))
            return true;
    }
    return false;
}

void location_space_identify(struct disk_location *loc)
{
    static _Atomic uint64_t last_space_id;
    struct space_share *share = &loc->share;

    mount_pool_of(MOUNTS_CURRENT, loc->dir, share->pool, sizeof share->pool);
    share->is_dataset = file_system_is_zfs(loc->dir_fd);
    share->project = project_with_quota(loc);
    for (uint32_t i = 0; i < loc->store->location_count; i++) {
        const struct disk_location *other = loc->store->locations[i];

        if (disk_location_is_released(other) || !location_shares_disk(loc, other))
            continue;
        if (other->share.project == share->project && reports_same_space(loc, other)) {
            share->space_id = other->share.space_id;
            return;
        }
    }
    share->space_id = ++last_space_id;
}

uint32_t store_space_of(const struct store *s, uint32_t dir_index)
{
    const struct disk_location *loc = s->locations[dir_index];

    for (uint32_t i = 0; i < dir_index && !disk_location_is_released(loc); i++)
        if (!disk_location_is_released(s->locations[i]) && location_shares_space(loc, s->locations[i]))
            return i;
    return dir_index;
}

/* ---- quotas ---- */

uint32_t store_project_of(const struct store *s, uint32_t dir_index)
{
    return s->locations[dir_index]->share.project;
}

static struct disk_space last_space(struct disk_location *loc)
{
    pthread_mutex_lock(&loc->lock);
    struct disk_space space = loc->space;
    pthread_mutex_unlock(&loc->lock);
    return space;
}

/* The spaces of a disk may promise more than it has.  Each then gives up a part in proportion. */
static uint64_t overcommitted_bytes(const struct disk_location *loc, uint64_t free_bytes)
{
    const struct disk_location *limited = NULL;
    struct disk_space whole;
    double promised_bytes = 0;

    for (uint32_t i = 0; i < loc->store->location_count; i++) {
        struct disk_location *other = loc->store->locations[i];

        if (disk_location_is_released(other) || other->dev != loc->dev || store_space_of(loc->store, i) != i)
            continue;
        promised_bytes += (double)last_space(other).free_bytes;
        if (other->share.project != 0)
            limited = other;
    }
    if (limited == NULL || ask_whole_disk(limited, &whole) != 0 || promised_bytes <= (double)whole.free_bytes)
        return 0;
    return (uint64_t)((double)free_bytes * (1 - (double)whole.free_bytes / promised_bytes));
}

/* ---- preallocated space ---- */

/* Only the files of volumes that were preallocated and are not yet full are examined. */
static void count_unwritten(struct disk_location *loc, const struct disk_space *space)
{
    struct volume **list;
    uint32_t count;
    uint64_t bytes = 0;

    if (store_volumes(loc->store, &list, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++)
        if (list[i]->preallocated_bytes > list[i]->dat_bytes && location_shares_space(list[i]->location, loc))
            bytes += volume_unused_bytes(list[i]);
    store_volumes_free(list, count);
    atomic_store(&loc->share.unwritten_bytes, bytes);
    atomic_store(&loc->share.counted_free_bytes, space->free_bytes);
}

void location_space_follow(struct disk_location *loc, const struct disk_space *space)
{
    uint64_t counted_bytes = atomic_load(&loc->share.counted_free_bytes);
    uint64_t change_bytes = max_u64(counted_bytes, space->free_bytes) - min_u64(counted_bytes, space->free_bytes);
    bool may_have_any = atomic_load(&loc->shared->preallocates) || atomic_load(&loc->share.unwritten_bytes) > 0;

    if (may_have_any && change_bytes > shared_size_limit(loc->shared) / RECOUNT_DIVISOR)
        count_unwritten(loc, space);
}

uint64_t store_unwritten_bytes(const struct store *s, uint32_t dir_index)
{
    return atomic_load(&s->locations[dir_index]->share.unwritten_bytes);
}

uint64_t location_unallocated_bytes(const struct disk_location *loc, const struct disk_space *space)
{
    return space->free_bytes - min_u64(space->free_bytes, atomic_load(&loc->share.overcommitted_bytes));
}

uint64_t location_free_bytes(const struct disk_location *loc, const struct disk_space *space)
{
    uint64_t used_bytes = space->total_bytes - min_u64(space->total_bytes, space->free_bytes);

    return location_unallocated_bytes(loc, space) + min_u64(atomic_load(&loc->share.unwritten_bytes), used_bytes);
}

/* ---- capacity ---- */

/* Until the holes of a volume have been counted, any dead record may be one. */
static uint64_t volume_stored_bytes(struct volume *v)
{
    struct volume_gen *g = volume_gen_ref(v);
    struct volume_info info;

    if (g == NULL)
        return 0;
    bool has_unknown_holes = g->shard_set == 0 && collection_may_have_holes(volume_role(v)) && !atomic_load(&g->punch.is_counted);

    volume_gen_unref(g);
    volume_info_get(v, &info);
    uint64_t hole_bytes = has_unknown_holes ? info.deleted_bytes : info.freed_bytes;
    uint64_t index_bytes = (info.file_count + info.delete_count) * IDX_ROW_BYTES_MAX;

    return info.dat_bytes - min_u64(info.dat_bytes, hole_bytes) + index_bytes;
}

/* By default `dfs server` keeps the master's state in its first data directory. */
static uint64_t master_reserve_bytes(const struct disk_location *loc)
{
    char path[VOLUME_PATH_MAX];
    struct stat st;

    if (disk_location_path(loc, MASTER_RESERVE_NAME, path) != 0 || disk_stat(path, &st) != 0 || st.st_dev != loc->dev)
        return 0;
    return (uint64_t)st.st_blocks * S_BLKSIZE;
}

static uint64_t stored_bytes(struct disk_location *loc, struct volume *const *volumes, uint32_t count)
{
    uint64_t bytes = shard_dir_stored_bytes(loc->shards) + location_ballast_bytes(loc) + master_reserve_bytes(loc);

    bytes += atomic_load(&loc->trash_bytes) + atomic_load(&loc->quarantine_bytes);
    for (uint32_t i = 0; i < count; i++)
        bytes += volume_stored_bytes(volumes[i]);
    return bytes;
}

/* Adds the appends since the last maintenance, so that the capacity stays the same while dfs writes. */
static uint64_t present_capacity_bytes(const struct disk_location *loc, const struct disk_space *space)
{
    uint64_t bytes = location_free_bytes(loc, space);

    for (uint32_t i = 0; i < loc->store->location_count; i++) {
        const struct disk_location *other = loc->store->locations[i];

        if (!disk_location_is_released(other) && location_shares_space(loc, other))
            bytes += atomic_load(&other->share.stored_bytes) + atomic_load(&other->grown_bytes);
    }
    return bytes;
}

void location_space_measure(struct disk_location *loc, struct volume *const *volumes, uint32_t count)
{
    struct space_share *share = &loc->share;
    struct disk_space space = last_space(loc);
    uint64_t used_bytes = space.total_bytes - min_u64(space.total_bytes, space.free_bytes);
    uint64_t own_bytes = stored_bytes(loc, volumes, count);

    count_unwritten(loc, &space);
    atomic_store(&share->stored_bytes, min_u64(own_bytes, used_bytes)); /* the file system may compress */
    atomic_store(&share->overcommitted_bytes, overcommitted_bytes(loc, space.free_bytes));
    atomic_store(&share->capacity_bytes, present_capacity_bytes(loc, &space));
}

/* The measured figure is too high once another program has taken space, and the present one once dfs has freed some. */
uint64_t location_capacity_bytes(const struct disk_location *loc, const struct disk_space *space)
{
    uint64_t least_bytes = location_free_bytes(loc, space) + atomic_load(&loc->trash_bytes) + 1;
    uint64_t bytes = min_u64(atomic_load(&loc->share.capacity_bytes), present_capacity_bytes(loc, space));

    bytes = max_u64(bytes, least_bytes);
    return loc->share.is_dataset && space->total_bytes != 0 ? bytes : min_u64(bytes, space->total_bytes);
}
