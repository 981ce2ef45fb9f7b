/* Opens and closes the shards of a data directory, and compares dfs.shards with the table in each round of maintenance. */
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/location/shard_dir.h"

#define LOG_EVERY_MS  60000u
#define CLOSE_POLL_MS 20u

/* ---- the scan ---- */

static int review(struct shard_dir *d, uint64_t set_id, uint32_t index)
{
    pthread_mutex_lock(&d->names_lock);
    int rc = shard_dir_review(d, set_id, index);
    pthread_mutex_unlock(&d->names_lock);
    return rc;
}

/* Files with other names are left alone. */
static int visit(const char *name, void *arg)
{
    struct shard_dir *d = arg;
    struct bytes base = bytes_str(name);
    bool is_temporary = name_strip_suffix(bytes_str(name), SHARD_TEMP_SUFFIX, &base);
    uint64_t set_id;
    unsigned index;
    int rc = 0;

    if (shard_name_parse(base, &set_id, &index) != 0)
        return 0;
    pthread_mutex_lock(&d->names_lock);
    if (is_temporary)
        shard_intake_expire(d, set_id, index);
    else if (shard_dir_find(d, set_id, index) == NULL)
        rc = shard_dir_review(d, set_id, index);
    pthread_mutex_unlock(&d->names_lock);
    return rc;
}

static void review_known(struct shard_dir *d)
{
    struct shard_file_info *all;
    uint32_t count;

    if (store_shards_list(d->loc->store, d->loc->index, &all, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++)
        (void)review(d, all[i].place.set_id, all[i].place.index);
    free(all);
}

void shard_dir_scan(struct shard_dir *d)
{
    static struct log_gate rate;
    char path[SHARD_PATH_MAX];
    uint64_t skipped;

    if (d->loc->shared->options.look_only || disk_location_is_released(d->loc))
        return;
    pthread_mutex_lock(&d->names_lock);
    (void)shard_intakes_close(d, false);
    shard_dir_sweep(d);
    pthread_mutex_unlock(&d->names_lock);
    review_known(d);
    int rc = disk_list(shard_dir_path(d, path), visit, d);
    if (rc != 0 && rc != DFS_ENOTFOUND && log_every(&rate, LOG_EVERY_MS, &skipped))
        log_error("cannot list '%s': %s", path, dfs_err_text(rc));
    if (rc == 0 && !d->loaded && !d->loc->read_only)
        (void)disk_sync_folder(path); /* the last process may have been killed just after a rename */
    /* After an error the shards count as missing: one bad disk must not hold back the reports about the others. */
    if (!atomic_exchange(&d->loaded, true))
        shard_dir_changed(d);
}

/* ---- lifecycle ---- */

struct shard_dir *shard_dir_new(struct disk_location *loc)
{
    struct shard_dir *d = calloc(1, sizeof *d);

    if (d == NULL)
        return NULL;
    d->loc = loc;
    pthread_mutex_init(&d->names_lock, NULL);
    pthread_mutex_init(&d->lock, NULL);
    return d;
}

static bool close_unused(struct shard_dir *d)
{
    pthread_mutex_lock(&d->names_lock);
    while (d->count > 0)
        shard_dir_remove(d, d->table[d->count - 1], false);
    shard_dir_sweep(d);
    bool closed = shard_intakes_close(d, true) && LIST_EMPTY(&d->retired);
    pthread_mutex_unlock(&d->names_lock);
    return closed;
}

void shard_dir_close(struct shard_dir *d)
{
    while (!close_unused(d) && !atomic_load(&d->loc->shared->stopping))
        clock_sleep_ms(CLOSE_POLL_MS);
}

void shard_dir_free(struct shard_dir *d)
{
    if (d == NULL)
        return;
    for (uint32_t i = 0; i < d->count; i++)
        stored_shard_free(d->table[i]);
    for (struct stored_shard *shard = LIST_FIRST(&d->retired), *next; shard != NULL; shard = next) {
        next = LIST_NEXT(shard, link);
        stored_shard_free(shard);
    }
    (void)shard_intakes_close(d, true);
    free(d->table);
    pthread_mutex_destroy(&d->lock);
    pthread_mutex_destroy(&d->names_lock);
    free(d);
}
