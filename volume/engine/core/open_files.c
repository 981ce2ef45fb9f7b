/* Derives from RLIMIT_NOFILE which volumes keep their files open, and how many can have a leveldb map (open_files.h).
 *
 * Nothing here counts the open descriptors.  The kernel always returns the lowest free one, so the number of a new descriptor shows
 * how many are in use.  When descriptors are short, further files go to the *file cache*, which closes and reopens them as needed.
 * A volume's *map* is its index from keys to records, which is in memory or in a leveldb. */
#include "volume/engine/core/open_files.h"

#include <fcntl.h>
#include <sys/resource.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/file_cache.h"
#include "net/sys/process.h"
#include "volume/engine/core/store_internal.h"

/* The files that a volume keeps open: its .dat and its .idx. */
#define FILES_PER_VOLUME  2u
/* The files that a leveldb keeps open: its lock, log, manifest and info log. */
#define FILES_PER_LEVELDB 4u
/* New volumes leave this many descriptors for connections, direct writes, the tables of leveldb and background work. */
#define CLIENT_FILES_MIN  128u
/* The shortage is critical if the volumes leave less than this fraction (1/n) of the limit, or less than CLIENT_FILES_MIN. */
#define CLIENT_DIVISOR    16u
/* A starting server opens no further volume when only this many descriptors are left, so that it can still report the problem and
 * serve the volumes that are open. */
#define SPARE_FILES       32u
/* The file cache gets this fraction (1/n) of the limit.  Volumes do not use the cache while they need fewer descriptors than
 * that. */
#define CACHE_DIVISOR     8u
#define ADVISED_LIMIT     1048576u

/* Returns the highest RLIMIT_NOFILE seen so far, because lowering the limit does not close the files that are open. */
static uint64_t highest_limit(void)
{
    static _Atomic uint64_t highest;

    atomic_raise_u64(&highest, process_limit(RLIMIT_NOFILE));
    return atomic_load(&highest);
}

/* Returns whether the maps are in leveldb.  Leveldb keeps its own files open, so the file cache would not lift the limit on
 * volumes. */
static bool uses_leveldb(const struct store *s)
{
    return s->shared.options.index_kind != NEEDLE_MAP_MEMORY;
}

struct open_files open_files_of(struct store *s)
{
    struct open_files f = {.limit = highest_limit()};
    uint64_t files_each = FILES_PER_VOLUME;

    if (uses_leveldb(s))
        files_each += FILES_PER_LEVELDB;
    for (uint32_t i = 0; i < s->location_count; i++) {
        struct disk_location *loc = s->locations[i];

        if (!disk_location_is_released(loc))
            f.volumes += atomic_load(&loc->volume_count);
    }
    uint64_t kept = min_u64(CLIENT_FILES_MIN, f.limit / 2);
    uint64_t taken = f.volumes * files_each;

    f.volumes_max = uses_leveldb(s) ? (f.limit - kept) / files_each : UINT32_MAX;
    f.is_tight = f.volumes >= f.limit / 2 / files_each;
    f.is_critical = uses_leveldb(s) && taken + max_u64(kept, f.limit / CLIENT_DIVISOR) > f.limit;
    f.advised = max_u64(ADVISED_LIMIT, 4 * taken);
    return f;
}

/* Returns whether a new descriptor is in the upper half of the limit.  The kernel returns the lowest free descriptor, so that shows
 * that the lower half is taken. */
static bool is_in_upper_half(int fd)
{
    return fd >= 0 && (uint64_t)fd >= highest_limit() / 2;
}

/* Replaces *fd by a handle of the file cache.  Returns false if the cache rejects the file, which then keeps its descriptor. */
static bool add_to_cache(const char *path, int *fd)
{
    file_cache_set_capacity((uint32_t)(highest_limit() / CACHE_DIVISOR));
    return file_cache_add(path, fd) == 0;
}

void open_files_cache_shard_if_short(const char *path, int *fd)
{
    if (is_in_upper_half(*fd))
        (void)add_to_cache(path, fd);
}

void open_files_cache_if_short(struct volume_gen *g)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct volume *v = g->volume;
    struct store *s = v->location->store;

    if (!is_in_upper_half(g->fd) && !is_in_upper_half(v->idx_fd))
        return;
    if (uses_leveldb(s) || open_files_of(s).volumes * FILES_PER_VOLUME < highest_limit() / CACHE_DIVISOR)
        return;
    if (!add_to_cache(volume_path(v, ".dat", path), &g->fd))
        return;
    disk_residency_free(g->residency);
    g->residency = NULL;
    (void)disk_residency_new(g->fd, &g->residency);
    if (v->idx_fd != -1)
        (void)add_to_cache(volume_path(v, ".idx", path), &v->idx_fd);
}

bool open_files_are_cached(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    struct volume_gen *g = v != NULL ? volume_gen_ref(v) : NULL;
    bool is_cached = g != NULL && file_cache_is_handle(g->fd);

    volume_gen_unref(g);
    volume_unref(v);
    return is_cached;
}

/* Returns whether enough descriptors are left to open another volume.  The kernel returns the lowest free descriptor, so opening
 * two shows how many are left without a walk over all. */
bool open_files_admit_volume(struct store *s, const char *dir)
{
    struct open_files f = open_files_of(s);
    int first = -1, second = -1;

    if (!f.is_tight || !uses_leveldb(s))
        return true;
    int rc = disk_open(dir, O_RDONLY | O_DIRECTORY, &first);

    if (rc == 0)
        rc = disk_open(dir, O_RDONLY | O_DIRECTORY, &second);
    bool is_short = rc == DFS_ENOFILES || (rc == 0 && (uint64_t)second + SPARE_FILES >= f.limit);

    disk_close(&first);
    disk_close(&second);
    return !is_short;
}

bool open_files_kept_closed(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    bool is_closed = v != NULL && atomic_load(&v->lacks_descriptors);

    volume_unref(v);
    return is_closed;
}
