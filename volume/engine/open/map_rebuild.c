/* A needle map in files is a cache of the .idx.  One that turns out damaged while it is used is thrown away: the volume answers
 * "loading", and is closed and opened once more with a map that is built anew.  So is a volume whose repair lacked space. */
#include <inttypes.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"

/* So often a volume's leveldb is built anew; then its map is kept in memory until the next start: a disk that spoils it again and
 * again should not take the volume away again and again. */
#define LEVELDB_REBUILDS_MAX 3u

/* A stop waits for every rebuild that has begun.  False: the store is stopping. */
static bool rebuild_begin(struct store *s)
{
    bool may;

    pthread_mutex_lock(&s->lock);
    may = !atomic_load(&s->shared.stopping);
    s->rebuilds += may;
    pthread_mutex_unlock(&s->lock);
    return may;
}

static void rebuild_end(struct store *s)
{
    pthread_mutex_lock(&s->lock);
    CHECK(s->rebuilds > 0);
    s->rebuilds--;
    pthread_cond_broadcast(&s->loaded);
    pthread_mutex_unlock(&s->lock);
}

/* ---- the rebuild; maintenance thread ---- */

struct closing {
    struct volume_gen *gen; /* with a reference */
};

static int close_for_rebuild(struct volume *v, void *arg)
{
    struct closing *c = arg;
    bool other = v->ldb_other;

    c->gen = volume_gen_ref(v);
    /* What it cannot write (rows, a checkpoint) the loader finds in the .dat. */
    (void)volume_close(v);
    /* A vacuum that has still to give up owns the other folder: the new map goes where the old one was. */
    v->ldb_other = other;
    return 0;
}

static int rebuild(struct volume *v, char why[256])
{
    struct closing c = {NULL};
    unsigned times = atomic_load_explicit(&v->map_rebuilds, memory_order_relaxed);

    if (atomic_load(&v->shared->stopping))
        return DFS_ECANCELLED;
    if (disk_location_verify(v->location) != 0) {
        (void)snprintf(why, 256, "its data directory is missing");
        return DFS_EUNAVAILABLE; /* an open volume is not closed while it could not be opened again */
    }
    (void)volume_on_writer(v, close_for_rebuild, &c);
    if (c.gen != NULL) {
        /* Slow readers may keep the generation for long; they have no need of its map any more. */
        needle_map_abandon(c.gen->map);
        volume_gen_unref(c.gen);
    }
    bool is_truncated = atomic_load(&v->dat_bytes) < atomic_load(&v->ckp_dat_bytes);
    bool lacked_room = atomic_load(&v->reopen_free_bytes) != 0 && !is_truncated;
    /* The volume rejects the vacuum that the reserve is kept for, until it is repaired. */
    bool has_ballast = lacked_room && location_ballast_lend(v->location, LOCATION_BALLAST_BYTES);
    int rc = volume_load_again(v, times > LEVELDB_REBUILDS_MAX, why);

    if (has_ballast)
        location_ballast_take_back(v->location);
    return rc;
}

/* These errors are of the files themselves: another attempt would end the same way. */
static bool is_final(int rc)
{
    return rc == DFS_ECORRUPT || rc == DFS_EVERSION || rc == DFS_EINVAL || rc == DFS_ENOTFOUND;
}

static void run_rebuild(struct work *w)
{
    struct volume *v = CONTAINER_OF(w, struct volume, rebuild);
    struct store *s = v->location->store;
    uint64_t start_ms = clock_mono_ms();
    char why[256] = "";
    int rc = rebuild(v, why);

    if (rc == 0) {
        /* Another rebuild may have been asked for by now: w is not touched any more. */
        log_info("volume %" PRIu32 ": its index was rebuilt in %" PRIu64 " ms from %" PRIu64 " entries", v->id,
                 clock_mono_ms() - start_ms, atomic_load_explicit(&v->idx_rows_replayed, memory_order_relaxed));
    } else if (is_final(rc)) {
        volume_set_no_write(v, VOLUME_BROKEN, "%s", why);
    } else if (rc != DFS_ECANCELLED) {
        log_warning("volume %" PRIu32 ": its index could not be rebuilt yet, will retry: %s", v->id, why);
        atomic_store(&v->rebuild_again, true);
    }
    volume_unref(v);
    rebuild_end(s);
}

static void submit(struct volume *v)
{
    if (!rebuild_begin(v->location->store))
        return; /* nothing is sealed that failed: the next start builds it anew */
    volume_ref(v);
    v->rebuild = (struct work){.run = run_rebuild};
    work_submit(v->location->maintenance, &v->rebuild);
}

/* ---- the discovery ---- */

/* True for the one caller that has to see to it.  A volume that is closing is left alone: so is one that is loading already. */
static bool begin_loading(struct volume *v)
{
    const unsigned busy = VOLUME_LOADING | VOLUME_CLOSING | VOLUME_UNMOUNTED | VOLUME_BROKEN;
    unsigned bits = atomic_load_explicit(&v->no_write, memory_order_relaxed);

    do
        if ((bits & busy) != 0)
            return false;
    while (!atomic_compare_exchange_weak_explicit(&v->no_write, &bits, bits | VOLUME_LOADING, memory_order_acq_rel,
                                                  memory_order_relaxed));
    return true;
}

void volume_map_suspect(const struct volume_gen *g)
{
    struct volume *v = g->volume;

    /* Another one took its place already, or will: an old map need not be built anew. */
    if (volume_gen_peek(v) != g || !begin_loading(v))
        return;
    if (volume_gen_peek(v) != g) {
        volume_clear_no_write(v, VOLUME_LOADING);
        return;
    }
    atomic_fetch_add_explicit(&v->map_rebuilds, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&v->location->store->map_rebuilds, 1, memory_order_relaxed);
    log_error("volume %" PRIu32 ": its leveldb index is damaged and is being rebuilt; until then the volume is loading", v->id);
    shared_changed(v->shared);
    submit(v);
}

int volume_gen_find(const struct volume_gen *g, uint64_t key, struct needle_value *out)
{
    int rc = needle_map_get(g->map, key, out);

    if (rc == 0 || rc == DFS_ENOTFOUND || rc == DFS_ELOADING)
        return rc;
    volume_map_suspect(g);
    return DFS_ELOADING;
}

/* ---- further attempts ---- */

static bool has_room_for_repair(struct volume *v)
{
    uint64_t wanted = atomic_load(&v->reopen_free_bytes);
    struct disk_space space;

    return wanted != 0 && disk_space(v->location->dir, &space) == 0 &&
           (wanted == VOLUME_REOPEN_AT_ONCE || space.free_bytes + location_ballast_bytes(v->location) >= wanted);
}

void volume_map_retry(struct volume *v)
{
    const unsigned other = VOLUME_CLOSING | VOLUME_UNMOUNTED | VOLUME_BROKEN;

    if ((atomic_load(&v->no_write) & other) != 0)
        return;
    if (atomic_exchange(&v->rebuild_again, false)) {
        submit(v);
    } else if (has_room_for_repair(v) && !atomic_load(&v->in_move) && begin_loading(v)) {
        log_info("volume %" PRIu32 " is reopened: its repair may be possible now", v->id);
        shared_changed(v->shared);
        submit(v);
    }
}
