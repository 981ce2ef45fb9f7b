/* What the store does every few seconds: looks at its folders, checkpoints, lets expired volumes go. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/erasure/stub.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/hot_windows.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/location/location_space.h"
#include "volume/engine/location/shard_dir.h"
#include "volume/engine/move/move_mark.h"
#include "volume/engine/records/store_expiry.h"
#include "volume/engine/store_slots.h"

/* An index checkpoint is made after so many new bytes, or so long after the first of them. */
#define CHECKPOINT_BYTES ((uint64_t)64 << 20)
#define CHECKPOINT_AGE_MS 60000u
/* Checkpoints of one round: each is an fsync that appends wait for.  None is begun when those before took so long: free space and
 * ttls are to be looked at again. */
#define CHECKPOINTS_MAX 8u
#define CHECKPOINTS_MS 2000u
/* Time for looking at the ages of files, in one round. */
#define EXPIRY_LOOK_MS 500u

/* ---- ttl volumes ---- */

/* Asked twice: here, and by the writer when all that was on its way to the volume has been stored or refused. */
static bool has_outlived(struct volume *v, void *arg)
{
    const uint64_t *now_s = arg;
    struct volume_info info;

    volume_info_get(v, &info);
    info.no_write &= ~(unsigned)VOLUME_CLOSING;
    return volume_outlived(&info, shared_size_limit(v->shared), *now_s);
}

static void expire(struct store *s, struct volume *v, uint64_t now_s, uint64_t until_ms)
{
    int rc;

    if ((atomic_load(&v->no_write) & VOLUME_LOADING) != 0 || ttl_is_none(v->sb.ttl))
        return; /* until it is opened, its ttl is the loader's */
    expiry_look(v, now_s, until_ms);
    if (!has_outlived(v, &now_s))
        return;
    rc = store_delete_if(s, v->id, has_outlived, &now_s);
    if (rc == 0)
        log_info("volume %" PRIu32 " has expired (TTL)", v->id);
    else if (rc != DFS_EBUSY)
        log_warning("cannot remove volume %" PRIu32 ", which has expired (TTL): %s", v->id, dfs_err_text(rc));
}

/* ---- watermarks ---- */

static int lower_watermark_on_writer(struct volume *v, void *)
{
    struct digest_state *state = v->digest_state;
    uint64_t now_ns = clock_wall_ns();
    uint64_t lowest_ns = max_u64(now_ns, max_u64(state->kept.newest_ns, state->kept.agreed_ns));

    if (append_time_is_plausible(atomic_load(&state->closed_ns), now_ns) || !append_time_is_plausible(lowest_ns, now_ns))
        return 0;
    atomic_store(&state->closed_ns, lowest_ns);
    state->opened_ns = min_u64(state->opened_ns, lowest_ns);
    digest_state_publish(state);
    return 0;
}

/* A volume that was opened while the clock was years ahead has closed a watermark that no peer accepts, and no write exceeds.
 * Once the time is corrected, this drops it, as the next opening would. */
static void lower_wrong_watermark(struct volume *v)
{
    bool is_loading = (atomic_load(&v->no_write) & VOLUME_LOADING) != 0;

    if (!is_loading && !append_time_is_plausible(atomic_load(&v->digest_state->closed_ns), clock_wall_ns()))
        (void)volume_on_writer(v, lower_watermark_on_writer, NULL);
}

/* ---- checkpoints ---- */

static int checkpoint_on_writer(struct volume *v, void *)
{
    volume_index_flush(v); /* rows that could not be written before */
    return volume_index_checkpoint(v);
}

static bool checkpoint_wanted(struct volume *v, uint64_t now_ms)
{
    uint64_t now_bytes = atomic_load_explicit(&v->dat_bytes, memory_order_relaxed);
    uint64_t covered = atomic_load_explicit(&v->ckp_dat_bytes, memory_order_relaxed);
    uint64_t tried_ms = atomic_load_explicit(&v->ckp_at_ms, memory_order_relaxed);
    const unsigned irreparable =
        VOLUME_LOADING | VOLUME_BROKEN | VOLUME_CLOSING | VOLUME_FLUSH_FAILED | VOLUME_OFFLINE | VOLUME_DAMAGED | VOLUME_PROTECTED;

    if ((atomic_load(&v->no_write) & irreparable) != 0)
        return false;
    if (atomic_exchange(&v->ckp_is_urgent, false)) {
        atomic_store(&v->digest_state->unsaved, true); /* so that a failed attempt is repeated */
        return true;
    }
    if (now_bytes == covered && !atomic_load(&v->digest_state->unsaved))
        return false;
    if (tried_ms == 0) { /* its time runs from when it was first seen behind; one that has none is made at once */
        atomic_store_explicit(&v->ckp_at_ms, now_ms | 1, memory_order_relaxed);
        return covered == 0 || now_bytes - covered >= CHECKPOINT_BYTES;
    }
    return now_ms - tried_ms >= CHECKPOINT_AGE_MS ||
           (now_bytes > covered + CHECKPOINT_BYTES && now_ms - tried_ms >= CHECKPOINT_AGE_MS / 10);
}

/* Most of the waiting is done here, so that little is left for the writer, whom appends wait for. */
static int sync_ahead(struct volume *v)
{
    struct volume_gen *g = volume_gen_ref(v);
    int rc = g == NULL ? 0 : volume_gen_sync_or_mark(g);

    volume_gen_unref(g);
    return rc;
}

static void checkpoint(struct volume *v, uint64_t now_ms)
{
    atomic_store_explicit(&v->ckp_at_ms, now_ms | 1, memory_order_relaxed);
    if (sync_ahead(v) == 0 && volume_on_writer(v, checkpoint_on_writer, NULL) == 0)
        atomic_store_explicit(&v->ckp_at_ms, 0, memory_order_relaxed);
}

/* Begins behind the last one of the round before, so that each volume has its turn however many are written to. */
static void make_checkpoints(struct disk_location *loc, struct volume **list, uint32_t count)
{
    uint64_t began_ms = clock_mono_ms(), now_ms = began_ms;
    uint32_t first = loc->checkpoint_next, made = 0;

    for (uint32_t i = 0; i < count && made < CHECKPOINTS_MAX && now_ms - began_ms < CHECKPOINTS_MS; i++) {
        struct volume *v = list[(first + i) % count];

        if (!checkpoint_wanted(v, now_ms))
            continue;
        checkpoint(v, now_ms);
        made++;
        now_ms = clock_mono_ms();
        loc->checkpoint_next = (first + i + 1) % count;
    }
}

/* ---- a round ---- */

/* Moves the volumes of that directory to the front, and returns how many there are. */
static uint32_t select_volumes(const struct disk_location *loc, struct volume **list, uint32_t count)
{
    uint32_t own = 0;

    for (uint32_t i = 0; i < count; i++) {
        struct volume *v = list[i];

        if (v->location != loc)
            continue;
        list[i] = list[own];
        list[own++] = v;
    }
    return own;
}

/* A re-encode moves the whole records of the replica into at least two data shards, so a shard grows by at most half of them. */
static uint64_t reencode_bytes(struct volume *v, const struct volume_gen *g)
{
    struct volume_info info;

    volume_info_get(v, &info);
    return info.live_count * STUB_REENCODE_BYTES + (info.dat_bytes - min_u64(info.dat_bytes, g->table_bytes)) / 2;
}

static void count_coded(struct disk_location *loc, struct volume *const *list, uint32_t count)
{
    uint64_t largest_bytes = 0;
    uint32_t coded = 0;

    for (uint32_t i = 0; i < count; i++) {
        struct volume_gen *g = volume_gen_ref(list[i]);

        if (g == NULL)
            continue;
        if (g->shard_set != 0) {
            coded++;
            largest_bytes = max_u64(largest_bytes, reencode_bytes(list[i], g));
        }
        volume_gen_unref(g);
    }
    atomic_store(&loc->coded_count, coded);
    atomic_store(&loc->shards->reencode_bytes, largest_bytes);
}

static void count_emptied(struct disk_location *loc, struct volume *const *list, uint32_t count)
{
    uint32_t emptied = 0;

    for (uint32_t i = 0; i < count; i++) {
        struct volume_info info;

        volume_info_get(list[i], &info);
        emptied += (info.no_write & (VOLUME_LOADING | VOLUME_BROKEN)) == 0 && volume_is_emptied(&info);
    }
    uint32_t before = atomic_exchange(&loc->emptied_count, emptied);

    if (emptied != before && loc->max_volumes_auto)
        shared_changed(loc->shared);
}

static void maintain_volumes(struct disk_location *loc)
{
    uint64_t now_s = cluster_clock_expiry_s(), look_until_ms = clock_mono_ms() + EXPIRY_LOOK_MS;
    struct volume **list;
    uint32_t count;

    if (store_volumes(loc->store, &list, &count) != 0)
        return;
    uint32_t own = select_volumes(loc, list, count);

    for (uint32_t i = own; i < count; i++) /* a round that hangs must not hold the volumes of other disks */
        volume_unref(list[i]);
    location_space_measure(loc, list, own);
    for (uint32_t i = 0; i < own; i++) {
        volume_map_retry(list[i]);
        store_keep_read_failed(list[i]);
        move_mark_tidy(list[i]);
        lower_wrong_watermark(list[i]);
        expire(loc->store, list[i], now_s, look_until_ms);
    }
    count_coded(loc, list, own);
    count_emptied(loc, list, own);
    make_checkpoints(loc, list, own);
    store_volumes_free(list, own);
}

static void maintain_location(void *arg)
{
    struct disk_location *loc = *(struct disk_location **)arg;

    if (atomic_exchange(&loc->maintaining, true))
        return;
    disk_location_check(loc);
    if (disk_location_no_write(loc) == 0) {
        store_save_gateway_collections(loc);
        maintain_volumes(loc);
        if (loc->shards->loaded)
            shard_dir_scan(loc->shards);
    }
    atomic_store(&loc->maintaining, false);
}

void store_maintain(struct store *s)
{
    static const struct disk_job job = {.run = maintain_location, .arg_bytes = sizeof(struct disk_location *)};

    CHECK(loop_current() == NULL);
    if (atomic_load(&s->shared.stopping))
        return;
    hot_windows_sweep();
    chunk_pool_trim(s->chunks);
    for (uint32_t i = 0; i < s->location_count; i++)
        (void)disk_location_run(s->locations[i], &job, &(struct disk_location *){s->locations[i]});
    if (epoch_reclaim(s->shared.epoch) > 0)
        shared_nudge_loops(&s->shared);
}
