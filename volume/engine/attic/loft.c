/* See loft.h. */
#include "volume/engine/attic/loft.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/epoch.h"
#include "volume/engine/location/location_names.h"

#define NAME "dfs.attic"
#define TIME_DIGITS 20
#define STOP 1
/* Kept free above -minFreeSpace for what is written between two looks: this part of the disk, or so many bytes if that is less. */
#define HEADROOM_PARTS 20u
#define HEADROOM_BYTES (1ull << 30)

/* All folders of the process, because several may share a disk.  Read-locked while files go, so that a slow disk holds up no
 * other.  Only the lock of the brakes is taken under it. */
static pthread_rwlock_t attached_lock = PTHREAD_RWLOCK_INITIALIZER;
static struct disk_location *attached;

/* ---- names ---- */

static const char *folder_of(const struct disk_location *loc, char out[LOFT_PATH_MAX])
{
    (void)snprintf(out, LOFT_PATH_MAX, "%s/" NAME, loc->dir);
    return out;
}

const char *loft_path(const struct volume *v, uint64_t time_ns, const char *suffix, char out[LOFT_PATH_MAX])
{
    const char *dir = v->location->dir;

    (void)snprintf(out, LOFT_PATH_MAX, "%s/" NAME "/%0*" PRIu64 "-%.255s%s", dir, TIME_DIGITS, time_ns, v->base + strlen(dir) + 1,
                   suffix);
    return out;
}

uint64_t loft_horizon_ns(const struct disk_location *loc)
{
    uint64_t span_ns = loc->shared->options.attic_ns, now_ns = brakes_time_ns(&loc->attic_brakes, span_ns);

    return span_ns == 0 ? UINT64_MAX : now_ns - min_u64(now_ns, span_ns);
}

int loft_make(struct disk_location *loc)
{
    char folder[LOFT_PATH_MAX];
    int rc = disk_location_verify(loc);

    if (rc == 0)
        rc = disk_mkdir(folder_of(loc, folder));
    if (rc == 0)
        atomic_store(&loc->has_attic, true);
    return rc == DFS_EEXIST ? DFS_EREADONLY : rc;
}

int loft_sync(const struct disk_location *loc)
{
    char folder[LOFT_PATH_MAX];
    int rc = disk_sync_folder(folder_of(loc, folder));

    return rc == 0 ? disk_sync_folder(loc->dir) : rc;
}

struct walk {
    struct disk_location *loc;
    uint32_t volume_id;
    loft_file_fn *fn;
    void *arg;
};

static int visit(const char *name, void *arg)
{
    const struct walk *w = arg;
    char path[LOFT_PATH_MAX];
    struct loft_file f = {.loc = w->loc, .suffix = strrchr(name, '.'), .path = path};

    if (strspn(name, "0123456789") != TIME_DIGITS || name[TIME_DIGITS] != '-' || f.suffix == NULL)
        return 0;
    f.time_ns = strtoull(name, NULL, 10);
    f.base = bytes_of(name + TIME_DIGITS + 1, (size_t)(f.suffix - name) - TIME_DIGITS - 1);
    if (volume_base_parse(f.base, &f.collection, &f.volume_id) != 0 || (w->volume_id != 0 && f.volume_id != w->volume_id))
        return 0;
    (void)snprintf(path, sizeof path, "%s/" NAME "/%s", w->loc->dir, name);
    return w->fn(w->arg, &f);
}

int loft_each(struct disk_location *loc, uint32_t volume_id, loft_file_fn *fn, void *arg)
{
    char folder[LOFT_PATH_MAX];
    struct stat st;
    int rc = atomic_load(&loc->has_attic) ? disk_stat(folder_of(loc, folder), &st) : DFS_ENOTFOUND;

    if (rc == DFS_ENOTFOUND || (rc == 0 && !S_ISDIR(st.st_mode)))
        return 0;
    return disk_list(folder, visit, &(struct walk){loc, volume_id, fn, arg});
}

/* ---- room ---- */

struct oldest {
    struct disk_location *loc;
    uint64_t time_ns;
    char path[LOFT_PATH_MAX];
};

/* Notes of refused writes stay: they are tiny, and the writes may still be in a .dat. */
static int note_oldest(void *arg, const struct loft_file *f)
{
    struct oldest *o = arg;

    if (strcmp(f->suffix, LOFT_REFUSED) == 0)
        return 0;
    if (o->loc == NULL || f->time_ns < o->time_ns) {
        o->loc = f->loc;
        o->time_ns = f->time_ns;
        (void)snprintf(o->path, sizeof o->path, "%s", f->path);
    }
    return STOP;
}

static uint64_t free_bytes_of(const struct disk_location *loc)
{
    struct disk_space space;

    return disk_space(loc->dir, &space) == 0 ? space.free_bytes : 0;
}

/* `first` has the brakes of all folders on its disk. */
static bool remove_oldest_locked(struct disk_location *first)
{
    struct oldest o = {.loc = NULL};
    struct stat st;

    for (struct disk_location *loc = first; loc != NULL; loc = loc->next_attic)
        if (loc->dev == first->dev && !loc->read_only)
            (void)loft_each(loc, 0, note_oldest, &o);
    if (o.loc == NULL || disk_stat(o.path, &st) != 0)
        return false;
    uint64_t before = free_bytes_of(o.loc);
    if (!brakes_allow_removal(&first->attic_brakes, before) || disk_unlink(o.path) != 0)
        return false;
    uint64_t after = free_bytes_of(o.loc);
    (void)loft_sync(o.loc); /* some file systems free the blocks only then */
    after = max_u64(after, free_bytes_of(o.loc));
    brakes_note_removal(&first->attic_brakes, (uint64_t)st.st_blocks * S_BLKSIZE, before, after);
    atomic_fetch_add(&o.loc->attic_losses, 1);
    log_warning("'%s' is removed before -undoDays are over: its disk needs the room", o.path);
    if (!brakes_allow_removal(&first->attic_brakes, after))
        log_warning("removing files from '%s/" NAME "' frees no room, as under a snapshot: the others stay for now", o.loc->dir);
    return true;
}

static bool remove_oldest(dev_t dev)
{
    bool removed = false;

    pthread_rwlock_rdlock(&attached_lock);
    struct disk_location *first = attached;
    while (first != NULL && first->dev != dev)
        first = first->next_attic;
    if (first != NULL) {
        pthread_mutex_lock(&first->attic_brakes.lock);
        removed = remove_oldest_locked(first);
        pthread_mutex_unlock(&first->attic_brakes.lock);
    }
    pthread_rwlock_unlock(&attached_lock);
    return removed;
}

/* A folder that was low is well again a quarter above its mark. */
static uint64_t kept_free(const struct disk_location *loc, const struct disk_space *space)
{
    const struct min_free *keep = &loc->shared->options.min_free[loc->index];
    uint64_t mark = keep->bytes + (uint64_t)((double)space->total_bytes * keep->percent / 100);

    return mark + mark / 4 + min_u64(space->total_bytes / HEADROOM_PARTS, HEADROOM_BYTES);
}

uint64_t loft_room(struct disk_location *loc)
{
    struct disk_space space;

    if (disk_space(loc->dir, &space) != 0)
        return UINT64_MAX; /* the write will tell */
    uint64_t all = space.free_bytes + atomic_load(&loc->attic_bytes);
    return all - min_u64(all, kept_free(loc, &space));
}

static int count_or_remove(void *bytes, const struct loft_file *f)
{
    bool over = f->time_ns < loft_horizon_ns(f->loc) && !f->loc->read_only;
    struct stat st;

    if (!(over && disk_unlink(f->path) == 0) && disk_stat(f->path, &st) == 0)
        *(uint64_t *)bytes += (uint64_t)st.st_size;
    return 0;
}

static void take_stock(struct disk_location *loc)
{
    uint64_t bytes = 0;

    if (loft_each(loc, 0, count_or_remove, &bytes) == 0)
        atomic_store(&loc->attic_bytes, bytes);
}

void loft_tidy(struct disk_location *loc, uint64_t bytes)
{
    struct disk_space space;
    uint64_t span_ns = loc->shared->options.attic_ns;
    bool removed = false;

    if (span_ns != 0 && brakes_follow_clock(&loc->attic_brakes, span_ns))
        log_warning("the clock has jumped ahead, or the server was down for long: '%s' keeps what it has for undo", loc->dir);
    (void)epoch_reclaim(loc->shared->epoch); /* the old .dat of a vacuum may still take room that nobody needs */
    take_stock(loc);
    while (span_ns != 0 && disk_space(loc->dir, &space) == 0 && space.free_bytes < bytes + kept_free(loc, &space) &&
           remove_oldest(loc->dev))
        removed = true;
    if (removed)
        take_stock(loc);
}

/* ---- life ---- */

static int remove_unfinished(void *arg, const struct loft_file *f)
{
    (void)arg;
    return strcmp(f->suffix, LOFT_UNFINISHED) == 0 && !f->loc->read_only ? disk_unlink(f->path) : 0;
}

struct ages {
    uint64_t oldest_ns, newest_ns;
};

static int note_age(void *arg, const struct loft_file *f)
{
    struct ages *a = arg;

    if (strcmp(f->suffix, LOFT_REFUSED) != 0)
        *a = (struct ages){min_u64(a->oldest_ns, f->time_ns), f->time_ns};
    return 0;
}

/* A file that should have gone long ago shows a jump since the server last ran.  Then only the newest one tells the time. */
static uint64_t time_at_start(struct disk_location *loc)
{
    uint64_t now_ns = clock_wall_ns(), span_ns = loc->shared->options.attic_ns;
    struct ages a = {now_ns, now_ns};

    (void)loft_each(loc, 0, note_age, &a);
    return now_ns - a.oldest_ns > span_ns + brakes_jump_ns(span_ns) ? a.newest_ns : now_ns;
}

void loft_attach(struct disk_location *loc)
{
    char folder[LOFT_PATH_MAX];
    struct stat st;

    if (!loc->shared->options.tends_attic)
        return;
    atomic_store(&loc->has_attic, disk_stat(folder_of(loc, folder), &st) != DFS_ENOTFOUND);
    (void)loft_each(loc, 0, remove_unfinished, NULL);
    brakes_set_time(&loc->attic_brakes, time_at_start(loc));
    pthread_mutex_init(&loc->attic_brakes.lock, NULL);
    pthread_rwlock_wrlock(&attached_lock);
    loc->next_attic = attached;
    attached = loc;
    pthread_rwlock_unlock(&attached_lock);
    disk_on_full(remove_oldest);
}

void loft_detach(struct disk_location *loc)
{
    struct disk_location **link = &attached;

    pthread_rwlock_wrlock(&attached_lock);
    while (*link != NULL && *link != loc)
        link = &(*link)->next_attic;
    if (*link != NULL) {
        *link = loc->next_attic;
        pthread_mutex_destroy(&loc->attic_brakes.lock);
    }
    pthread_rwlock_unlock(&attached_lock);
}
