/* Changes the store's table of data directories while the server runs. */
#include "volume/engine/store_directories.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/cluster/uuid.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/thread.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/journal_serial.h"
#include "volume/engine/files/taken_ids.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/location/shard_dir.h"
#include "volume/engine/location/trash_dir.h"
#include "volume/engine/move/move_mark.h"
#include "volume/engine/store/location_preview.h"
#include "volume/engine/store_quarantine.h"

#define CLOSE_POLL_MS 20u

/* ---- checks ---- */

/* The volumes of the new directories. */
struct found_volumes {
    struct store *store;
    uint32_t *ids;
    uint32_t count, cap;
    uint32_t earlier; /* the first so many ids are sorted, and belong to directories that were checked before */
    uint32_t duplicate;
};

static int note_volume(const char *name, void *arg)
{
    struct found_volumes *f = arg;
    struct bytes base, collection;
    struct volume_info served;
    uint32_t id;

    if (!name_strip_suffix(bytes_str(name), ".dat", &base) || volume_base_parse(base, &collection, &id) != 0)
        return 0;
    if (store_volume_info(f->store, id, &served) ||
        (f->earlier > 0 && bsearch(&id, f->ids, f->earlier, sizeof id, order_by_u32) != NULL)) {
        f->duplicate = id;
        return DFS_EEXIST;
    }
    if (!ARRAY_RESERVE(f->ids, f->cap, f->count + 1))
        return DFS_ENOMEM;
    f->ids[f->count++] = id;
    return 0;
}

/* A start serves the newer of two replicas.  A running server cannot change to another one, because the first is being written. */
static int check_volumes(const struct disk_location *loc, struct found_volumes *f, char why[DIR_WHY_MAX])
{
    int rc = disk_list(loc->dir, note_volume, f);

    if (f->duplicate != 0)
        return dir_fail(why, rc, "data directory '%s' holds volume %" PRIu32 ", which is also in another directory of this "
                        "server: move one replica away, or restart the server so that it serves the newer one",
                        loc->dir_as_given, f->duplicate);
    if (rc != 0)
        return dir_fail(why, rc, "cannot list data directory '%s': %s", loc->dir_as_given, dfs_err_text(rc));
    if (f->count > 0)
        qsort(f->ids, f->count, sizeof *f->ids, order_by_u32);
    f->earlier = f->count;
    return 0;
}

static int check_not_cloned(const struct disk_location *loc, const struct disk_location *other, char why[DIR_WHY_MAX])
{
    if (strcmp(loc->uuid, other->uuid) != 0 || disk_location_is_released(other))
        return 0;
    return dir_fail(why, DFS_EEXIST, "data directories '%s' and '%s' have the same " LOCATION_UUID_NAME
                    ": one is a copy of the other", other->dir_as_given, loc->dir_as_given);
}

static bool has_durable_uuid(const struct disk_location *loc)
{
    char stored[STORE_UUID_MAX];

    return store_dir_read_uuid(loc->dir, stored) == 0 && disk_sync_folder(loc->dir) == 0;
}

static int check_identity(const struct disk_location *loc, const char *cluster_id, bool is_preview, char why[DIR_WHY_MAX])
{
    const char *own = loc->cluster.id;
    int rc = 0;

    if (own[0] != '\0' && !uuid_continues(cluster_id, own))
        return dir_fail(why, DFS_EDENIED, "data directory '%s' belongs to cluster %s, and this server to %s%s",
                        loc->dir_as_given, own, cluster_id[0] != '\0' ? "cluster " : "no cluster yet", cluster_id);
    if (loc->read_only || (!is_preview && !has_durable_uuid(loc)))
        return dir_fail(why, DFS_EREADONLY, "data directory '%s' cannot be written: check its owner, its mount options and "
                        "its free space", loc->dir_as_given);
    for (uint32_t i = 0; rc == 0 && i < loc->store->location_count; i++)
        rc = check_not_cloned(loc, loc->store->locations[i], why);
    return rc;
}

/* Unlike a start, this creates no directory: a missing one usually means that its disk is not mounted. */
static int check_path(const char *path, struct disk_location *const *earlier, uint32_t count, char why[DIR_WHY_MAX])
{
    struct stat st;
    int rc = disk_stat(path, &st);

    if (rc == DFS_ENOTFOUND)
        return dir_fail(why, rc, "data directory '%s' does not exist: mount its disk, and create it", path);
    if (rc != 0 || !S_ISDIR(st.st_mode))
        return dir_fail(why, DFS_EINVAL, "cannot use data directory '%s': %s", path,
                        rc != 0 ? dfs_err_text(rc) : "it is not a directory");
    for (uint32_t i = 0; i < count; i++)
        if (earlier[i]->dev == st.st_dev && earlier[i]->ino == st.st_ino)
            return dir_fail(why, DFS_EEXIST, "data directories '%s' and '%s' are the same directory", earlier[i]->dir_as_given,
                            path);
    return 0;
}

/* ---- adding ---- */

static int open_all(struct store *s, const struct dir_spec *specs, uint32_t count, const char *cluster_id, bool is_preview,
                    struct disk_location **out, char why[DIR_WHY_MAX])
{
    struct found_volumes found = {.store = s};
    uint32_t opened = 0;
    int rc = 0;

    while (rc == 0 && opened < count) {
        struct disk_location *loc = NULL;

        rc = check_path(specs[opened].path, out, opened, why);
        if (rc == 0 && is_preview)
            rc = disk_location_preview(s, &specs[opened], &loc, why);
        else if (rc == 0)
            rc = disk_location_open(s, &specs[opened], &loc, why);
        if (rc != 0)
            break;
        rc = check_identity(loc, cluster_id, is_preview, why);
        for (uint32_t i = 0; rc == 0 && i < opened; i++)
            rc = check_not_cloned(loc, out[i], why);
        if (rc == 0)
            rc = check_volumes(loc, &found, why);
        out[opened++] = loc;
    }
    free(found.ids);
    while (rc != 0 && opened > 0)
        store_dir_discard(out[--opened]);
    return rc;
}

int store_dirs_check(struct store *s, const struct dir_spec *specs, uint32_t count, const char *cluster_id, char why[DIR_WHY_MAX])
{
    struct disk_location *previews[STORE_LOCATIONS_MAX];
    int rc = open_all(s, specs, count, cluster_id, true, previews, why);

    for (uint32_t i = 0; rc == 0 && i < count; i++)
        store_dir_discard(previews[i]);
    return rc;
}

/* The check comes first, so that a directory that is rejected is left as it was. */
int store_dirs_open(struct store *s, const struct dir_spec *specs, uint32_t count, const char *cluster_id,
                    struct disk_location **out, char why[DIR_WHY_MAX])
{
    int rc = store_dirs_check(s, specs, count, cluster_id, why);

    return rc != 0 ? rc : open_all(s, specs, count, cluster_id, false, out, why);
}

void store_dir_discard(struct disk_location *loc)
{
    disk_location_stop(loc);
    disk_location_free(loc);
}

int store_dir_publish(struct disk_location *loc, uint32_t index)
{
    struct store *s = loc->store;
    struct disk_location *former = index < s->location_count ? s->locations[index] : NULL;

    CHECK(former != NULL ? former->state == DIR_CLOSED : index == s->location_count && index < STORE_LOCATIONS_MAX);
    loc->state = DIR_JOINING;
    int rc = journal_serial_open(loc);
    if (rc == 0)
        rc = disk_location_start(loc, index);
    if (rc == 0)
        rc = disk_monitor_start(loc->monitor);
    if (rc != 0) {
        store_dir_discard(loc);
        return rc;
    }
    loc->monitored = true;
    loc->former = former;
    s->locations[index] = loc;
    if (former == NULL)
        s->location_count = index + 1;
    return 0;
}

int store_dir_serve(struct store *s, uint32_t index)
{
    struct disk_location *loc = s->locations[index];

    store_save_gateway_collections(loc); /* the expiry of its trash depends on them */
    int rc = disk_location_list(loc);
    if (rc == 0)
        move_recover(loc);
    if (rc == 0)
        shard_dir_scan(loc->shards);
    taken_ids_look(s, 0);
    if (rc == 0 && loc->volume_count > 0)
        rc = store_load_directory(loc);
    if (rc == 0)
        store_dir_fence(s, index, false);
    return rc;
}

/* ---- releasing ---- */

uint32_t store_dir_count_unserved(struct store *s, uint32_t index)
{
    taken_ids_look(s, 0);
    return store_count_unserved(s, index);
}

void store_dir_fence(struct store *s, uint32_t index, bool fenced)
{
    CHECK(!disk_location_is_released(s->locations[index]));
    pthread_mutex_lock(&s->lock); /* store_table_add() looks at the state under this lock */
    s->locations[index]->state = fenced ? DIR_FENCED : DIR_IN_USE;
    pthread_mutex_unlock(&s->lock);
    while (fenced && atomic_load(&s->locations[index]->switches) > 0) /* the caller must see the volume that such a move adds */
        clock_sleep_ms(CLOSE_POLL_MS);
    shared_changed(&s->shared);
}

int store_dir_unlist(struct store *s, uint32_t index)
{
    struct disk_location *loc = s->locations[index];
    struct volume **all;
    uint32_t count;
    int rc = store_volumes(s, &all, &count);

    CHECK(loc->state == DIR_FENCED && loc->unlisted == NULL);
    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < count; i++) {
        struct volume *v = all[i];

        if (v->location != loc) {
            volume_unref(v);
            continue;
        }
        volume_set_no_write(v, VOLUME_CLOSING, NULL);
        (void)store_table_remove(s, v);
        all[loc->unlisted_count++] = v;
    }
    loc->unlisted = all;
    shared_changed(&s->shared);
    return 0;
}

/* Another thread may still be loading the volume, and publish a generation later.  So the volume is closed whenever it is open,
 * until the caller has the last reference.  Returns whether it has. */
static bool close_volume(struct volume *v)
{
    if (atomic_load(&v->gen) != NULL)
        (void)volume_on_writer(v, volume_close_on_writer, NULL); /* a failed disk cannot be closed cleanly */
    return atomic_load(&v->refs) == 1;
}

static void close_volumes(struct disk_location *loc)
{
    while (loc->unlisted_count > 0) {
        bool stopping = atomic_load(&loc->shared->stopping);
        uint32_t left = 0;

        for (uint32_t i = 0; i < loc->unlisted_count; i++) {
            struct volume *v = loc->unlisted[i];

            if (close_volume(v) || (stopping && !store_is_opening(loc->store) && atomic_load(&v->gen) == NULL))
                volume_unref(v);
            else
                loc->unlisted[left++] = v;
        }
        loc->unlisted_count = left;
        shared_nudge_loops(loc->shared);
        (void)epoch_reclaim(loc->shared->epoch);
        clock_sleep_ms(CLOSE_POLL_MS);
    }
    free(loc->unlisted);
    loc->unlisted = NULL;
}

static void do_nothing(struct writer_cmd *)
{
}

/* The writer may still be closing and renaming volumes that store_quarantine() has abandoned.  It runs a command without a volume
 * only after all earlier work. */
static void await_writer(struct disk_location *loc)
{
    writer_run(loc->inbox, &(struct writer_cmd){.run = do_nothing});
}

/* The writer and the pools stay, idle, because a request that began earlier may still pass work to them. */
static void *close_main(void *arg)
{
    struct disk_location *loc = arg;

    while (atomic_load(&loc->moves) > 0) /* they fail at their next step */
        clock_sleep_ms(CLOSE_POLL_MS);
    close_volumes(loc);
    await_writer(loc);
    disk_location_join_calls(loc);
    shard_dir_close(loc->shards);
    taken_ids_forget(loc->store, loc->index);
    trash_dir_detach(loc);
    disk_monitor_stop(loc->monitor);
    disk_close(&loc->lock_fd);
    disk_close(&loc->dir_fd);
    log_info("data directory '%s' is released: its disk can be unmounted", loc->dir_as_given);
    loc->state = DIR_CLOSED;
    return NULL;
}

void store_dir_close(struct store *s, uint32_t index)
{
    struct disk_location *loc = s->locations[index];

    CHECK(loc->state == DIR_FENCED && loc->unlisted != NULL);
    pthread_mutex_lock(&loc->lock); /* disk_location_run() looks at the state under this lock */
    loc->state = DIR_CLOSING;
    pthread_mutex_unlock(&loc->lock);
    taken_ids_forget(s, index);
    shard_dir_changed(loc->shards); /* this also signals the change of the directory */
    loc->closer_started = thread_start(&loc->closer, close_main, loc) == 0;
    if (!loc->closer_started)
        close_main(loc);
}

void store_dir_await(struct store *s, uint32_t index, bool awaited)
{
    s->locations[index]->awaited = awaited;
}
