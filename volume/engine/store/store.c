/* The store: opening and closing of all disk locations. */
#include "volume/engine/store.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/append/direct.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/taken_ids.h"
#include "volume/engine/files/vacuum_resources.h"
#include "volume/engine/move/move_mark.h"
#include "volume/engine/needle_io.h"

/* How long a stop waits for vacuums to give up, all of them together. */
#define VACUUM_END_WAIT_MS 10000u
#define VACUUM_END_STEP_MS 2u
#define MIB ((uint64_t)1 << 20)

void store_options_init(struct store_options *o)
{
    *o = (struct store_options){
        .index_kind = NEEDLE_MAP_MEMORY,
        .leveldb_cache_bytes = 4 * MIB,
        .durability = DURABILITY_GROUP,
        .offset_width = 5,
        .dirty_bytes = 64 * MIB,
        .zero_ahead_bytes = 1 * MIB,
        .stage_bytes = 16 * MIB,
        .pool_bytes = 128 * MIB,
        .cut_keep_bytes = VOLUME_CUT_KEEP_MAX,
        .size_limit_bytes = 30000 * MIB,
        .slack_bytes = STORE_SLACK_BYTES,
    };
    store_options_min_free(o, MIN_FREE_AUTO);
}

void store_options_min_free(struct store_options *o, struct min_free keep)
{
    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX; i++)
        o->min_free[i] = keep;
}

/* ---- open ---- */

static int check_options(const struct store_options *o)
{
    if (o->dir_count == 0 || o->dir_count > STORE_LOCATIONS_MAX) {
        log_error("between 1 and %d data directories can be served, not %" PRIu32, STORE_LOCATIONS_MAX, o->dir_count);
        return DFS_EINVAL;
    }
    if (o->offset_width != 4 && o->offset_width != 5) {
        log_error("offsets are 4 or 5 bytes wide, not %u", o->offset_width);
        return DFS_EINVAL;
    }
    return 0;
}

static int open_location(struct store *s, const struct store_options *o, uint32_t index)
{
    struct dir_spec spec = {o->dirs[index], o->max_volumes[index], o->disk_types[index], o->min_free[index]};
    struct disk_location *loc;
    char why[DIR_WHY_MAX];
    bool released = o->released_uuids[index] != NULL;
    int rc = 0;

    if (released) {
        rc = disk_location_new_released(s, &spec, index, o->released_uuids[index], &loc);
    } else if (disk_type_is_journal(spec.disk_type)) {
        CHECK(index + 1 == o->dir_count);
        loc = store_open_journal_dir(s, &spec);
        if (loc == NULL)
            return 0;
    } else {
        rc = disk_location_open(s, &spec, &loc, why);
    }
    if (rc != 0) {
        log_error("%s", released ? dfs_err_text(rc) : why);
        return rc;
    }
    rc = released ? 0 : disk_location_start(loc, index);
    if (rc == 0)
        s->locations[index] = loc;
    else
        store_dir_discard(loc);
    return rc;
}

static int open_locations(struct store *s, const struct store_options *o)
{
    for (uint32_t i = 0; i < o->dir_count; i++) {
        int rc = open_location(s, o, i);

        if (rc != 0)
            return rc;
        if (s->locations[i] != NULL)
            s->location_count = i + 1;
    }
    for (uint32_t i = 0; i < s->location_count; i++) {
        int rc = disk_location_is_released(s->locations[i]) ? 0 : disk_location_list(s->locations[i]);

        if (rc != 0)
            return rc;
    }
    for (uint32_t i = 0; i < s->location_count; i++)
        move_recover(s->locations[i]);
    taken_ids_look(s, 0);
    return 0;
}

int store_open(const struct store_options *o, struct store **out)
{
    struct store *s;
    int rc = check_options(o);

    if (rc != 0)
        return rc;
    s = calloc(1, sizeof *s);
    if (s == NULL)
        return DFS_ENOMEM;
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->loaded, NULL);
    rc = shared_init(&s->shared, o);
    if (rc == 0)
        rc = store_table_init(s);
    if (rc == 0)
        rc = chunk_pool_new(o->pool_bytes - o->dir_count * direct_memory_bytes(o), o->pool_bytes / STORE_CHUNKS_RESERVED_DIV,
                            &s->chunks);
    if (rc == 0)
        rc = work_pool_new("store-admin", STORE_ADMIN_THREADS, &s->admin);
    if (rc == 0)
        rc = open_locations(s, o);
    if (rc == 0)
        store_load_gateway_collections(s);
    /* The names of the directories were borrowed for this call. */
    memset(s->shared.options.dirs, 0, sizeof s->shared.options.dirs);
    if (rc != 0) {
        store_stop(s);
        store_free(s);
        return rc;
    }
    *out = s;
    return 0;
}

/* ---- stop ---- */

/* One that is under way keeps the volume from a clean end: it is told to give up, and its thread needs a moment for that. */
static int end_vacuum(struct volume *v, void *)
{
    vacuum_drop(v);
    return v->vacuum != NULL ? DFS_EAGAIN : 0;
}

static void end_vacuums(struct volume **list, uint32_t count)
{
    uint64_t until_ms = clock_mono_ms() + VACUUM_END_WAIT_MS;

    for (uint32_t i = 0; i < count; i++) {
        while (volume_on_writer(list[i], end_vacuum, NULL) == DFS_EAGAIN && clock_mono_ms() < until_ms)
            clock_sleep_ms(VACUUM_END_STEP_MS);
    }
}

static void close_listed(struct volume **list, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        store_keep_read_failed(list[i]); /* maintenance may not have been there since */
        volume_set_no_write(list[i], VOLUME_CLOSING, NULL);
    }
    end_vacuums(list, count);
    for (uint32_t i = 0; i < count; i++) {
        int rc = volume_on_writer(list[i], volume_close_on_writer, NULL);

        if (rc != 0)
            log_error("volume %" PRIu32 " was not closed cleanly: %s", list[i]->id, dfs_err_text(rc));
    }
}

/* Those on a disk that hangs come last, since the process may have to exit without them. */
static void close_volumes(struct store *s)
{
    struct volume **list = NULL;
    uint32_t count = 0, ready = 0;

    if (store_volumes(s, &list, &count) != 0) {
        log_error("out of memory while closing: the volumes will be checked at the next start");
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct volume *v = list[i];

        if (disk_monitor_hangs(v->location->monitor))
            continue;
        list[i] = list[ready];
        list[ready++] = v;
    }
    close_listed(list, ready);
    close_listed(list + ready, count - ready);
    store_volumes_free(list, count);
}

void store_stop(struct store *s)
{
    atomic_store(&s->shared.stopping, true);
    store_load_wait(s);
    if (s->stopped)
        return;
    s->stopped = true;
    for (uint32_t i = 0; i < s->location_count; i++)
        location_queues_drain(s->locations[i]);
    close_volumes(s);
    /* What waits there is told that the store is closing; what runs may still need a writer. */
    work_pool_free(s->admin);
    s->admin = NULL;
    for (uint32_t i = 0; i < s->location_count; i++)
        disk_location_join_calls(s->locations[i]);
    close_volumes(s); /* those that it was just making or mounting */
    for (uint32_t i = 0; i < s->location_count; i++)
        for (struct disk_location *loc = s->locations[i]; loc != NULL; loc = loc->former)
            disk_location_stop(loc);
}

void store_free(struct store *s)
{
    if (s == NULL)
        return;
    for (uint32_t i = 0; i < s->location_count; i++)
        disk_location_join_calls(s->locations[i]);
    store_table_release(s);
    shared_release(&s->shared);
    for (uint32_t i = 0; i < s->location_count; i++)
        for (struct disk_location *loc = s->locations[i], *former; loc != NULL; loc = former) {
            former = loc->former;
            disk_location_free(loc);
        }
    free(s->taken);
    chunk_pool_free(s->chunks);
    pthread_cond_destroy(&s->loaded);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

/* ---- what the server shares ---- */

struct chunk_pool *store_chunks(struct store *s)
{
    return s->chunks;
}

struct work_pool *store_pool(struct store *s)
{
    return s->admin;
}

void store_set_preallocates(struct store *s, bool yes)
{
    atomic_store_explicit(&s->shared.preallocates, yes, memory_order_relaxed);
}

bool store_preallocates(const struct store *s)
{
    return atomic_load_explicit(&s->shared.preallocates, memory_order_relaxed);
}

uint64_t store_size_limit(const struct store *s)
{
    return shared_size_limit(&s->shared);
}

int store_loop_attach(struct store *s, struct loop *loop)
{
    return shared_attach_loop(&s->shared, loop);
}

void store_on_change(struct store *s, struct loop *loop, void (*fn)(void *arg), void *arg)
{
    shared_watch(&s->shared, loop, fn, arg);
}
