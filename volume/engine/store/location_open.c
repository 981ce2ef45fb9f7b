/* Opens and closes a data directory, including its lock, its id and its threads. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/cluster/uuid.h"
#include "net/health/file_error.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"
#include "volume/engine/append/append_queue.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/journal_serial.h"
#include "volume/engine/location/location_space.h"
#include "volume/engine/location/shard_dir.h"
#include "volume/engine/location/trash_dir.h"
#include "volume/engine/needle_io.h"
#include "volume/engine/store/location_preview.h"

#define UUID_FILE_MAX 4096u
#define PACED_WINDOW_MS 1000u

/* ---- opening ---- */

int dir_fail(char why[DIR_WHY_MAX], int rc, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    (void)vsnprintf(why, DIR_WHY_MAX, fmt, ap);
    va_end(ap);
    return rc;
}

static int create_dir(const char *dir, char why[DIR_WHY_MAX])
{
    struct stat st;
    bool missing = disk_stat(dir, &st) == DFS_ENOTFOUND;
    int rc = disk_mkdir(dir);

    if (rc == 0 && missing) /* log it, because a disk that failed to mount looks the same */
        log_info("data directory '%s' did not exist and was created", dir);
    if (rc == DFS_ENOTFOUND) /* no parent is created, because that could be the mount point of an absent disk */
        return dir_fail(why, rc, "cannot create data directory '%s': its parent does not exist; mount its disk, or "
                                 "create the parent", dir);
    if (rc != 0)
        return dir_fail(why, rc, "cannot create data directory '%s': %s", dir, strerror(errno));
    return 0;
}

static int resolve_dir(struct disk_location *loc, const char *dir, char why[DIR_WHY_MAX])
{
    char resolved[PATH_MAX];

    if (realpath(dir, resolved) == NULL || strlen(resolved) + COLLECTION_NAME_MAX + VOLUME_SUFFIX_MAX >= VOLUME_PATH_MAX ||
        strlen(dir) >= sizeof loc->dir_as_given)
        return dir_fail(why, DFS_EINVAL, "cannot use data directory '%s': %s", dir,
                        strerror(errno == 0 ? ENAMETOOLONG : errno));
    (void)snprintf(loc->dir, sizeof loc->dir, "%s", resolved);
    (void)snprintf(loc->dir_as_given, sizeof loc->dir_as_given, "%s", dir);
    return 0;
}

static int learn_identity(struct disk_location *loc, char why[DIR_WHY_MAX])
{
    struct stat st;
    int rc = disk_open(loc->dir, O_PATH | O_DIRECTORY, &loc->dir_fd);

    if (rc == 0)
        rc = disk_fstat(loc->dir_fd, &st);
    if (rc != 0)
        return dir_fail(why, rc, "cannot open data directory '%s': %s", loc->dir,
                        phrase_file_errno(loc->dir, loc->dir, errno).text);
    loc->dev = st.st_dev;
    loc->ino = st.st_ino;
    for (uint32_t i = 0; i < loc->store->location_count; i++) {
        const struct disk_location *other = loc->store->locations[i];

        if (other->dev == loc->dev && other->ino == loc->ino && !disk_location_is_released(other))
            return dir_fail(why, DFS_EEXIST, "data directories '%s' and '%s' are the same directory", other->dir_as_given,
                            loc->dir_as_given);
    }
    return 0;
}

/* Handles a directory that is mounted read-only (as the kernel does after an error) or lacks write permission. Reading cannot
 * conflict with another process, but one that writes here is still excluded if its lock is visible. */
static int serve_read_only(struct disk_location *loc, const char *lock_path, char why[DIR_WHY_MAX])
{
    int err = errno, rc = disk_lock_existing(lock_path, &loc->lock_fd);

    if (rc == DFS_EBUSY)
        return dir_fail(why, rc, "data directory '%s' is in use by another process", loc->dir_as_given);
    loc->read_only = true;
    if (loc->shared->options.look_only || loc->store->load_started) /* a running store rejects such a directory */
        return 0;
    log_warning("data directory '%s' cannot be written, so its volumes are served read-only until the next start: %s",
                loc->dir_as_given, phrase_file_errno(loc->dir, lock_path, err).text);
    return 0;
}

static int take_lock(struct disk_location *loc, char why[DIR_WHY_MAX])
{
    char path[VOLUME_PATH_MAX];
    struct stat st;
    int rc = disk_location_path(loc, LOCATION_LOCK_NAME, path);

    if (rc == 0 && loc->shared->options.look_only)
        return serve_read_only(loc, path, why);
    if (rc == 0 && disk_stat(loc->dir, &st) == 0 && !disk_mode_writable(&st)) { /* root could write, but must not */
        errno = EACCES;
        return serve_read_only(loc, path, why);
    }
    if (rc == 0)
        rc = disk_lock(path, &loc->lock_fd);
    if (dfs_err_is_unwritable(rc))
        return serve_read_only(loc, path, why);
    if (rc == DFS_EBUSY)
        return dir_fail(why, rc, "data directory '%s' is in use by another process", loc->dir_as_given);
    return rc == 0 ? 0 : dir_fail(why, rc, "cannot lock data directory '%s': %s", loc->dir_as_given, strerror(errno));
}

static bool uuid_of_text(const char *text, size_t n, char out[STORE_UUID_MAX])
{
    while (n > 0 && (text[n - 1] == '\n' || text[n - 1] == '\r' || text[n - 1] == ' '))
        n--;
    if (!uuid_is_text(bytes_of(text, n)))
        return false;
    memcpy(out, text, n);
    out[n] = '\0';
    return true;
}

static int read_uuid(const char *path, char out[STORE_UUID_MAX], bool *is_corrected)
{
    char file[VOLUME_PATH_MAX + sizeof LOCATION_UUID_NAME], *text = NULL;
    size_t n = 0;

    (void)snprintf(file, sizeof file, "%s/" LOCATION_UUID_NAME, path);
    int rc = disk_read_file(file, UUID_FILE_MAX, &text, &n);
    *is_corrected = rc == 0 && n >= UUID_BYTES && location_cluster_correct_uuid(path, text);
    if (rc == DFS_ETOOBIG || rc == DFS_EINVAL || (rc == 0 && !uuid_of_text(text, n, out)))
        rc = DFS_ECORRUPT;
    free(text);
    return rc;
}

int store_dir_read_uuid(const char *path, char out[STORE_UUID_MAX])
{
    return read_uuid(path, out, &(bool){false});
}

/* Makes the name of a new directory durable, whoever has created it.  A failure is ignored: the parent may not be readable. */
static void sync_parent(const struct disk_location *loc)
{
    char path[VOLUME_PATH_MAX];

    if (disk_location_path(loc, "..", path) == 0)
        (void)disk_sync_folder(path);
}

/* The master uses the directory's UUID to detect that one directory is served twice. */
static void read_or_make_uuid(struct disk_location *loc)
{
    char path[VOLUME_PATH_MAX];
    bool is_corrected;

    (void)disk_location_path(loc, LOCATION_UUID_NAME, path); /* resolve_dir() has left room for it */
    int rc = read_uuid(loc->dir, loc->uuid, &is_corrected), error = errno;

    if (rc == 0 && is_corrected) {
        bool is_written = !loc->read_only && disk_replace_file(path, loc->uuid, UUID_BYTES) == 0;

        log_warning("'%s' differs in one byte from its verified copy in " LOCATION_CLUSTER_NAME "; %s", path,
                    is_written ? "repaired" : "the copy is used");
    }
    if (rc == 0)
        return;
    uuid_new(loc->uuid);
    if (rc != DFS_ENOTFOUND && rc != DFS_ECORRUPT) {
        log_warning("cannot read '%s', so the directory has a temporary id until the next start: %s", path,
                    phrase_file_errno(loc->dir, path, error).text);
        return;
    }
    if (loc->read_only)
        return;
    if (rc != DFS_ENOTFOUND)
        log_warning("'%s' does not contain an id: generating a new one", path);
    sync_parent(loc);
    if (disk_replace_file(path, loc->uuid, UUID_BYTES) != 0) /* a full disk must not keep its volumes from being read */
        log_warning("cannot write '%s', so the directory keeps its id only until the next start: %s", path,
                    phrase_file_errno(loc->dir, loc->dir, errno).text);
}

static void on_disk_change(void *arg)
{
    shared_changed(arg);
}

/* The options do not apply to the journal directory, which is on another kind of disk.  Tests dictate what would be measured, so
 * that they do not depend on their machine. */
static enum disk_latency given_latency(const struct disk_location *loc, int option)
{
    const char *dictated = getenv("DFS_TEST_ROTATIONAL");

    if (option != DISK_LATENCY_UNKNOWN && !disk_type_is_journal(loc->disk_type))
        return (enum disk_latency)option;
    if (dictated == NULL)
        return DISK_LATENCY_UNKNOWN;
    return strcmp(dictated, "1") == 0 ? DISK_LATENCY_SLOW : DISK_LATENCY_FAST;
}

static int new_monitor(struct disk_location *loc)
{
    struct disk_monitor_options o = {
        .dir = loc->dir,
        .read_only = loc->read_only,
        .measures_latencies = true,
        .given.reads = given_latency(loc, loc->shared->options.disk_reads),
        .given.flushes = given_latency(loc, loc->shared->options.disk_flushes),
        .on_change = on_disk_change,
        .arg = loc->shared,
    };

    return disk_monitor_new(&o, &loc->monitor);
}

static int start_threads(struct disk_location *loc)
{
    const struct store_options *o = &loc->shared->options;
    uint32_t readers = LOCATION_READERS_ALL / (o->dir_count == 0 ? 1 : o->dir_count);
    uint32_t syncers = (uint32_t)min_u64(LOCATION_SYNCERS, LOCATION_SYNCERS_ALL / max_u64(o->dir_count, 1));
    struct writeback_options wb = {
        .name = "flusher",
        .window_bytes = o->dirty_bytes,
        .datasync = o->durability == DURABILITY_PACED,
        .max_age_ms = PACED_WINDOW_MS,
        .monitor = loc->monitor,
    };
    int rc;

    if (readers > LOCATION_READERS)
        readers = LOCATION_READERS;
    if (readers < 2)
        readers = 2; /* one thread is reserved for work that others wait for */
    rc = work_pool_new_elastic("reader", readers, LOCATION_READERS_MAX, &loc->readers);
    if (rc == 0)
        rc = work_pool_new_growing("syncer", syncers, &loc->syncers);
    if (rc == 0)
        rc = work_pool_new("maintenance", 1, &loc->maintenance);
    if (rc == 0)
        rc = writeback_new(&wb, &loc->writeback);
    if (rc == 0)
        rc = writer_inbox_new(&loc->inbox);
    if (rc == 0)
        rc = append_queue_new(loc, &loc->appends);
    if (rc == 0)
        rc = journal_serial_start(loc->serial);
    if (rc != 0)
        log_error("cannot start the threads of data directory '%s': %s", loc->dir_as_given, dfs_err_text(rc));
    return rc;
}

static struct disk_location *location_new(struct store *store, const struct dir_spec *spec)
{
    struct disk_location *loc = calloc(1, sizeof *loc);

    if (loc == NULL || location_queues_init(loc) != 0) {
        free(loc);
        return NULL;
    }
    loc->shards = shard_dir_new(loc);
    if (loc->shards == NULL) {
        location_queues_release(loc);
        free(loc);
        return NULL;
    }
    loc->store = store;
    loc->shared = &store->shared;
    loc->dir_fd = -1;
    loc->lock_fd = -1;
    loc->max_volumes = spec->max_volumes;
    loc->max_volumes_auto = spec->max_volumes == 0;
    loc->min_free = spec->min_free;
    (void)snprintf(loc->disk_type, sizeof loc->disk_type, "%s", spec->disk_type);
    uuid_new_placeholder(loc->placeholder_uuid);
    pthread_mutex_init(&loc->lock, NULL);
    pthread_mutex_init(&loc->arrival_lock, NULL);
    pthread_mutex_init(&loc->vif_lock, NULL);
    pthread_mutex_init(&loc->deferred_lock, NULL);
    pthread_mutex_init(&loc->names_lock, NULL);
    pthread_mutex_init(&loc->ballast.lock, NULL);
    pthread_cond_init(&loc->call_done, NULL);
    return loc;
}

int disk_location_open(struct store *store, const struct dir_spec *spec, struct disk_location **out, char why[DIR_WHY_MAX])
{
    struct disk_location *loc = location_new(store, spec);
    int rc;

    if (loc == NULL)
        return dir_fail(why, DFS_ENOMEM, "cannot open data directory '%s': out of memory", spec->path);
    rc = create_dir(spec->path, why);
    if (rc == 0)
        rc = resolve_dir(loc, spec->path, why);
    if (rc == 0)
        rc = learn_identity(loc, why);
    if (rc == 0)
        rc = take_lock(loc, why);
    if (rc != 0) {
        disk_location_free(loc);
        return rc;
    }
    read_or_make_uuid(loc);
    location_cluster_read(loc);
    loc->is_in_memory = mount_is_in_memory(loc->dir);
    *out = loc;
    return 0;
}

static bool can_be_written(const struct disk_location *loc, const char *lock_path)
{
    struct stat st;
    int fd = -1;

    if (disk_stat(loc->dir, &st) != 0 || !disk_mode_writable(&st) || !path_is_writable(loc->dir))
        return false;
    int rc = disk_open(lock_path, O_RDWR, &fd);

    disk_close(&fd);
    return rc == 0 || rc == DFS_ENOTFOUND;
}

static bool has_room_for_uuid(const struct disk_location *loc)
{
    struct disk_space space;

    return disk_space(loc->dir, &space) == 0 && space.free_bytes > 0;
}

static int preview_files(struct disk_location *loc, char why[DIR_WHY_MAX])
{
    char lock_path[VOLUME_PATH_MAX];

    (void)disk_location_path(loc, LOCATION_LOCK_NAME, lock_path); /* resolve_dir() has left room for it */
    if (disk_lock_existing(lock_path, &loc->lock_fd) == DFS_EBUSY)
        return dir_fail(why, DFS_EBUSY, "data directory '%s' is in use by another process", loc->dir_as_given);
    loc->read_only = !can_be_written(loc, lock_path);
    int rc = store_dir_read_uuid(loc->dir, loc->uuid);

    if (rc != 0) {
        uuid_new(loc->uuid);
        loc->read_only |= (rc != DFS_ENOTFOUND && rc != DFS_ECORRUPT) || !has_room_for_uuid(loc);
    }
    location_cluster_read(loc);
    return 0;
}

int disk_location_preview(struct store *store, const struct dir_spec *spec, struct disk_location **out, char why[DIR_WHY_MAX])
{
    struct disk_location *loc = location_new(store, spec);

    if (loc == NULL)
        return dir_fail(why, DFS_ENOMEM, "cannot open data directory '%s': out of memory", spec->path);
    int rc = resolve_dir(loc, spec->path, why);

    if (rc == 0)
        rc = learn_identity(loc, why);
    if (rc == 0)
        rc = preview_files(loc, why);
    if (rc != 0) {
        disk_location_free(loc);
        return rc;
    }
    *out = loc;
    return 0;
}

/* Directories on one disk share a number.  A new disk gets its directory's index, unless another disk has that number. */
static uint32_t number_of_disk(const struct disk_location *loc)
{
    uint64_t used = 0;

    for (uint32_t i = 0; i < loc->store->location_count; i++) {
        const struct disk_location *other = loc->store->locations[i];

        if (location_shares_disk(loc, other) && !disk_location_is_released(other))
            return other->disk;
        used |= (uint64_t)(other->state != DIR_CLOSED) << other->disk;
    }
    return (used >> loc->index & 1) == 0 ? loc->index : (uint32_t)__builtin_ctzll(~used);
}

int disk_location_start(struct disk_location *loc, uint32_t index)
{
    int rc = new_monitor(loc);

    loc->index = index;
    location_space_identify(loc);
    loc->disk = number_of_disk(loc);
    if (rc == 0)
        rc = start_threads(loc);
    if (rc != 0)
        return rc;
    location_ballast_adopt(loc);
    trash_dir_attach(loc);
    disk_location_check(loc);
    return 0;
}

int disk_location_new_released(struct store *store, const struct dir_spec *spec, uint32_t index, const char *uuid,
                               struct disk_location **out)
{
    struct disk_location *loc = location_new(store, spec);

    if (loc == NULL || new_monitor(loc) != 0) {
        disk_location_free(loc);
        return DFS_ENOMEM;
    }
    loc->index = loc->disk = index;
    loc->state = DIR_CLOSED;
    loc->awaited = true;
    (void)snprintf(loc->uuid, sizeof loc->uuid, "%s", uuid);
    (void)snprintf(loc->dir, sizeof loc->dir, "%s", spec->path);
    (void)snprintf(loc->dir_as_given, sizeof loc->dir_as_given, "%s", spec->path);
    *out = loc;
    return 0;
}

/* ---- closing ---- */

void disk_location_stop(struct disk_location *loc)
{
    if (loc->loader_started)
        (void)pthread_join(loc->loader, NULL);
    if (loc->closer_started)
        (void)pthread_join(loc->closer, NULL);
    loc->loader_started = loc->closer_started = false;
    if (loc->appends != NULL)
        append_queue_stop(loc->appends);
    journal_serial_stop(loc->serial);
}

static void free_pool(struct work_pool **pool)
{
    struct work_pool *p = *pool;

    *pool = NULL; /* its last work items then free what they release themselves */
    work_pool_free(p);
}

void disk_location_free(struct disk_location *loc)
{
    if (loc == NULL)
        return;
    trash_dir_detach(loc);
    location_queues_drain(loc);
    free_pool(&loc->maintenance);
    free_pool(&loc->readers);
    free_pool(&loc->syncers);
    shard_dir_free(loc->shards);
    append_queue_free(loc->appends);
    journal_serial_free(loc->serial);
    writeback_free(loc->writeback);
    writer_inbox_free(loc->inbox);
    location_queues_release(loc);
    disk_close(&loc->lock_fd);
    disk_close(&loc->dir_fd);
    disk_monitor_free(loc->monitor);
    pthread_cond_destroy(&loc->call_done);
    pthread_mutex_destroy(&loc->lock);
    pthread_mutex_destroy(&loc->arrival_lock);
    pthread_mutex_destroy(&loc->vif_lock);
    pthread_mutex_destroy(&loc->deferred_lock);
    pthread_mutex_destroy(&loc->names_lock);
    pthread_mutex_destroy(&loc->ballast.lock);
    free(loc);
}
