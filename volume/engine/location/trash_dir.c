/* Names, lists, expires and evicts the files of the trash directory. */
#include "volume/engine/location/trash_dir.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/base/epoch.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/location/location_space.h"

#define STOP 1
#define CONTENT_SPAN_NS (86400 * NS_PER_S)
/* Headroom above -minFreeSpace for what is written between two checks: this part of the capacity, up to HEADROOM_BYTES. */
#define HEADROOM_PARTS 20u
#define HEADROOM_BYTES (1ull << 30)

/* All data directories of the process, because several may share a disk. Eviction takes only the read lock, so that a slow disk
 * does not delay the others. Only a trash guard's lock and a names_lock are taken under it. */
static pthread_rwlock_t attached_lock = PTHREAD_RWLOCK_INITIALIZER;
static struct disk_location *attached;

/* ---- names ---- */

static const char *trash_dir_of(const struct disk_location *loc, char out[TRASH_PATH_MAX])
{
    (void)snprintf(out, TRASH_PATH_MAX, "%s/" TRASH_DIR_NAME, loc->dir);
    return out;
}

const char *trash_dir_path_of(const struct disk_location *loc, const char *base, uint64_t time_ns, const char *suffix,
                              char out[TRASH_PATH_MAX])
{
    (void)snprintf(out, TRASH_PATH_MAX, "%s/" TRASH_DIR_NAME "/%0*" PRIu64 "-%.255s%s", loc->dir, TRASH_TIME_DIGITS, time_ns, base,
                   suffix);
    return out;
}

const char *trash_dir_path(const struct volume *v, uint64_t time_ns, const char *suffix, char out[TRASH_PATH_MAX])
{
    return trash_dir_path_of(v->location, v->base + strlen(v->location->dir) + 1, time_ns, suffix, out);
}

bool trash_file_parse(struct disk_location *loc, const char *name, struct trash_file *out)
{
    *out = (struct trash_file){.loc = loc, .suffix = strrchr(name, '.')};
    if (strspn(name, "0123456789") != TRASH_TIME_DIGITS || name[TRASH_TIME_DIGITS] != '-' || out->suffix == NULL)
        return false;
    out->time_ns = strtoull(name, NULL, 10);
    out->base = bytes_of(name + TRASH_TIME_DIGITS + 1, (size_t)(out->suffix - name) - TRASH_TIME_DIGITS - 1);
    return volume_base_parse(out->base, &out->collection, &out->volume_id) == 0;
}

static uint64_t retention_ns(const struct disk_location *loc, bool is_content)
{
    return min_u64(loc->shared->options.trash_ns, is_content ? CONTENT_SPAN_NS : UINT64_MAX);
}

static uint64_t horizon_ns(const struct disk_location *loc, bool is_content)
{
    uint64_t span_ns = loc->shared->options.trash_ns, mono_ns = clock_mono_ns();
    uint64_t now_ns = cluster_clock_expiry_for_ns(span_ns);

    if (mono_ns < loc->trash_guard.doubted_until_ns)
        now_ns = min_u64(now_ns, mono_ns + loc->trash_guard.offset_ns);
    return span_ns == 0 ? UINT64_MAX : now_ns - min_u64(now_ns, retention_ns(loc, is_content));
}

uint64_t trash_dir_horizon_ns(const struct volume *v)
{
    return horizon_ns(v->location, collection_holds_content(volume_role(v)));
}

int trash_dir_create(struct disk_location *loc)
{
    char dir[TRASH_PATH_MAX];
    int rc = disk_location_verify(loc);

    if (rc == 0)
        rc = disk_mkdir(trash_dir_of(loc, dir));
    if (rc == 0)
        atomic_store(&loc->has_trash, true);
    return rc == DFS_EEXIST ? DFS_EREADONLY : rc;
}

int trash_dir_sync(const struct disk_location *loc)
{
    char dir[TRASH_PATH_MAX];
    int rc = disk_sync_folder(trash_dir_of(loc, dir));

    return rc == 0 ? disk_sync_folder(loc->dir) : rc;
}

struct walk {
    struct disk_location *loc;
    uint32_t volume_id;
    trash_file_fn *fn;
    void *arg;
};

static int visit(const char *name, void *arg)
{
    const struct walk *w = arg;
    char path[TRASH_PATH_MAX];
    struct trash_file f;

    if (!trash_file_parse(w->loc, name, &f) || (w->volume_id != 0 && f.volume_id != w->volume_id))
        return 0;
    f.path = path;
    (void)snprintf(path, sizeof path, "%s/" TRASH_DIR_NAME "/%s", w->loc->dir, name);
    return w->fn(w->arg, &f);
}

int trash_dir_each(struct disk_location *loc, uint32_t volume_id, trash_file_fn *fn, void *arg)
{
    char dir[TRASH_PATH_MAX];
    struct stat st;
    bool has_trash = atomic_load(&loc->has_trash) && !disk_location_is_released(loc);
    int rc = has_trash ? disk_stat(trash_dir_of(loc, dir), &st) : DFS_ENOTFOUND;

    if (rc == DFS_ENOTFOUND || (rc == 0 && !S_ISDIR(st.st_mode)))
        return 0;
    return disk_list(dir, visit, &(struct walk){loc, volume_id, fn, arg});
}

/* ---- space ---- */

struct oldest {
    struct disk_location *loc;
    uint64_t time_ns;
    bool is_content; /* it has left the trash of S3 or a file system, so it is not worth the risk of a mistaken guard */
    char path[TRASH_PATH_MAX];
};

/* A dropped volume with an unfinished in-place vacuum cannot be restored without these files, so its .dat is evicted first. */
static bool is_needed_by_dat(const struct trash_file *f)
{
    char dat[TRASH_PATH_MAX];
    struct stat st;

    if (strcmp(f->suffix, DEFERRED_SOURCE_SUFFIX) != 0 && strcmp(f->suffix, DEFERRED_MAP_SUFFIX) != 0)
        return false;
    (void)snprintf(dat, sizeof dat, "%.*s.dat", (int)(strlen(f->path) - strlen(f->suffix)), f->path);
    return disk_stat(dat, &st) == 0;
}

/* A dropped volume with that name was a user's, because a content collection cannot be dropped. */
static bool is_content_segment(const struct trash_file *f)
{
    char name[COLLECTION_NAME_MAX + 1];

    if (collection_name_text(f->collection, name) != 0)
        return false;
    pthread_mutex_lock(&f->loc->names_lock);
    bool is_content = collection_has_base(name, f->loc->s3_collection) || collection_has_base(name, f->loc->fs_collection);
    pthread_mutex_unlock(&f->loc->names_lock);
    return is_content && strcmp(f->suffix, TRASH_SEGMENT_SUFFIX) == 0;
}

uint64_t trash_file_expiry_s(const struct trash_file *f)
{
    return f->time_ns / NS_PER_S + retention_ns(f->loc, is_content_segment(f)) / NS_PER_S;
}

/* Rollback files are never evicted: they are tiny, and the writes that they name may still be in a .dat. */
static int note_oldest(void *arg, const struct trash_file *f)
{
    struct oldest *o = arg;

    if (strcmp(f->suffix, TRASH_ROLLBACK_SUFFIX) == 0 || is_needed_by_dat(f))
        return 0;
    if (o->loc == NULL || f->time_ns < o->time_ns) {
        o->loc = f->loc;
        o->time_ns = f->time_ns;
        o->is_content = is_content_segment(f);
        (void)snprintf(o->path, sizeof o->path, "%s", f->path);
    }
    return STOP;
}

static uint64_t free_bytes_of(const struct disk_location *loc)
{
    struct disk_space space;

    return disk_space(loc->dir, &space) == 0 ? space.free_bytes : 0;
}

/* A retired shard stays open for the downloads in progress, and an unfinished segment for its writer.  Their blocks are freed only
 * if they are also truncated. */
static int remove_and_free(const char *path)
{
    const char *suffix = strrchr(path, '.');
    struct stat st;
    int fd = -1;

    if (strncmp(suffix, TRASH_SHARD_SUFFIX, strlen(TRASH_SHARD_SUFFIX)) == 0 || strcmp(suffix, TRASH_TEMP_SUFFIX) == 0)
        (void)disk_open(path, O_WRONLY | O_NONBLOCK, &fd);
    int rc = disk_unlink(path);
    if (rc == 0 && fd >= 0 && disk_fstat(fd, &st) == 0 && st.st_nlink == 0)
        (void)disk_truncate(fd, 0);
    disk_close(&fd);
    return rc;
}

/* The guard of `first` serves all directories that share its free space. */
static bool remove_oldest_locked(struct disk_location *first)
{
    struct oldest o = {.loc = NULL};
    struct stat st;

    for (struct disk_location *loc = first; loc != NULL; loc = loc->next_trash)
        if (location_shares_space(loc, first) && !loc->read_only)
            (void)trash_dir_each(loc, 0, note_oldest, &o);
    if (o.loc == NULL || disk_stat(o.path, &st) != 0)
        return false;
    uint64_t before = free_bytes_of(o.loc);
    if (!trash_guard_allow_removal(&first->trash_guard, before) && !o.is_content)
        return false;
    if (remove_and_free(o.path) != 0)
        return false;
    uint64_t after = free_bytes_of(o.loc);
    (void)trash_dir_sync(o.loc); /* some file systems free the blocks only then */
    after = max_u64(after, free_bytes_of(o.loc));
    if (!o.is_content)
        trash_guard_note_removal(&first->trash_guard, (uint64_t)st.st_blocks * S_BLKSIZE, before, after);
    atomic_fetch_add(&o.loc->trash_losses, 1);
    log_warning("'%s' is removed from the trash before -undoDays has passed: its disk is low on space", o.path);
    if (!trash_guard_allow_removal(&first->trash_guard, after))
        log_warning("removing files from '%s/" TRASH_DIR_NAME "' frees no space (a snapshot?): the rest are kept for now",
                    o.loc->dir);
    return true;
}

/* Returns whether space was freed.  If another thread has freed some while this one waited for the guard, nothing is removed.
 * The caller holds attached_lock. */
static bool remove_oldest_near(const struct disk_location *loc)
{
    struct disk_location *first = attached;

    while (first != NULL && !location_shares_space(first, loc))
        first = first->next_trash;
    if (first == NULL)
        return false;
    uint64_t free_bytes = free_bytes_of(first);

    pthread_mutex_lock(&first->trash_guard.lock);
    bool removed = free_bytes_of(first) > free_bytes || remove_oldest_locked(first);
    pthread_mutex_unlock(&first->trash_guard.lock);
    return removed;
}

static bool remove_oldest(const struct disk_location *loc)
{
    pthread_rwlock_rdlock(&attached_lock);
    bool removed = remove_oldest_near(loc);
    pthread_rwlock_unlock(&attached_lock);
    return removed;
}

/* If quotas divide the device, the write that has failed is taken to be in the part with the least space. */
static bool remove_oldest_on_device(dev_t dev)
{
    const struct disk_location *fullest = NULL;

    pthread_rwlock_rdlock(&attached_lock);
    for (const struct disk_location *loc = attached; loc != NULL; loc = loc->next_trash) {
        if (loc->dev != dev || (fullest != NULL && location_shares_space(loc, fullest)))
            continue;
        if (fullest == NULL || free_bytes_of(loc) < free_bytes_of(fullest))
            fullest = loc;
    }
    bool removed = fullest != NULL && remove_oldest_near(fullest);
    pthread_rwlock_unlock(&attached_lock);
    return removed;
}

static uint64_t kept_free(const struct disk_location *loc, const struct disk_space *space)
{
    return min_free_resume_bytes(disk_location_min_free(loc), space->total_bytes) +
           min_u64(location_capacity_bytes(loc, space) / HEADROOM_PARTS, HEADROOM_BYTES);
}

static uint64_t room_with(struct disk_location *loc, uint64_t freed_bytes)
{
    struct disk_space space;

    if (disk_space(loc->dir, &space) != 0)
        return UINT64_MAX; /* the write will report the error */
    uint64_t all = space.free_bytes + freed_bytes;
    return all - min_u64(all, kept_free(loc, &space));
}

uint64_t trash_dir_capacity(struct disk_location *loc)
{
    return room_with(loc, atomic_load(&loc->trash_bytes));
}

uint64_t trash_dir_prepare(struct disk_location *loc, uint64_t bytes)
{
    struct disk_space space;

    if (disk_space(loc->dir, &space) == 0)
        location_release_preallocated(loc, bytes + kept_free(loc, &space));
    return trash_dir_capacity(loc);
}

uint64_t trash_dir_spare_bytes(struct disk_location *loc)
{
    return room_with(loc, 0);
}

static int count_or_remove(void *bytes, const struct trash_file *f)
{
    bool over = f->time_ns < horizon_ns(f->loc, is_content_segment(f)) && !f->loc->read_only;
    struct stat st;

    if (!(over && disk_unlink(f->path) == 0) && disk_stat(f->path, &st) == 0)
        *(uint64_t *)bytes += (uint64_t)st.st_size;
    return 0;
}

static void expire_and_count(struct disk_location *loc)
{
    uint64_t bytes = 0;

    if (trash_dir_each(loc, 0, count_or_remove, &bytes) == 0)
        atomic_store(&loc->trash_bytes, bytes);
}

bool trash_dir_make_room(struct disk_location *loc, uint64_t free_bytes)
{
    struct disk_space space;
    bool removed = false;

    while (loc->shared->options.trash_ns != 0 && disk_space(loc->dir, &space) == 0 && space.free_bytes < free_bytes &&
           remove_oldest(loc))
        removed = true;
    if (removed)
        expire_and_count(loc);
    return removed;
}

void trash_dir_evict(struct disk_location *loc, uint64_t bytes)
{
    struct disk_space space;
    uint64_t span_ns = loc->shared->options.trash_ns;

    (void)epoch_reclaim(loc->shared->epoch); /* this may free the old .dat of a vacuum */
    expire_and_count(loc);
    if (span_ns != 0 && disk_space(loc->dir, &space) == 0)
        (void)trash_dir_make_room(loc, bytes + kept_free(loc, &space));
}

/* ---- attach and detach ---- */

static int remove_unfinished(void *, const struct trash_file *f)
{
    return strcmp(f->suffix, TRASH_TEMP_SUFFIX) == 0 && !f->loc->read_only ? disk_unlink(f->path) : 0;
}

struct ages {
    uint64_t oldest_ns, newest_ns;
};

static int note_age(void *arg, const struct trash_file *f)
{
    struct ages *a = arg;

    if (strcmp(f->suffix, TRASH_ROLLBACK_SUFFIX) != 0)
        *a = (struct ages){min_u64(a->oldest_ns, f->time_ns), f->time_ns};
    return 0;
}

/* A file that should have expired long ago shows a downtime, or a clock that is ahead. Other clocks may share that error, and to
 * keep the trash costs only spare space. So for one more span, ages are measured from the newest file. */
static void doubt_clock_if_overdue(struct disk_location *loc)
{
    uint64_t now_ns = clock_wall_ns(), span_ns = loc->shared->options.trash_ns, margin_ns = span_ns / CLOCK_SPAN_PARTS;
    struct ages a = {now_ns, now_ns};

    (void)trash_dir_each(loc, 0, note_age, &a);
    if (span_ns == 0 || now_ns - a.oldest_ns <= span_ns + margin_ns || a.newest_ns >= now_ns - margin_ns)
        return;
    uint64_t mono_ns = clock_mono_ns();

    loc->trash_guard.offset_ns = a.newest_ns - mono_ns;
    loc->trash_guard.doubted_until_ns = mono_ns + span_ns;
    log_warning("the clock has jumped ahead or the server was long offline: trash expiry in '%s' is postponed", loc->dir);
}

void trash_dir_attach(struct disk_location *loc)
{
    char dir[TRASH_PATH_MAX];
    struct stat st;

    if (!loc->shared->options.manages_trash)
        return;
    atomic_store(&loc->has_trash, disk_stat(trash_dir_of(loc, dir), &st) != DFS_ENOTFOUND);
    (void)trash_dir_each(loc, 0, remove_unfinished, NULL);
    doubt_clock_if_overdue(loc);
    pthread_mutex_init(&loc->trash_guard.lock, NULL);
    pthread_rwlock_wrlock(&attached_lock);
    loc->next_trash = attached;
    attached = loc;
    pthread_rwlock_unlock(&attached_lock);
    disk_on_full(remove_oldest_on_device);
}

void trash_dir_detach(struct disk_location *loc)
{
    struct disk_location **link = &attached;

    pthread_rwlock_wrlock(&attached_lock);
    while (*link != NULL && *link != loc)
        link = &(*link)->next_trash;
    if (*link != NULL) {
        *link = loc->next_trash;
        pthread_mutex_destroy(&loc->trash_guard.lock);
    }
    pthread_rwlock_unlock(&attached_lock);
}
