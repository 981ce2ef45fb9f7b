/* What the store tells: volumes, locations, metrics. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "volume/engine/store_expiry.h"
#include "volume/engine/store_internal.h"

int store_snapshot(struct store *s, struct volume_info **out, uint32_t *count)
{
    struct volume **list;
    struct volume_info *infos;
    uint64_t now_s = clock_wall_s();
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
    _Static_assert(offsetof(struct volume_info, id) == 0, "sorted by it");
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
        .copies = replica_placement_copies(sb.placement),
        .ttl = sb.ttl,
        .version = sb.version,
    };
    return true;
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
    return s->shared.options.disk_types[index];
}

bool store_has_disk_type(const struct store *s, const char *disk_type)
{
    for (uint32_t i = 0; i < s->location_count; i++)
        if (strcmp(store_disk_type(s, i), disk_type) == 0)
            return true;
    return false;
}

void store_location_info(struct store *s, uint32_t index, struct location_info *out)
{
    struct disk_location *loc = s->locations[index];
    struct writeback_stats wb = {0};
    struct disk_space space;

    disk_location_space(loc, &space);
    if (loc->writeback != NULL)
        writeback_stats(loc->writeback, &wb);
    *out = (struct location_info){
        .dir = loc->dir,
        .dir_as_given = loc->dir_as_given,
        .uuid = loc->uuid,
        .volumes = atomic_load_explicit(&loc->volume_count, memory_order_relaxed),
        .max_volumes = disk_location_max_volumes(loc),
        .free_slots = disk_location_free_slots(loc),
        .total_bytes = space.total_bytes,
        .free_bytes = space.free_bytes,
        .trash_bytes = atomic_load(&loc->trash_bytes),
        .trash_losses = atomic_load(&loc->trash_losses),
        .low_space = atomic_load_explicit(&loc->low_space, memory_order_relaxed),
        .offline = atomic_load_explicit(&loc->offline, memory_order_relaxed),
        .loading = atomic_load(&loc->loaded) < atomic_load(&loc->to_load),
        .read_only = loc->read_only,
        .disk = disk_monitor_status(loc->monitor),
        .dirty_bytes = wb.dirty_bytes,
        .window_bytes = wb.window_bytes,
        .paced_ns = wb.paced_ns,
        .waiting = wb.waiting,
        .flush_errors = wb.flush_errors,
        .direct_bytes = atomic_load_explicit(&loc->direct_bytes, memory_order_relaxed),
        .flush_seconds = wb.flush_seconds,
        .read_seconds = &loc->read_seconds,
        .queue_seconds = &loc->queue_seconds,
        .stalled_ns = wb.stalled_ns,
    };
}

/* ---- metrics ---- */

static int by_collection(const void *a, const void *b)
{
    return strcmp(((const struct volume_info *)a)->collection, ((const struct volume_info *)b)->collection);
}

/* Sums over the volumes of one collection. */
struct collection_sums {
    const char *name;
    char label[2 * COLLECTION_NAME_MAX + 1];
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
        if (n == 0 || strcmp(out[n - 1].name, infos[i].collection) != 0) {
            out[n].name = infos[i].collection;
            (void)metric_label_escape(bytes_str(out[n].name), out[n].label, sizeof out[n].label);
            n++;
        }
        add_volume(&out[n - 1], &infos[i]);
    }
    return n;
}

static void head(struct text_buffer *out, const char *name, const char *help)
{
    text_printf(out, "# HELP %s %s\n# TYPE %s gauge\n", name, help, name);
}

static void sample(struct text_buffer *out, const char *name, const char *label, const char *value, const char *type,
                   uint64_t number)
{
    text_printf(out, "%s{%s=\"%s\",type=\"%s\"} %" PRIu64 "\n", name, label, value, type, number);
}

static void collection_metrics(struct text_buffer *out, const struct collection_sums *c, uint32_t n)
{
    static const char volumes[] = "SeaweedFS_volumeServer_volumes";
    static const char read_only[] = "SeaweedFS_volumeServer_read_only_volumes";
    static const char sizes[] = "SeaweedFS_volumeServer_total_disk_size";

    head(out, volumes, "Number of volumes.");
    for (uint32_t i = 0; i < n; i++)
        sample(out, volumes, "collection", c[i].label, "volume", c[i].volumes);
    head(out, read_only, "Number of read only volumes.");
    for (uint32_t i = 0; i < n; i++) {
        sample(out, read_only, "collection", c[i].label, "IsReadOnly", c[i].read_only);
        sample(out, read_only, "collection", c[i].label, "isDiskSpaceLow", c[i].disk_low);
        sample(out, read_only, "collection", c[i].label, "noWriteCanDelete", c[i].sealed);
        sample(out, read_only, "collection", c[i].label, "noWriteOrDelete", c[i].marked);
    }
    head(out, sizes, "Bytes of the volumes.");
    for (uint32_t i = 0; i < n; i++) {
        sample(out, sizes, "collection", c[i].label, "deleted_bytes", c[i].deleted_bytes);
        sample(out, sizes, "collection", c[i].label, "normal", c[i].dat_bytes);
    }
}

static void disk_health_metrics(struct store *s, struct text_buffer *out)
{
    static const char name[] = "dfs_volume_disk_health";
    char dir[VOLUME_PATH_MAX], meta_sums[VOLUME_PATH_MAX + 16];

    head(out, name, "State of the disk of each data directory: 0 healthy, 1 stalled, 2 failed.");
    for (uint32_t i = 0; i < s->location_count; i++) {
        const struct disk_location *loc = s->locations[i];

        snprintf(meta_sums, sizeof meta_sums, "name=\"%s\"", metric_label_escape(bytes_str(loc->dir_as_given), dir, sizeof dir));
        metric_text_u64(out, name, meta_sums, disk_monitor_state(loc->monitor));
    }
}

static void location_metrics(struct store *s, struct text_buffer *out)
{
    static const char resource[] = "SeaweedFS_volumeServer_resource";
    static const char max[] = "SeaweedFS_volumeServer_max_volumes";
    static const char rebuilds[] = "SeaweedFS_volumeServer_index_rebuilds_total";
    char name[2 * VOLUME_PATH_MAX];
    struct location_info l;
    uint64_t max_volumes = 0, trash_bytes = 0, trash_losses = 0;

    head(out, resource, "Bytes of the file systems of the data folders.");
    for (uint32_t i = 0; i < s->location_count; i++) {
        store_location_info(s, i, &l);
        (void)metric_label_escape(bytes_str(l.dir_as_given), name, sizeof name);
        max_volumes += l.max_volumes;
        trash_bytes += l.trash_bytes;
        trash_losses += l.trash_losses;
        /* used is what is not free to us, so that free + used = all. */
        sample(out, resource, "name", name, "all", l.total_bytes);
        sample(out, resource, "name", name, "avail", l.free_bytes);
        sample(out, resource, "name", name, "free", l.free_bytes);
        sample(out, resource, "name", name, "used", l.total_bytes - l.free_bytes);
    }
    head(out, "dfs_volume_attic_bytes", "Bytes outside the volumes that are kept for dfs undo.");
    metric_text_u64(out, "dfs_volume_attic_bytes", "", trash_bytes);
    metric_text_head(out, "dfs_volume_attic_losses_total", "counter", "How often some were given up before -undoDays were over.");
    metric_text_u64(out, "dfs_volume_attic_losses_total", "", trash_losses);
    head(out, max, "Number of volumes that there are slots for.");
    text_printf(out, "%s %" PRIu64 "\n", max, max_volumes);
    text_printf(out, "# HELP %s Damaged leveldb indexes that were built anew.\n# TYPE %s counter\n%s %" PRIu64 "\n", rebuilds,
                rebuilds, rebuilds, atomic_load_explicit(&s->map_rebuilds, memory_order_relaxed));
}

static void vacuum_step_metrics(struct text_buffer *out, const char *name, const char *help, const struct vacuum_metrics *m)
{
    metric_text_head(out, name, "counter", help);
    metric_text_u64(out, name, "success=\"false\"", metric_value(&m->failed));
    metric_text_u64(out, name, "success=\"true\"", metric_value(&m->succeeded));
}

static void vacuum_metrics(struct store *s, struct text_buffer *out)
{
    static const char seconds[] = "SeaweedFS_volumeServer_vacuuming_seconds";

    vacuum_step_metrics(out, "SeaweedFS_volumeServer_vacuuming_compact_count", "Compactions of volumes.", &s->compactions);
    vacuum_step_metrics(out, "SeaweedFS_volumeServer_vacuuming_commit_count", "Commits of compacted volumes.", &s->commits);
    metric_text_head(out, seconds, "histogram", "Time of those steps.");
    metric_text_histogram(out, seconds, "type=\"commit\"", &s->commits.seconds);
    metric_text_histogram(out, seconds, "type=\"compact\"", &s->compactions.seconds);
}

static void disk_error_metrics(struct store *s, struct text_buffer *out)
{
    static const char name[] = "SeaweedFS_volumeServer_disk_error_status";
    static const char errors[] = "SeaweedFS_volumeServer_storage_io_error_total";
    char dir[2 * VOLUME_PATH_MAX];
    struct location_info l;

    head(out, name, "1 if the disk of a data directory cannot be used.");
    for (uint32_t i = 0; i < s->location_count; i++) {
        store_location_info(s, i, &l);
        sample(out, name, "name", metric_label_escape(bytes_str(l.dir_as_given), dir, sizeof dir), "error",
               l.offline || disk_monitor_state(s->locations[i]->monitor) != DISK_HEALTHY);
    }
    metric_text_head(out, errors, "counter", "Disk operations that failed with EIO.");
    metric_text_u64(out, errors, "", disk_io_errors());
}

/* The speed of each folder's disk, and how writes are held to it. */
enum pacing_family { DIRTY, WINDOW, WAITING, PACED, FLUSH_ERRORS, FLUSHES, READS, QUEUES, DIRECT, PACING_FAMILIES };

static void pacing_sample(struct text_buffer *out, const char *name, enum pacing_family family, const struct location_info *l)
{
    char dir[VOLUME_PATH_MAX], meta_sums[VOLUME_PATH_MAX + 16];

    snprintf(meta_sums, sizeof meta_sums, "name=\"%s\"", metric_label_escape(bytes_str(l->dir_as_given), dir, sizeof dir));
    switch (family) {
    case DIRTY:
        metric_text_u64(out, name, meta_sums, l->dirty_bytes);
        break;
    case WINDOW:
        metric_text_u64(out, name, meta_sums, l->window_bytes);
        break;
    case WAITING:
        metric_text_u64(out, name, meta_sums, l->waiting);
        break;
    case PACED:
        metric_text_seconds(out, name, meta_sums, l->paced_ns);
        break;
    case FLUSH_ERRORS:
        metric_text_u64(out, name, meta_sums, l->flush_errors);
        break;
    case FLUSHES:
        metric_text_histogram(out, name, meta_sums, l->flush_seconds);
        break;
    case READS:
        metric_text_histogram(out, name, meta_sums, l->read_seconds);
        break;
    case QUEUES:
        metric_text_histogram(out, name, meta_sums, l->queue_seconds);
        break;
    case DIRECT:
        metric_text_u64(out, name, meta_sums, l->direct_bytes);
        break;
    case PACING_FAMILIES:
        break;
    }
}

static void pacing_metrics(struct store *s, struct text_buffer *out)
{
    static const struct {
        const char *name, *type, *help;
    } families[PACING_FAMILIES] = {
        [DIRTY] = {"SeaweedFS_volumeServer_dirty_bytes", "gauge", "Bytes that are written and not yet on the disk."},
        [WINDOW] = {"SeaweedFS_volumeServer_dirty_window_bytes", "gauge", "How many of them there may be."},
        [WAITING] = {"SeaweedFS_volumeServer_paced_uploads", "gauge", "Uploads that wait for the disk."},
        [PACED] = {"SeaweedFS_volumeServer_paced_seconds_total", "counter", "Time that writes were held back, summed."},
        [FLUSH_ERRORS] = {"SeaweedFS_volumeServer_flush_errors_total", "counter", "Flushes that failed."},
        [FLUSHES] = {"SeaweedFS_volumeServer_flush_seconds", "histogram", "Time of flushes."},
        [READS] = {"dfs_volume_disk_read_seconds", "histogram", "Time of reads that the page cache could not answer."},
        [QUEUES] = {"dfs_volume_disk_queue_seconds", "histogram", "Time that reads and writes waited for their turn."},
        [DIRECT] = {"dfs_volume_direct_write_bytes_total", "counter", "Bytes that were written past the page cache."},
    };
    struct location_info l;

    for (enum pacing_family f = 0; f < PACING_FAMILIES; f++) {
        metric_text_head(out, families[f].name, families[f].type, families[f].help);
        for (uint32_t i = 0; i < s->location_count; i++) {
            store_location_info(s, i, &l);
            if (l.flush_seconds != NULL)
                pacing_sample(out, families[f].name, f, &l);
        }
    }
}

void store_metrics(struct store *s, struct text_buffer *out)
{
    struct collection_sums *sums;
    struct volume_info *infos;
    uint32_t count;

    if (store_snapshot(s, &infos, &count) != 0)
        return;
    sums = calloc((size_t)count + 1, sizeof *sums);
    if (sums != NULL)
        collection_metrics(out, sums, sum_collections(infos, count, sums));
    free(sums);
    free(infos);
    location_metrics(s, out);
    disk_health_metrics(s, out);
    disk_error_metrics(s, out);
    vacuum_metrics(s, out);
    pacing_metrics(s, out);
}
