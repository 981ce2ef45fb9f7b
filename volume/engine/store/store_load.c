/* Runs one loader thread per data directory, which opens its volumes while the server already serves requests. */
#include <inttypes.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/open_files.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/shard_dir.h"

/* ---- one directory ---- */

struct waiting_volume {
    struct volume *volume; /* with a reference; NULL once the loader has dealt with it */
    uint64_t rank;
};

struct loader {
    struct disk_location *loc;
    struct waiting_volume *waiting; /* by rank */
    uint32_t count, broken;
    uint64_t rows;
};

/* A gateway serves nothing before it has read the logs of its journals.  It then writes to the newest volumes. */
static uint64_t rank_of(const struct volume *v)
{
    enum collection_role role = volume_role(v);
    uint64_t newest_first = UINT32_MAX - v->id;

    if (role == COLLECTION_JOURNAL_LOG)
        return newest_first;
    if (role != COLLECTION_USER)
        return UINT64_C(1) << 32 | newest_first;
    return UINT64_C(2) << 32 | v->id;
}

static int by_rank(const void *a, const void *b)
{
    const struct waiting_volume *x = a, *y = b;

    return x->rank < y->rank ? -1 : x->rank > y->rank;
}

/* Lists the directory's volumes that are waiting to be opened. */
static int find_waiting(struct loader *l)
{
    struct disk_location *loc = l->loc;
    struct volume **list;
    uint32_t all;
    int rc = store_volumes(loc->store, &list, &all);

    if (rc != 0)
        return rc;
    l->waiting = calloc(all + 1ull, sizeof *l->waiting);
    if (l->waiting == NULL) {
        store_volumes_free(list, all);
        return DFS_ENOMEM;
    }
    for (uint32_t i = 0; i < all; i++) {
        unsigned no_write = atomic_load(&list[i]->no_write);

        if (list[i]->location == loc && (no_write & VOLUME_LOADING) != 0 && (no_write & VOLUME_BROKEN) == 0)
            l->waiting[l->count++] = (struct waiting_volume){list[i], rank_of(list[i])};
        else
            volume_unref(list[i]);
    }
    store_volumes_free(list, 0);
    qsort(l->waiting, l->count, sizeof *l->waiting, by_rank);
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

static void load_once(struct loader *l, struct waiting_volume *w)
{
    struct disk_location *loc = l->loc;
    struct volume *v = w->volume;

    if (v == NULL)
        return;
    if (!atomic_load(&loc->shared->stopping) && !disk_location_is_released(loc) && load_within_limit(v) != 0)
        l->broken++; /* the reason is in the log; the other volumes are still opened */
    l->rows += atomic_load_explicit(&v->idx_rows_replayed, memory_order_relaxed);
    atomic_fetch_add(&loc->loaded, 1);
    volume_unref(v);
    w->volume = NULL;
}

static void load_requested(struct loader *l)
{
    if (!atomic_exchange(&l->loc->has_load_requests, false))
        return;
    for (struct waiting_volume *w = l->waiting; w < l->waiting + l->count; w++)
        if (w->volume != NULL && atomic_load(&w->volume->is_requested))
            load_once(l, w);
}

static void load_all(struct disk_location *loc)
{
    struct loader l = {.loc = loc};
    uint64_t started_ms = clock_mono_ms();
    int rc = find_waiting(&l);

    if (rc != 0) {
        log_error("cannot load data directory '%s': %s", loc->dir_as_given, dfs_err_text(rc));
        return;
    }
    atomic_store(&loc->to_load, l.count);
    for (uint32_t i = 0; i < l.count; i++) {
        load_requested(&l);
        load_once(&l, &l.waiting[i]);
    }
    log_info("data directory '%s': %" PRIu32 " volumes in %" PRIu64 " ms, %" PRIu64 " index entries applied, %" PRIu32
             " volumes cannot be opened; %" PRIu32 " of %" PRIu32 " slots free",
             loc->dir_as_given, l.count, clock_mono_ms() - started_ms, l.rows, l.broken, disk_location_free_slots(loc),
             disk_location_max_volumes(loc));
    free(l.waiting);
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

void store_request_load(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);

    if (v == NULL)
        return;
    if ((atomic_load(&v->no_write) & VOLUME_LOADING) != 0)
        volume_request_load(v);
    volume_unref(v);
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
