/* Runs one loader thread per data directory, which opens its volumes while the server already serves requests. */
#include <inttypes.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/open_files.h"
#include "volume/engine/shards/shard_dir.h"
#include "volume/engine/store_internal.h"

/* ---- one directory ---- */

static int by_id(const void *a, const void *b)
{
    const struct volume *x = *(struct volume *const *)a, *y = *(struct volume *const *)b;

    return x->id < y->id ? -1 : x->id > y->id;
}

/* Returns the directory's volumes that are waiting to be opened, each with a reference. */
static int volumes_to_load(struct disk_location *loc, struct volume ***out, uint32_t *count)
{
    struct volume **list;
    uint32_t all, n = 0;
    int rc = store_volumes(loc->store, &list, &all);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < all; i++) {
        unsigned no_write = atomic_load(&list[i]->no_write);

        if (list[i]->location == loc && (no_write & VOLUME_LOADING) != 0 && (no_write & VOLUME_BROKEN) == 0)
            list[n++] = list[i];
        else
            volume_unref(list[i]);
    }
    qsort(list, n, sizeof *list, by_id);
    *out = list;
    *count = n;
    return 0;
}

static int load_within_limit(struct volume *v)
{
    if (open_files_admit_volume(v->location->store, v->location->dir))
        return volume_load(v);
    atomic_store(&v->lacks_descriptors, true);
    volume_set_no_write(v, VOLUME_BROKEN, "'%s.dat' is not opened: too many open files", v->base);
    return DFS_ENOFILES;
}

static void load_all(struct disk_location *loc)
{
    struct volume **list;
    uint32_t count, broken = 0;
    uint64_t started_ms = clock_mono_ms(), rows = 0;
    int rc = volumes_to_load(loc, &list, &count);

    if (rc != 0) {
        log_error("cannot load data directory '%s': %s", loc->dir_as_given, dfs_err_text(rc));
        return;
    }
    atomic_store(&loc->to_load, count);
    for (uint32_t i = 0; i < count; i++) {
        if (!atomic_load(&loc->shared->stopping) && !disk_location_is_released(loc) && load_within_limit(list[i]) != 0)
            broken++; /* the reason is in the log; the other volumes are still opened */
        rows += atomic_load_explicit(&list[i]->idx_rows_replayed, memory_order_relaxed);
        atomic_fetch_add(&loc->loaded, 1);
    }
    log_info("data directory '%s': %" PRIu32 " volumes in %" PRIu64 " ms, %" PRIu64 " index entries applied, %" PRIu32
             " volumes cannot be opened; %" PRIu32 " of %" PRIu32 " slots free",
             loc->dir_as_given, count, clock_mono_ms() - started_ms, rows, broken, disk_location_free_slots(loc),
             disk_location_max_volumes(loc));
    store_volumes_free(list, count);
}

static void location_loaded(struct store *s)
{
    pthread_mutex_lock(&s->lock);
    CHECK(s->loading_locations > 0);
    s->loading_locations--;
    pthread_cond_broadcast(&s->loaded);
    pthread_mutex_unlock(&s->lock);
    shared_changed(&s->shared);
}

static void *loader_main(void *arg)
{
    struct disk_location *loc = arg;

    (void)pthread_setname_np(pthread_self(), "loader");
    shard_dir_scan(loc->shards);
    load_all(loc);
    location_loaded(loc->store);
    return NULL;
}

static int start_loader(struct disk_location *loc)
{
    if (disk_location_is_released(loc)) {
        location_loaded(loc->store);
        return 0;
    }
    if (pthread_create(&loc->loader, NULL, loader_main, loc) != 0)
        return DFS_ENOTHREAD;
    loc->loader_started = true;
    return 0;
}

int store_load_directory(struct disk_location *loc)
{
    struct store *s = loc->store;

    pthread_mutex_lock(&s->lock);
    s->loading_locations++;
    pthread_mutex_unlock(&s->lock);
    int rc = start_loader(loc);
    if (rc != 0)
        location_loaded(s);
    return rc;
}

/* ---- all directories ---- */

int store_load_start(struct store *s)
{
    CHECK(!s->load_started);
    s->load_started = true;
    pthread_mutex_lock(&s->lock); /* background threads already call store_loading() */
    s->loading_locations = s->location_count;
    pthread_mutex_unlock(&s->lock);
    for (uint32_t i = 0; i < s->location_count; i++) {
        int rc = start_loader(s->locations[i]);

        if (rc != 0) {
            /* Running loaders continue. This and later directories stay unloaded, which every request reports. */
            pthread_mutex_lock(&s->lock);
            s->loading_locations -= s->location_count - i;
            pthread_cond_broadcast(&s->loaded);
            pthread_mutex_unlock(&s->lock);
            return rc;
        }
    }
    return 0;
}

bool store_loading(const struct store *s)
{
    struct store *w = (struct store *)(uintptr_t)s; /* only its lock is touched */
    bool loading;

    pthread_mutex_lock(&w->lock);
    loading = w->loading_locations > 0;
    pthread_mutex_unlock(&w->lock);
    return loading;
}

bool store_is_opening(struct store *s)
{
    pthread_mutex_lock(&s->lock);
    bool opening = s->loading_locations > 0 || s->rebuilds > 0;
    pthread_mutex_unlock(&s->lock);
    return opening;
}

void store_load_wait(struct store *s)
{
    pthread_mutex_lock(&s->lock);
    while (s->loading_locations > 0 || s->rebuilds > 0)
        pthread_cond_wait(&s->loaded, &s->lock);
    pthread_mutex_unlock(&s->lock);
}
