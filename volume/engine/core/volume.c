/* A volume and its generations in memory: references, what may be written, numbers for /status. */
#include "volume/engine/core/volume.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/roll_call.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/flush_mark.h"
#include "volume/engine/core/hot_windows.h"
#include "volume/engine/core/open_files.h"
#include "volume/engine/core/version_state.h"
#include "volume/engine/core/writer_inbox.h"
#include "volume/engine/digest/digest_state.h"

/* How long readers of a closed volume may take to let go of it. */
#define GENERATIONS_WAIT_MS 10000u
#define GENERATIONS_STEP_MS 5u

/* ---- generations ---- */

/* A .dat of `bytes`, and as much as it may grow to. */
static uint64_t room_for(const struct volume *v, uint64_t bytes)
{
    uint64_t limit = v->size_limit_bytes > v->preallocated_bytes ? v->size_limit_bytes : v->preallocated_bytes;
    uint64_t most = idx_addressable_end(v->offset_width);
    uint64_t room = bytes > limit ? bytes : limit < most ? limit : most;

    return room + room / 8;
}

int volume_gen_new(struct volume *v, int fd, struct needle_map *map, uint16_t revision, uint64_t end, struct volume_gen **out)
{
    struct volume_gen *g;
    struct stat st;
    int rc = disk_fstat(fd, &st);

    if (rc != 0)
        return rc;
    g = calloc(1, sizeof *g);
    if (g == NULL)
        return DFS_ENOMEM;
    g->versions = version_table_new();
    if (g->versions == NULL) {
        free(g);
        return DFS_ENOMEM;
    }
    header_cache_init(&g->headers, room_for(v, end));
    /* Without it nothing counts as resident: large reads go through the reader pool. */
    (void)disk_residency_new(fd, &g->residency);
    atomic_init(&g->refs, 1);
    g->volume = v;
    g->fd = fd;
    g->direct_fd = -1;
    g->dev = st.st_dev;
    g->ino = st.st_ino;
    if (map != NULL)
        needle_map_share(map, v->shared->epoch);
    g->map = map;
    g->revision = revision;
    pthread_mutex_lock(&v->lock); /* readers make generations, too: for trash segments */
    g->version = v->sb.version;
    pthread_mutex_unlock(&v->lock);
    atomic_init(&g->end, end);
    atomic_fetch_add_explicit(&v->generations, 1, memory_order_relaxed);
    volume_ref(v);
    *out = g;
    return 0;
}

static void gen_free(struct volume_gen *g)
{
    struct volume *v = g->volume;

    hot_windows_release(g);
    disk_residency_free(g->residency);
    needle_map_free(g->map);
    disk_close(&g->direct_fd);
    disk_close(&g->fd);
    file_sums_release(&g->sums);
    header_cache_release(&g->headers);
    version_table_free(g->versions);
    free(g->punch.unpunched);
    deferred_free(g->deferred);
    free(atomic_load(&g->expanded_starts));
    free(g);
    atomic_fetch_sub_explicit(&v->generations, 1, memory_order_release);
    volume_unref(v);
}

static void run_gen_free(struct work *w)
{
    gen_free(CONTAINER_OF(w, struct volume_gen, closing));
}

void volume_gen_unref(struct volume_gen *g)
{
    if (g == NULL || atomic_fetch_sub_explicit(&g->refs, 1, memory_order_acq_rel) != 1)
        return;
    /* Closing the last descriptor of an unlinked .dat frees its blocks: gigabytes of them, and a loop must not wait.  Nor must the
     * writer of another disk, which gets here through the shared epoch.  All writers end before these pools do. */
    const struct disk_location *loc = g->volume->location;

    if ((loop_current() != NULL || writer_is_foreign(loc->inbox)) && loc->maintenance != NULL) {
        g->closing.run = run_gen_free;
        work_submit(loc->maintenance, &g->closing);
        return;
    }
    roll_call_begin_blocking(); /* the disk monitor does not see a close */
    gen_free(g);
    roll_call_end_blocking();
}

struct volume_gen *volume_gen_ref(struct volume *v)
{
    struct volume_gen *g;

    /* While the lock is held v->gen keeps its own reference, so the count cannot be on its way to zero. */
    pthread_mutex_lock(&v->lock);
    g = atomic_load_explicit(&v->gen, memory_order_acquire);
    if (g != NULL)
        atomic_fetch_add_explicit(&g->refs, 1, memory_order_relaxed);
    pthread_mutex_unlock(&v->lock);
    return g;
}

int volume_gen_datasync(struct volume_gen *g)
{
    CHECK(loop_current() == NULL);
    return writeback_datasync(g->volume->location->writeback, &g->wb, g->fd);
}

int volume_gen_sync_or_mark(struct volume_gen *g)
{
    int rc = volume_gen_datasync(g);

    if (rc != 0)
        volume_flush_failed(g->volume, "cannot sync '%s.dat': %s", g->volume->base, dfs_err_text(rc));
    return rc;
}

static void unref_gen_later(void *obj)
{
    volume_gen_unref(obj);
}

static void on_flush_error(struct writeback_file *f, int rc)
{
    struct volume_gen *g = CONTAINER_OF(f, struct volume_gen, wb);

    volume_flush_failed(g->volume, "write-back of '%s.dat' failed: %s", g->volume->base,
                        dfs_err_text(rc));
}

int volume_gen_open_direct(const struct volume_gen *g, int access_mode, int *fd)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;
    int rc = disk_open(volume_path(g->volume, ".dat", path), access_mode | O_DIRECT, fd);

    if (rc != 0 || (disk_fstat(*fd, &st) == 0 && st.st_dev == g->dev && st.st_ino == g->ino))
        return rc;
    disk_close(fd);
    return DFS_ESTALE;
}

/* Journals read small ranges at random, and long ranges with one call. */
static void tune_read_ahead_locked(const struct volume *v)
{
    const struct volume_gen *g = atomic_load_explicit(&v->gen, memory_order_relaxed);

    if (g != NULL && volume_role(v) == COLLECTION_JOURNAL_DATA)
        disk_disable_read_ahead(g->fd);
}

void volume_set_role(struct volume *v, enum collection_role role)
{
    pthread_mutex_lock(&v->lock);
    atomic_store(&v->role, role);
    tune_read_ahead_locked(v);
    pthread_mutex_unlock(&v->lock);
}

void volume_publish(struct volume *v, struct volume_gen *g)
{
    struct volume_gen *old;

    CHECK(g == NULL || g->volume == v);
    if (g != NULL)
        open_files_cache_if_short(g);
    if (g != NULL && v->location->writeback != NULL) {
        g->wb.on_error = on_flush_error;
        writeback_attach(v->location->writeback, &g->wb, g->fd, atomic_load_explicit(&g->end, memory_order_relaxed));
    }
    pthread_mutex_lock(&v->lock);
    old = atomic_load_explicit(&v->gen, memory_order_relaxed);
    atomic_store_explicit(&v->gen, g, memory_order_release);
    tune_read_ahead_locked(v);
    pthread_mutex_unlock(&v->lock);
    if (old == NULL)
        return;
    atomic_store(&old->replaced_ms, clock_mono_ms());
    if (old->wb.wb != NULL)
        writeback_detach(&old->wb);
    /* Threads may have peeked at it in their current step. */
    epoch_retire(v->shared->epoch, old, unref_gen_later);
    shared_nudge_loops(v->shared);
}

int volume_wait_for_generations(struct volume *v)
{
    uint64_t until_ms = clock_mono_ms() + GENERATIONS_WAIT_MS;

    while (atomic_load_explicit(&v->generations, memory_order_acquire) > 0) {
        if (clock_mono_ms() >= until_ms)
            return DFS_EBUSY;
        shared_nudge_loops(v->shared);
        (void)epoch_reclaim(v->shared->epoch);
        if (atomic_load_explicit(&v->generations, memory_order_acquire) == 0)
            break;
        clock_sleep_ms(GENERATIONS_STEP_MS);
    }
    return 0;
}

/* ---- the volume ---- */

int volume_new(struct disk_location *loc, uint32_t id, struct bytes collection, struct volume **out)
{
    char text[COLLECTION_NAME_MAX + 1];
    struct volume *v;
    int n, rc = id == 0 ? DFS_EINVAL : collection_name_text(collection, text);

    if (rc != 0)
        return rc;
    v = calloc(1, sizeof *v);
    if (v == NULL)
        return DFS_ENOMEM;
    v->id = id;
    v->location = loc;
    v->shared = loc->shared;
    memcpy(v->collection, text, sizeof v->collection);
    n = snprintf(v->base, sizeof v->base, "%s/%.*s%s%" PRIu32, loc->dir, (int)collection.n, collection.n > 0 ? collection.p : "",
                 collection.n > 0 ? "_" : "", id);
    if (n < 0 || (size_t)n + VOLUME_SUFFIX_MAX >= sizeof v->base) {
        free(v);
        return DFS_ETOOBIG;
    }
    v->digest_state = digest_state_new();
    if (v->digest_state == NULL) {
        free(v);
        return DFS_ENOMEM;
    }
    pthread_mutex_init(&v->lock, NULL);
    atomic_init(&v->refs, 1);
    atomic_init(&v->no_write, VOLUME_LOADING);
    v->idx_fd = -1;
    v->offset_width = loc->shared->options.offset_width;
    v->size_limit_bytes = shared_size_limit(loc->shared);
    *out = v;
    return 0;
}

const char *volume_base_name(const struct volume *v)
{
    return strrchr(v->base, '/') + 1;
}

const char *volume_path_in_dir_idx(const struct volume *v, const char *suffix, char out[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX])
{
    (void)snprintf(out, VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX, "%s/%s%s", v->shared->options.dir_idx, volume_base_name(v), suffix);
    return out;
}

const char *volume_path(const struct volume *v, const char *suffix, char out[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX])
{
    if (v->index_in_dir_idx && strcmp(suffix, ".idx") == 0)
        return volume_path_in_dir_idx(v, suffix, out);
    (void)snprintf(out, VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX, "%s%s", v->base, suffix);
    return out;
}

void volume_request_load(struct volume *v)
{
    if (!atomic_exchange(&v->is_requested, true))
        atomic_store(&v->location->has_load_requests, true);
}

void volume_ref(struct volume *v)
{
    atomic_fetch_add_explicit(&v->refs, 1, memory_order_relaxed);
}

void volume_unref(struct volume *v)
{
    if (v == NULL || atomic_fetch_sub_explicit(&v->refs, 1, memory_order_acq_rel) != 1)
        return;
    CHECK(atomic_load_explicit(&v->gen, memory_order_relaxed) == NULL);
    disk_close(&v->idx_fd);
    free(v->idx_pending);
    free(v->recent_deletes);
    needle_map_free(v->prepared_map);
    volume_unref(atomic_load(&v->successor));
    digest_state_free(v->digest_state);
    pthread_mutex_destroy(&v->lock);
    free(v);
}

/* ---- may it be written? ---- */

/* In a word or two; the gravest first. */
static const struct no_write_name {
    unsigned bit;
    const char *text;
} no_write_names[] = {
    {VOLUME_BROKEN, "broken"},     {VOLUME_OFFLINE, "offline"},   {VOLUME_CLOSING, "closing"}, {VOLUME_UNMOUNTED, "unmounted"},
    {VOLUME_DISK_FAILED, "its disk has failed"}, {VOLUME_DISK_STALLED, "its disk has stalled"},
    {VOLUME_LOADING, "loading"},   {VOLUME_FLUSH_FAILED, "flush failed"}, {VOLUME_READ_FAILED, "read errors"},
    {VOLUME_DAMAGED, "damaged"},   {VOLUME_PROTECTED, "write-protected"}, {VOLUME_DISK_LOW, "disk low"},
    {VOLUME_MOVING, "its move to this directory is not confirmed"},
    {VOLUME_TIME_AHEAD, "timestamps over a year ahead of the clock"}, {VOLUME_MARKED, "marked read-only"},
    {VOLUME_MARKED_PUTS, "marked read-only except for deletes"}, {VOLUME_SEALED, "sealed"},
    {0, ""},
};

static const struct no_write_name *gravest(unsigned bits)
{
    const struct no_write_name *n = no_write_names;

    while (n->bit != 0 && (bits & n->bit) == 0)
        n++;
    return n;
}

/* Keeps the text of a reason, unless the one that is kept is about something graver that still holds. */
static void keep_reason(struct volume *v, unsigned bits, const char *reason)
{
    unsigned still;

    pthread_mutex_lock(&v->lock);
    still = v->reason_bits & atomic_load_explicit(&v->no_write, memory_order_acquire);
    if (gravest(bits) <= gravest(still)) {
        snprintf(v->reason, sizeof v->reason, "%s", reason);
        v->reason_bits = bits;
    }
    pthread_mutex_unlock(&v->lock);
}

void volume_set_no_write(struct volume *v, unsigned bits, const char *reason_fmt, ...)
{
    char reason[sizeof v->reason] = "";
    unsigned before;
    va_list ap;

    if (reason_fmt != NULL) {
        va_start(ap, reason_fmt);
        (void)vsnprintf(reason, sizeof reason, reason_fmt, ap);
        va_end(ap);
        keep_reason(v, bits, reason);
    }
    before = atomic_fetch_or_explicit(&v->no_write, bits, memory_order_acq_rel);
    if ((before & bits) == bits)
        return;
    if (reason[0] != '\0')
        log_warning("volume %" PRIu32 " rejects writes (%s): %s", v->id, gravest(bits & ~before)->text, reason);
    shared_changed(v->shared);
}

void volume_suspect(struct volume *v, uint64_t key)
{
    volume_suspect_bucket(v, digest_bucket_of(key));
}

void volume_suspect_bucket(struct volume *v, uint32_t bucket)
{
    atomic_fetch_or(&v->suspects[bucket / 64], 1ull << bucket % 64);
    atomic_fetch_add(&v->location->suspicions, 1);
}

void volume_remark(struct volume *v, const char *text)
{
    keep_reason(v, 0, text);
}

void volume_clear_no_write(struct volume *v, unsigned bits)
{
    unsigned before = atomic_fetch_and_explicit(&v->no_write, ~bits, memory_order_acq_rel);

    if ((before & bits) != 0)
        shared_changed(v->shared);
}

/* The reason to show: the kept text when it is about the gravest bit, else that bit's name, with the remark of the last opening
 * behind it. */
static void current_reason(struct volume *v, unsigned no_write, char out[sizeof v->reason])
{
    const struct no_write_name *now = gravest(no_write);

    pthread_mutex_lock(&v->lock);
    if (v->reason_bits == 0 ? now->bit == 0 : (v->reason_bits & now->bit) != 0)
        memcpy(out, v->reason, sizeof v->reason);
    else if (v->reason_bits == 0 && v->reason[0] != '\0')
        (void)snprintf(out, sizeof v->reason, "%s; %.200s", now->text, v->reason);
    else
        (void)snprintf(out, sizeof v->reason, "%s", now->text);
    pthread_mutex_unlock(&v->lock);
}

/* ---- numbers ---- */

void volume_note_write(struct volume *v)
{
    atomic_store_explicit(&v->last_modified_s, clock_latest_s(), memory_order_relaxed);
    atomic_store_explicit(&v->last_modified_mono_ms, (int64_t)clock_mono_ms(), memory_order_relaxed);
}

void volume_note_put(struct volume *v, uint64_t append_at_ns)
{
    uint64_t time_s = append_at_ns != 0 ? append_at_ns / NS_PER_S : clock_latest_s();

    if (time_s > atomic_load_explicit(&v->last_put_s, memory_order_relaxed))
        atomic_store_explicit(&v->last_put_s, time_s, memory_order_relaxed);
}

void volume_info_get(struct volume *v, struct volume_info *out)
{
    struct volume_gen *g = volume_gen_ref(v);
    struct needle_map_stats stats = {0};

    memset(out, 0, sizeof *out);
    out->id = v->id;
    memcpy(out->collection, v->collection, sizeof out->collection);
    out->role = volume_role(v);
    out->dat_bytes = atomic_load_explicit(&v->dat_bytes, memory_order_relaxed);
    out->logical_bytes = out->dat_bytes + (g != NULL ? g->saved_bytes : 0);
    if (g != NULL) {
        needle_map_stats(g->map, &stats);
        out->version = g->version;
        out->punched_bytes = atomic_load(&g->punch.punched_bytes);
        out->freed_bytes = atomic_load(&g->punch.freed_bytes);
        out->compact_revision = g->revision;
        out->shard_set = g->shard_set;
        out->stub_count = g->table_bytes / SUPERBLOCK_STUB_BYTES;
        out->memory_bytes = stats.memory_bytes + file_sums_memory_bytes(&g->sums);
        volume_gen_unref(g);
    }
    /* Each put is live, or was overwritten or deleted: that is how SeaweedFS counts files. */
    out->live_count = stats.live_count;
    out->file_count = stats.live_count + stats.deleted_count;
    out->file_bytes = stats.live_bytes + stats.deleted_bytes;
    out->delete_count = stats.deleted_count;
    out->deleted_bytes = stats.deleted_bytes;
    out->max_key = stats.max_key;
    out->last_modified_s = atomic_load_explicit(&v->last_modified_s, memory_order_relaxed);
    out->last_put_s = atomic_load_explicit(&v->last_put_s, memory_order_relaxed);
    out->last_append_ns = atomic_load_explicit(&v->last_append_seen_ns, memory_order_relaxed);
    /* A fill brings the oldest files first. */
    bool ages_known = atomic_load(&v->ages_unknown) == 0 && !digest_state_guard(v->digest_state).backfilling;
    out->alive_until_s = ages_known ? atomic_load(&v->alive_until_s) : 0;
    out->no_write = atomic_load_explicit(&v->no_write, memory_order_acquire) | disk_location_no_write(v->location);
    if (digest_state_guard(v->digest_state).generation != 0 &&
        !append_time_is_plausible(atomic_load(&v->digest_state->closed_ns), clock_wall_ns()))
        out->no_write |= VOLUME_TIME_AHEAD;
    out->corrupt_count = atomic_load_explicit(&v->corrupt_count, memory_order_relaxed);
    out->cut_bytes = atomic_load_explicit(&v->cut_bytes, memory_order_relaxed);
    out->allocated_ms = v->allocated_ms;
    out->location_index = v->location->index;
    pthread_mutex_lock(&v->lock);
    out->placement = v->sb.placement;
    out->ttl = v->sb.ttl;
    pthread_mutex_unlock(&v->lock);
    current_reason(v, out->no_write, out->reason);
}

bool volume_has_slow_reads(const struct volume *v)
{
    return v->location->monitor != NULL && disk_monitor_latencies(v->location->monitor).reads == DISK_LATENCY_SLOW;
}

bool volume_flushes_seek(const struct volume *v)
{
    return volume_has_slow_reads(v) && disk_monitor_latencies(v->location->monitor).flushes == DISK_LATENCY_SLOW;
}
