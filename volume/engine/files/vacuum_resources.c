/* Allocates, cancels and frees the resources of one vacuum run. */
#include "volume/engine/files/vacuum_resources.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/files/volume_remove.h"

/* How long a commit waits for the old generation's last reader. */
#define OLD_WAIT_STEPS   100
#define OLD_WAIT_STEP_MS 2u

/* Waits briefly for the readers of the old generation and frees it. The old .dat keeps its blocks until then. */
void vacuum_wait_for_old(struct volume *v)
{
    for (int i = 0; i < OLD_WAIT_STEPS; i++) {
        (void)epoch_reclaim(v->shared->epoch);
        if (atomic_load_explicit(&v->generations, memory_order_acquire) <= 1)
            return;
        clock_sleep_ms(OLD_WAIT_STEP_MS);
    }
}

/* A volume that was closed and reopened is a different object, whose map directories have the same names. */
static bool is_served(struct volume *v)
{
    struct volume *there = store_get(v->location->store, v->id);

    volume_unref(there);
    return there == v;
}

void vacuum_run_free(struct vacuum *vacuum)
{
    struct volume *v = vacuum->volume;
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    bool remove_map = vacuum->map != NULL && vacuum->map_in_folder && is_served(v);

    version_builder_free(vacuum->versions);
    version_reader_release(&vacuum->copy_reader);
    if (vacuum->copy_gen != NULL) {
        vacuum->copy_gen->fd = -1;
        vacuum->copy_gen->deferred = NULL;
    }
    volume_gen_unref(vacuum->copy_gen);
    disk_close(&vacuum->idx_in);
    disk_close(&vacuum->dat_fd);
    disk_close(&vacuum->idx_fd);
    disk_close(&vacuum->deferred_map_fd);
    deferred_free(vacuum->deferred);
    disk_close(&vacuum->late.old_fd);
    free(vacuum->late.entries);
    free(vacuum->late.old_entries);
    if (vacuum->has_ballast)
        location_ballast_take_back(v->location);
    needle_map_free(vacuum->map);
    needle_map_free(vacuum->dropped);
    if (remove_map)
        (void)volume_remove_folder(volume_path(v, vacuum_map_suffix(vacuum), path));
    if (vacuum->epoch != NULL)
        epoch_unregister(v->shared->epoch, vacuum->epoch);
    volume_gen_unref(vacuum->gen);
    version_reader_release(&vacuum->reader);
    free(vacuum->rows_raw);
    free(vacuum->rows);
    free(vacuum->window);
    free(vacuum->dat_buf);
    free(vacuum->idx_buf);
    free(vacuum);
    volume_unref(v);
}

int vacuum_run_new(struct volume *v, struct vacuum **out)
{
    struct vacuum *vacuum = calloc(1, sizeof *vacuum);
    int rc;

    if (vacuum == NULL)
        return DFS_ENOMEM;
    volume_ref(v);
    vacuum->volume = v;
    vacuum->idx_in = vacuum->dat_fd = vacuum->idx_fd = vacuum->deferred_map_fd = vacuum->late.old_fd = -1;
    vacuum->bytes_per_s = v->shared->options.vacuum_bytes_per_s;
    vacuum->paced_from_ns = clock_mono_ns();
    rc = epoch_register(v->shared->epoch, &vacuum->epoch);
    if (rc != 0) {
        vacuum_run_free(vacuum);
        return rc;
    }
    /* The run holds map pointers only during lookups. */
    epoch_offline(vacuum->epoch);
    *out = vacuum;
    return 0;
}

void vacuum_attach(struct volume *v, struct vacuum *vacuum)
{
    bool converts = vacuum != NULL ? vacuum->conversion != NULL : v->vacuum->conversion != NULL;

    v->vacuum = vacuum;
    if (!converts)
        return;
    pthread_mutex_lock(&v->lock);
    v->conversion_shard_set = vacuum != NULL ? vacuum->conversion->shard_set : 0;
    pthread_mutex_unlock(&v->lock);
    shared_changed(v->shared);
}

const char *vacuum_map_suffix(const struct vacuum *r)
{
    return r->ldb_other ? VOLUME_LDB_SUFFIX : VACUUM_LDB_SUFFIX;
}

bool fd_has_name(int fd, const char *path)
{
    struct stat mine, there;

    return fd >= 0 && disk_fstat(fd, &mine) == 0 && disk_stat(path, &there) == 0 && mine.st_dev == there.st_dev &&
           mine.st_ino == there.st_ino;
}

void vacuum_remove_copy(const struct vacuum *r)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc = 0;

    if (fd_has_name(r->dat_fd, volume_path(r->volume, VACUUM_DAT_SUFFIX, path)))
        rc = disk_unlink(path);
    if (rc == 0 && fd_has_name(r->idx_fd, volume_path(r->volume, VACUUM_IDX_SUFFIX, path)))
        rc = disk_unlink(path);
    if (rc == 0 && fd_has_name(r->deferred_map_fd, volume_path(r->volume, DEFERRED_MAP_SUFFIX, path)))
        rc = disk_unlink(path);
    if (rc != 0)
        log_warning("cannot remove the copy of '%s'; the next vacuum or restart will remove it", r->volume->base);
}

void vacuum_drop(struct volume *v)
{
    struct vacuum *vacuum = v->vacuum;

    CHECK(writer_is_current(v->location->inbox));
    if (vacuum == NULL)
        return;
    atomic_store_explicit(&vacuum->cancel, true, memory_order_relaxed);
    if (vacuum->state != VACUUM_READY)
        return; /* its thread will notice the cancellation and clean up */
    vacuum_attach(v, NULL);
    vacuum_remove_copy(vacuum);
    vacuum_run_free(vacuum);
}
