/* Gives up shards, and moves them into the trash and back.
 *
 * In the trash a shard is a file of its volume, TIME-BASE.shard-ID-NN, so expiry, eviction and purge treat it like any other. */
#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/shard_dir.h"
#include "volume/engine/location/trash_dir.h"

#define BASE_MAX  200
#define ID_DIGITS (SHARD_SET_ID_TEXT_MAX - 1)

/* The collection is left out if it would not make a valid file name. */
static void format_base(const struct shard_manifest *m, char out[BASE_MAX])
{
    bool fits = m->collection[0] != '\0' && strchr(m->collection, '/') == NULL &&
                snprintf(out, BASE_MAX, "%s_%u", m->collection, m->volume_id) < BASE_MAX;

    if (!fits)
        (void)snprintf(out, BASE_MAX, "%u", m->volume_id);
}

static int move_to_trash(struct stored_shard *shard, const char *path)
{
    char base[BASE_MAX], suffix[sizeof TRASH_SHARD_SUFFIX + SHARD_NAME_MAX], name[SHARD_NAME_MAX], to[TRASH_PATH_MAX];
    struct disk_location *loc = shard->dir->loc;
    int rc = trash_dir_create(loc);

    (void)shard_name_format(shard->manifest.set_id, shard->manifest.shard, name);
    name[ID_DIGITS] = '-';
    (void)snprintf(suffix, sizeof suffix, TRASH_SHARD_SUFFIX "%s", name);
    format_base(&shard->manifest, base);
    if (rc == 0)
        rc = disk_sync_folder(loc->dir); /* the trash may be new, and must not vanish with the file */
    if (rc == 0)
        rc = disk_rename(path, trash_dir_path_of(loc, base, clock_latest_ns(), suffix, to));
    if (rc != 0)
        return rc;
    atomic_fetch_add(&loc->trash_bytes, shard->file_bytes);
    shard->in_trash = true;
    (void)trash_dir_sync(loc); /* at worst, a crash brings the shard back */
    return 0;
}

int stored_shard_dispose(struct stored_shard *shard, enum shard_disposal disposal)
{
    char path[SHARD_PATH_MAX];
    struct shard_dir *d = shard->dir;
    bool keeps = disposal == SHARD_TO_TRASH && shard->has_manifest && d->loc->shared->options.trash_ns != 0;
    int rc = disk_location_verify(d->loc);

    CHECK(shard_dir_find(d, shard->set_id, shard->index) == shard); /* the name still belongs to this file */
    if (rc != 0)
        return rc;
    (void)shard_path(d, shard->set_id, shard->index, "", path);
    rc = keeps ? move_to_trash(shard, path) : 0;
    if (rc != 0) {
        atomic_fetch_add(&d->loc->trash_losses, 1);
        log_warning("'%s' is not saved in the trash: %s", path, dfs_err_text(rc));
    }
    rc = shard->in_trash ? 0 : disk_unlink(path);
    if (rc != 0) {
        log_error("cannot remove '%s': %s", path, dfs_err_text(rc));
        return rc;
    }
    log_info("'%s' is %s", path, shard->in_trash ? "moved to the trash" : "removed");
    shard_dir_remove(d, shard, disposal == SHARD_TO_TRASH);
    return disk_sync_folder(shard_dir_path(d, path));
}

/* ---- files in the trash ---- */

struct trash_search {
    struct shard_dir *dir;
    uint64_t set_id;
    uint32_t index; /* for a purge */
};

static bool is_of_set(const struct trash_file *file, uint64_t set_id, unsigned *index)
{
    char name[SHARD_NAME_MAX];
    uint64_t own_id;

    if (strlen(file->suffix) != strlen(TRASH_SHARD_SUFFIX) + sizeof name - 1 ||
        strncmp(file->suffix, TRASH_SHARD_SUFFIX, strlen(TRASH_SHARD_SUFFIX)) != 0)
        return false;
    memcpy(name, file->suffix + strlen(TRASH_SHARD_SUFFIX), sizeof name);
    name[ID_DIGITS] = '.';
    return shard_name_parse(bytes_str(name), &own_id, index) == 0 && own_id == set_id;
}

static int purge_file(void *arg, const struct trash_file *file)
{
    const struct trash_search *q = arg;
    unsigned index;

    if (!is_of_set(file, q->set_id, &index) || index != q->index)
        return 0;
    int rc = disk_unlink(file->path);
    return rc == 0 ? trash_dir_sync(file->loc) : rc;
}

static int restore_file(void *arg, const struct trash_file *file)
{
    const struct trash_search *q = arg;
    char path[SHARD_PATH_MAX];
    struct stat st;
    unsigned index;

    if (!is_of_set(file, q->set_id, &index) || disk_stat(shard_path(q->dir, q->set_id, index, "", path), &st) != DFS_ENOTFOUND)
        return 0;
    int rc = shard_dir_create(q->dir);
    if (rc == 0)
        rc = disk_rename(file->path, path);
    if (rc == 0)
        rc = disk_sync_folder(shard_dir_path(q->dir, path));
    if (rc == 0)
        rc = trash_dir_sync(file->loc);
    return rc == 0 ? shard_dir_review(q->dir, q->set_id, index) : rc;
}

/* ---- calls ---- */

void shard_dir_end_lingering(struct shard_dir *d, uint64_t set_id, uint32_t volume_id)
{
    struct stored_shard *shard;

    pthread_mutex_lock(&d->lock);
    LIST_FOREACH(shard, &d->retired, link)
        if (shard->set_id == set_id || shard->manifest.volume_id == volume_id)
            shard->lingers = false;
    pthread_mutex_unlock(&d->lock);
}

static int purge(struct shard_dir *d, struct shard_place place)
{
    shard_dir_end_lingering(d, place.set_id, 0);
    return trash_dir_each(d->loc, 0, purge_file, &(struct trash_search){d, place.set_id, place.index});
}

static int retire_in(struct shard_dir *d, struct shard_place place, enum shard_disposal disposal)
{
    place.dir_index = d->loc->index;
    int rc = d->loaded ? store_shard_abandon(d->loc->store, place) : DFS_ELOADING;

    if (rc != 0)
        return rc;
    pthread_mutex_lock(&d->names_lock);
    struct stored_shard *shard = shard_dir_find(d, place.set_id, place.index);
    if (shard != NULL)
        rc = stored_shard_dispose(shard, disposal);
    if (rc == 0 && disposal == SHARD_PURGE)
        rc = purge(d, place);
    if (shard != NULL && d->loc->low_space)
        trash_dir_evict(d->loc, 0);
    shard_dir_sweep(d);
    pthread_mutex_unlock(&d->names_lock);
    if (shard != NULL) /* the leader may be waiting for this space */
        (void)disk_location_ask_space(d->loc, &(struct disk_space){0});
    return rc;
}

int store_shard_retire(struct store *s, struct shard_place place, enum shard_disposal disposal)
{
    int result = 0;

    for (uint32_t i = 0; i < s->location_count; i++) {
        struct shard_dir *d = place.dir_index == SHARD_ANY_DIR || place.dir_index == i ? shard_dir_at(s, i) : NULL;
        int rc = d != NULL ? retire_in(d, place, disposal) : 0;

        result = result != 0 ? result : rc;
    }
    return result;
}

int store_shards_restore(struct store *s, uint64_t set_id)
{
    bool found = false;
    int result = 0;

    for (uint32_t i = 0; i < s->location_count; i++) {
        struct shard_dir *d = shard_dir_at(s, i);
        int rc = d == NULL ? 0 : d->loaded ? shard_dir_check(d) : DFS_ELOADING;

        if (d != NULL && rc == 0) {
            pthread_mutex_lock(&d->names_lock);
            rc = trash_dir_each(d->loc, 0, restore_file, &(struct trash_search){d, set_id, 0});
            for (uint32_t index = 0; index < ERASURE_SHARDS_MAX; index++)
                found |= shard_dir_find(d, set_id, index) != NULL;
            pthread_mutex_unlock(&d->names_lock);
        }
        result = result != 0 ? result : rc;
    }
    return result == 0 && !found ? DFS_ENOTFOUND : result;
}
