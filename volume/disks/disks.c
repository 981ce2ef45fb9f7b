/* Starts and stops the thread that changes the directories, and looks for the new disks of pending replacements. */
#include "volume/disks/disks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"
#include "volume/base/node.h"
#include "volume/disks/slots.h"

#define WATCH_EVERY_MS 1000u
#define SAVE_AGAIN_MS 60000u

/* ---- watching ---- */

static void run_watch(struct work *w)
{
    struct disks *d = CONTAINER_OF(w, struct disks, watch);
    bool pending = false, everywhere;

    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX && !atomic_load(&d->deps.node->stopping); i++)
        pending |= d->replacements[i] != NULL && slot_complete_replacement(d, i, false) != 0;
    if (d->unsaved && clock_mono_ms() >= d->save_again_ms) {
        (void)replacements_save(d->deps.store, d->replacements, &everywhere);
        d->unsaved = !everywhere;
        d->save_again_ms = everywhere ? 0 : clock_mono_ms() + SAVE_AGAIN_MS;
    }
    d->watching = pending || d->unsaved;
}

static void done_watch(struct work *w)
{
    disks_watch(CONTAINER_OF(w, struct disks, watch));
}

static void on_timer(void *arg)
{
    struct disks *d = arg;

    if (!d->watching || !slots_submit(d, &d->watch))
        disks_watch(d);
}

void disks_watch(struct disks *d)
{
    loop_timer_set(&d->timer, WATCH_EVERY_MS);
}

/* ---- lifecycle ---- */

int disks_new(struct store_options *so, struct disks **out)
{
    struct disks *d = calloc(1, sizeof *d);

    if (d == NULL)
        return DFS_ENOMEM;
    *out = d;
    pthread_mutex_init(&d->lock, NULL);
    for (uint32_t i = 0; i < so->dir_count; i++) {
        struct replacement r;
        bool recorded = false;

        d->slots[i].max_volumes = so->max_volumes[i];
        bool pending = replacement_find(so->dirs, so->dir_count, i, &r, &recorded);
        d->unsaved |= recorded;
        if (!pending)
            continue;
        d->replacements[i] = malloc(sizeof r);
        if (d->replacements[i] == NULL)
            return DFS_ENOMEM;
        *d->replacements[i] = r;
        so->released_uuids[i] = d->replacements[i]->uuid;
        log_warning("data directory '%s' is not opened, because its disk is being replaced", r.path);
    }
    d->watching = d->unsaved;
    return 0;
}

int disks_start(struct disks *d, const struct disks_deps *deps)
{
    struct work_pool *pool;

    d->deps = *deps;
    d->watch = (struct work){.loop = deps->control, .run = run_watch, .done = done_watch};
    loop_timer_init(&d->timer, deps->control, on_timer, d);
    for (uint32_t i = 0; i < store_location_count(deps->store); i++) {
        struct location_info dir;

        store_location_info(deps->store, i, &dir);
        mount_point_of(MOUNTS_CURRENT, dir.dir, d->slots[i].mount_point);
    }
    for (size_t i = 0; i < VOLUME_STATE_DIRS; i++) {
        const char *path = deps->node->o.state_dirs[i];

        if (path != NULL && !path_resolve(path, d->state_dirs[i]))
            (void)snprintf(d->state_dirs[i], PATH_MAX, "%s", path);
    }
    int rc = work_pool_new("vs-disks", 1, &pool);
    if (rc != 0)
        return rc;
    pthread_mutex_lock(&d->lock);
    d->pool = pool;
    pthread_mutex_unlock(&d->lock);
    return 0;
}

void disks_stop(struct disks *d)
{
    if (d == NULL)
        return;
    pthread_mutex_lock(&d->lock);
    struct work_pool *pool = d->pool;

    d->pool = NULL;
    pthread_mutex_unlock(&d->lock);
    work_pool_free(pool);
}

void disks_free(struct disks *d)
{
    if (d == NULL)
        return;
    loop_timer_release(&d->timer);
    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX; i++)
        free(d->replacements[i]);
    pthread_mutex_destroy(&d->lock);
    free(d);
}
