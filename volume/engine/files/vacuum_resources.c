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
#define OLD_WAIT_STEPS 100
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

void vacuum_run_free(struct vacuum *r)
{
    struct volume *v = r->volume;
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    bool remove_map = r->map != NULL && r->map_in_folder && is_served(v);

    version_builder_free(r->versions);
    version_reader_release(&r->copy_reader);
    if (r->copy_gen != NULL) {
        r->copy_gen->fd = -1;
        r->copy_gen->deferred = NULL;
    }
    volume_gen_unref(r->copy_gen);
    disk_close(&r->idx_in);
    disk_close(&r->dat_fd);
    disk_close(&r->idx_fd);
    disk_close(&r->deferred_map_fd);
    deferred_free(r->deferred);
    disk_close(&r->late.old_fd);
    free(r->late.entries);
    free(r->late.old_entries);
    if (r->has_ballast)
        location_ballast_take_back(v->location);
    needle_map_free(r->map);
    needle_map_free(r->dropped);
    if (remove_map)
        (void)volume_remove_folder(volume_path(v, vacuum_map_suffix(r), path));
    if (r->epoch != NULL)
        epoch_unregister(v->shared->epoch, r->epoch);
    volume_gen_unref(r->gen);
    version_reader_release(&r->reader);
    free(r->rows_raw);
    free(r->rows);
    free(r->window);
    free(r->dat_buf);
    free(r->idx_buf);
    free(r);
    volume_unref(v);
}

int vacuum_run_new(struct volume *v, struct vacuum **out)
{
    struct vacuum *r = calloc(1, sizeof *r);
    int rc;

    if (r == NULL)
        return DFS_ENOMEM;
    volume_ref(v);
    r->volume = v;
    r->idx_in = r->dat_fd = r->idx_fd = r->deferred_map_fd = r->late.old_fd = -1;
    r->bytes_per_s = v->shared->options.vacuum_bytes_per_s;
    r->paced_from_ns = clock_mono_ns();
    rc = epoch_register(v->shared->epoch, &r->epoch);
    if (rc != 0) {
        vacuum_run_free(r);
        return rc;
    }
    /* The run holds map pointers only during lookups. */
    epoch_offline(r->epoch);
    *out = r;
    return 0;
}

void vacuum_attach(struct volume *v, struct vacuum *r)
{
    bool converts = r != NULL ? r->conversion != NULL : v->vacuum->conversion != NULL;

    v->vacuum = r;
    if (!converts)
        return;
    pthread_mutex_lock(&v->lock);
    v->conversion_shard_set = r != NULL ? r->conversion->shard_set : 0;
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
    struct vacuum *r = v->vacuum;

    CHECK(writer_is_current(v->location->inbox));
    if (r == NULL)
        return;
    atomic_store_explicit(&r->cancel, true, memory_order_relaxed);
    if (r->state != VACUUM_READY)
        return; /* its thread will notice the cancellation and clean up */
    vacuum_attach(v, NULL);
    vacuum_remove_copy(r);
    vacuum_run_free(r);
}
