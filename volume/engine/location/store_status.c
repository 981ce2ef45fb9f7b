/* What the store tells: volumes, locations, metrics. */
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/location_space.h"
#include "volume/engine/records/store_expiry.h"
#include "volume/engine/store_usage.h"

int store_snapshot(struct store *s, struct volume_info **out, uint32_t *count)
{
    struct volume **list;
    struct volume_info *infos;
    uint64_t now_s = cluster_clock_expiry_s();
    uint32_t all, n = 0;
    int rc = store_volumes(s, &list, &all);

    if (rc != 0)
        return rc;
    infos = malloc(((size_t)all + 1) * sizeof *infos);
    for (uint32_t i = 0; i < all && infos != NULL; i++) {
        volume_info_get(list[i], &infos[n]);
        /* What has expired is not announced any more, and goes a little later. */
        if (!volume_expired(&infos[n], shared_size_limit(&s->shared), now_s))
            n++;
    }
    store_volumes_free(list, all);
    if (infos == NULL)
        return DFS_ENOMEM;
    static_assert(offsetof(struct volume_info, id) == 0, "sorted by it");
    qsort(infos, n, sizeof *infos, order_by_u32);
    *out = infos;
    *count = n;
    return 0;
}

bool store_volume_facts(struct store *s, uint32_t volume_id, struct volume_facts *out)
{
    struct volume *v = store_find(s, volume_id);
    struct superblock sb;

    if (v == NULL || out == NULL)
        return v != NULL;
    pthread_mutex_lock(&v->lock);
    sb = v->sb;
    pthread_mutex_unlock(&v->lock);
    *out = (struct volume_facts){
        .no_write = atomic_load_explicit(&v->no_write, memory_order_relaxed) | disk_location_no_write(v->location),
        .copies = (unsigned)max_u64(replica_placement_copies(sb.placement), sb.shard_set_id != 0 ? 2 : 1),
        .ttl = sb.ttl,
        .version = sb.version,
        .role = volume_role(v),
        .collection = v->collection,
    };
    return true;
}

bool store_volume_holds_journals(struct store *s, uint32_t volume_id)
{
    const struct volume *v = store_find(s, volume_id);

    return v != NULL && collection_holds_journals(volume_role(v));
}

bool store_volume_info(struct store *s, uint32_t volume_id, struct volume_info *out)
{
    struct volume *v = store_get(s, volume_id);

    if (v != NULL)
        volume_info_get(v, out);
    volume_unref(v);
    return v != NULL;
}

bool store_volume_files(struct store *s, uint32_t volume_id, struct volume_files *out)
{
    struct volume *v = store_get(s, volume_id);
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;

    if (v == NULL)
        return false;
    *out = (struct volume_files){0};
    (void)volume_path(v, ".idx", path);
    if (disk_stat(path, &st) == 0) {
        out->idx_bytes = (uint64_t)st.st_size;
        out->idx_modified_s = (uint64_t)st.st_mtim.tv_sec;
    }
    (void)snprintf(path, sizeof path, "%s.dat", v->base);
    if (disk_stat(path, &st) == 0)
        out->dat_modified_s = (uint64_t)st.st_mtim.tv_sec;
    volume_unref(v);
    return true;
}

uint64_t store_max_key(struct store *s)
{
    struct volume_info *infos;
    uint64_t max = 0;
    uint32_t count;

    if (store_snapshot(s, &infos, &count) != 0)
        return 0;
    for (uint32_t i = 0; i < count; i++)
        if (infos[i].max_key > max)
            max = infos[i].max_key;
    free(infos);
    return max;
}

uint32_t store_location_count(const struct store *s)
{
    return s->location_count;
}

const char *store_disk_type(const struct store *s, uint32_t index)
{
    return s->locations[index]->disk_type;
}

bool store_has_disk_type(const struct store *s, const char *disk_type)
{
    for (uint32_t i = 0; i < s->location_count; i++)
        if (strcmp(store_disk_type(s, i), disk_type) == 0 && !disk_location_is_released(s->locations[i]))
            return true;
    return false;
}

bool store_dir_suits(const struct store *s, uint32_t index, const char *disk_type)
{
    const char *own = store_disk_type(s, index);

    return disk_type != NULL ? strcmp(own, disk_type) == 0 : !disk_type_is_journal(own);
}

const char *store_journal_dir_error(const struct store *s)
{
    return s->lacks_journal_dir ? s->journal_dir_error : NULL;
}

void store_clear_journal_dir_error(struct store *s)
{
    s->lacks_journal_dir = false;
}

static struct location_info released_info(const struct disk_location *loc, enum dir_state state)
{
    return (struct location_info){
        .state = state,
        .released = true,
        .awaited = loc->awaited,
        .released_uuid = loc->uuid,
        .min_free = loc->min_free,
        .dir = loc->dir,
        .dir_as_given = loc->dir_as_given,
        .uuid = loc->placeholder_uuid,
        .offline = true,
    };
}

void store_location_info(struct store *s, uint32_t index, struct location_info *out)
{
    struct disk_location *loc = s->locations[index];
    struct writeback_stats wb = {0};
    struct disk_space space;
    enum dir_state state = loc->state;

    if (state >= DIR_CLOSING) {
        *out = released_info(loc, state);
        return;
    }
    disk_location_space(loc, &space);
    if (loc->writeback != NULL)
        writeback_stats(loc->writeback, &wb);
    wb.waiting += location_queued_uploads(loc);
    wb.paced_ns += loc->upload_wait_ns;
    *out = (struct location_info){
        .state = state,
        .released_uuid = loc->former != NULL ? loc->former->uuid : NULL,
        .min_free = disk_location_min_free(loc),
        .dir = loc->dir,
        .dir_as_given = loc->dir_as_given,
        .uuid = loc->uuid,
        .volumes = atomic_load_explicit(&loc->volume_count, memory_order_relaxed),
        .max_volumes = disk_location_max_volumes(loc),
        .free_slots = disk_location_free_slots(loc),
        .total_bytes = space.total_bytes,
        .free_bytes = location_free_bytes(loc, &space),
        .trash_bytes = atomic_load(&loc->trash_bytes),
        .quarantine_bytes = atomic_load(&loc->quarantine_bytes),
        .redundant_bytes = atomic_load(&loc->redundant_bytes),
        .delete_rejected_ms = atomic_load(&loc->delete_rejected_ms),
        .trash_losses = atomic_load(&loc->trash_losses),
        .low_space = atomic_load_explicit(&loc->low_space, memory_order_relaxed),
        .offline = atomic_load_explicit(&loc->offline, memory_order_relaxed),
        .loading = atomic_load(&loc->loaded) < atomic_load(&loc->to_load),
        .read_only = loc->read_only,
        .draining = atomic_load(&loc->draining),
        .has_moves = atomic_load(&loc->moves) > 0,
        .disk = disk_monitor_status(loc->monitor),
        .dirty_bytes = wb.dirty_bytes,
        .window_bytes = wb.window_bytes,
        .paced_ns = wb.paced_ns,
        .waiting = wb.waiting,
        .flush_errors = wb.flush_errors,
        .direct_bytes = atomic_load_explicit(&loc->direct_bytes, memory_order_relaxed),
        .zeroed_bytes = atomic_load_explicit(&loc->zeroed_bytes, memory_order_relaxed),
        .lone_flushes = atomic_load_explicit(&loc->lone_flushes, memory_order_relaxed),
        .ring_reads = atomic_load_explicit(&loc->ring_reads, memory_order_relaxed),
        .flush_seconds = wb.flush_seconds,
        .read_seconds = &loc->read_seconds,
        .queue_seconds = &loc->queue_seconds,
        .stalled_ns = wb.stalled_ns,
    };
}

void store_location_df(struct store *s, uint32_t dir_index, struct location_info *out)
{
    struct disk_location *loc = s->locations[dir_index];

    store_location_info(s, dir_index, out);
    if (out->state >= DIR_CLOSING)
        return;
    pthread_mutex_lock(&loc->lock);
    out->total_bytes = loc->space.total_bytes;
    out->free_bytes = location_unallocated_bytes(loc, &loc->space);
    pthread_mutex_unlock(&loc->lock);
}

/* ---- metrics ---- */

static int by_collection(const void *a, const void *b)
{
    return strcmp(((const struct volume_info *)a)->collection, ((const struct volume_info *)b)->collection);
}

/* Sums over the volumes of one collection. */
struct collection_sums {
    const char *name;
    uint64_t volumes, dat_bytes, deleted_bytes;
    uint64_t read_only, marked, sealed, disk_low;
};

static void add_volume(struct collection_sums *c, const struct volume_info *v)
{
    c->volumes++;
    c->dat_bytes += v->dat_bytes;
    c->deleted_bytes += v->deleted_bytes;
    c->read_only += v->no_write != 0;
    c->marked += (v->no_write & (VOLUME_READS_ONLY | VOLUME_BROKEN)) != 0;
    c->sealed += (v->no_write & (VOLUME_SEALED | VOLUME_MARKED_PUTS)) != 0;
    c->disk_low += (v->no_write & VOLUME_DISK_LOW) != 0;
}

/* Sums for each collection; infos get sorted. */
static uint32_t sum_collections(struct volume_info *infos, uint32_t count, struct collection_sums *out)
{
    uint32_t n = 0;

    qsort(infos, count, sizeof *infos, by_collection);
    for (uint32_t i = 0; i < count; i++) {
        if (n == 0 || strcmp(out[n - 1].name, infos[i].collection) != 0)
            out[n++].name = infos[i].collection;
        add_volume(&out[n - 1], &infos[i]);
    }
    return n;
}

static void collection_metrics(struct text_buffer *out, const struct collection_sums *all, uint32_t n)
{
    struct metric_family f = metric_family(out, METRIC_GAUGE, "SeaweedFS_volumeServer_volumes", "Number of volumes.");

    for (const struct collection_sums *c = all; c < all + n; c++)
        metric_put(f, LABELS("collection", c->name, "type", "volume"), c->volumes);
    f = metric_family(out, METRIC_GAUGE, "SeaweedFS_volumeServer_read_only_volumes", "Number of read-only volumes.");
    for (const struct collection_sums *c = all; c < all + n; c++) {
        metric_put(f, LABELS("collection", c->name, "type", "IsReadOnly"), c->read_only);
        metric_put(f, LABELS("collection", c->name, "type", "isDiskSpaceLow"), c->disk_low);
        metric_put(f, LABELS("collection", c->name, "type", "noWriteCanDelete"), c->sealed);
        metric_put(f, LABELS("collection", c->name, "type", "noWriteOrDelete"), c->marked);
    }
    f = metric_family(out, METRIC_GAUGE, "SeaweedFS_volumeServer_total_disk_size", "Size of the volumes in bytes.");
    for (const struct collection_sums *c = all; c < all + n; c++) {
        metric_put(f, LABELS("collection", c->name, "type", "deleted_bytes"), c->deleted_bytes);
        metric_put(f, LABELS("collection", c->name, "type", "normal"), c->dat_bytes);
    }
}

static void location_metrics(struct text_buffer *out, const struct location_info *all, uint32_t n)
{
    struct metric_family f;
    uint64_t max_volumes = 0, trash_bytes = 0, trash_losses = 0;

    f = metric_family(out, METRIC_GAUGE, "SeaweedFS_volumeServer_resource", "Bytes in the file system of each data directory.");
    for (const struct location_info *l = all; l < all + n; l++) {
        max_volumes += l->max_volumes;
        trash_bytes += l->trash_bytes;
        trash_losses += l->trash_losses;
        /* used is what is not free to us, so that free + used = all. */
        metric_put(f, LABELS("name", l->dir_as_given, "type", "all"), l->total_bytes);
        metric_put(f, LABELS("name", l->dir_as_given, "type", "avail"), l->free_bytes);
        metric_put(f, LABELS("name", l->dir_as_given, "type", "free"), l->free_bytes);
        metric_put(f, LABELS("name", l->dir_as_given, "type", "used"), l->total_bytes - l->free_bytes);
    }
    metric_put_gauge(out, "dfs_volume_attic_bytes", "Bytes in the trash, which are kept for dfs undo.", trash_bytes);
    metric_put_counter(out, "dfs_volume_attic_losses_total", "Times that trash was discarded before -undoDays.", trash_losses);
    metric_put_gauge(out, "SeaweedFS_volumeServer_max_volumes", "Number of volume slots.", max_volumes);
    f = metric_family(out, METRIC_GAUGE, "dfs_volume_disk_health", "State of each data disk: 0 healthy, 1 stalled, 2 failed.");
    for (const struct location_info *l = all; l < all + n; l++)
        metric_put(f, LABELS("name", l->dir_as_given), l->disk.state);
    f = metric_family(out, METRIC_GAUGE, "SeaweedFS_volumeServer_disk_error_status", "1 if a data disk cannot be used.");
    for (const struct location_info *l = all; l < all + n; l++)
        metric_put(f, LABELS("name", l->dir_as_given, "type", "error"), l->offline || l->disk.state != DISK_HEALTHY);
}

/* A family with one sample, from `field`, for each of all[0 .. n - 1] that has a writeback. */
#define PUT_EACH(put, field, type, name, help) \
    do { \
        struct metric_family f = metric_family(out, type, name, help); \
        for (const struct location_info *l = all; l < all + n; l++) \
            if (l->flush_seconds != NULL) \
                put(f, LABELS("name", l->dir_as_given), l->field); \
    } while (0)

/* The speed of each disk, and how writes are throttled to it. */
static void pacing_metrics(struct text_buffer *out, const struct location_info *all, uint32_t n)
{
    PUT_EACH(metric_put, dirty_bytes, METRIC_GAUGE, "SeaweedFS_volumeServer_dirty_bytes", "Bytes written but not yet flushed.");
    PUT_EACH(metric_put, window_bytes, METRIC_GAUGE, "SeaweedFS_volumeServer_dirty_window_bytes", "Limit on unflushed bytes.");
    PUT_EACH(metric_put, waiting, METRIC_GAUGE, "SeaweedFS_volumeServer_paced_uploads", "Uploads that wait for the disk.");
    PUT_EACH(metric_put_seconds, paced_ns, METRIC_COUNTER, "SeaweedFS_volumeServer_paced_seconds_total",
             "Total time for which writes were throttled.");
    PUT_EACH(metric_put, flush_errors, METRIC_COUNTER, "SeaweedFS_volumeServer_flush_errors_total", "Flushes that failed.");
    PUT_EACH(metric_put_histogram, flush_seconds, METRIC_HISTOGRAM, "SeaweedFS_volumeServer_flush_seconds", "Flush latency.");
    PUT_EACH(metric_put_histogram, read_seconds, METRIC_HISTOGRAM, "dfs_volume_disk_read_seconds",
             "Latency of reads that missed the page cache.");
    PUT_EACH(metric_put, ring_reads, METRIC_COUNTER, "dfs_volume_ring_reads_total",
             "Reads that missed the page cache and waited for the disk through io_uring.");
    PUT_EACH(metric_put_histogram, queue_seconds, METRIC_HISTOGRAM, "dfs_volume_disk_queue_seconds",
             "Time that reads and writes waited in the disk queue.");
    PUT_EACH(metric_put, direct_bytes, METRIC_COUNTER, "dfs_volume_direct_write_bytes_total", "Bytes written with direct I/O.");
    PUT_EACH(metric_put, zeroed_bytes, METRIC_COUNTER, "dfs_volume_zeroed_bytes_total", "Zeros written ahead of the data.");
    PUT_EACH(metric_put, lone_flushes, METRIC_COUNTER, "dfs_volume_lone_flushes_total",
             "Slow flushes that the writer thread did itself, because there was only one client.");
}

static void vacuum_step_metrics(struct text_buffer *out, const char *name, const char *help, const struct vacuum_metrics *m)
{
    struct metric_family f = metric_family(out, METRIC_COUNTER, name, help);

    metric_put(f, LABELS("success", "false"), metric_value(&m->failed));
    metric_put(f, LABELS("success", "true"), metric_value(&m->succeeded));
}

static void vacuum_metrics(struct store *s, struct text_buffer *out)
{
    struct metric_family f;

    vacuum_step_metrics(out, "SeaweedFS_volumeServer_vacuuming_compact_count", "Compactions of volumes.", &s->compactions);
    vacuum_step_metrics(out, "SeaweedFS_volumeServer_vacuuming_commit_count", "Commits of compacted volumes.", &s->commits);
    f = metric_family(out, METRIC_HISTOGRAM, "SeaweedFS_volumeServer_vacuuming_seconds", "Duration of the steps of a vacuum.");
    metric_put_histogram(f, LABELS("type", "commit"), &s->commits.seconds);
    metric_put_histogram(f, LABELS("type", "compact"), &s->compactions.seconds);
}

void store_metrics(struct store *s, struct text_buffer *out)
{
    struct location_info locations[STORE_LOCATIONS_MAX];
    struct collection_sums *sums;
    struct volume_info *infos;
    uint32_t count, dirs = 0;

    if (store_snapshot(s, &infos, &count) != 0)
        return;
    sums = calloc((size_t)count + 1, sizeof *sums);
    if (sums != NULL)
        collection_metrics(out, sums, sum_collections(infos, count, sums));
    free(sums);
    free(infos);
    for (uint32_t i = 0; i < s->location_count; i++) {
        store_location_df(s, i, &locations[dirs]);
        dirs += location_is_listed(&locations[dirs]);
    }
    location_metrics(out, locations, dirs);
    pacing_metrics(out, locations, dirs);
    vacuum_metrics(s, out);
    metric_put_counter(out, "SeaweedFS_volumeServer_storage_io_error_total", "Disk operations that failed with EIO.",
                       disk_io_errors());
    metric_put_counter(out, "SeaweedFS_volumeServer_index_rebuilds_total", "Damaged LevelDB indexes that were rebuilt.",
                       atomic_load_explicit(&s->map_rebuilds, memory_order_relaxed));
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
