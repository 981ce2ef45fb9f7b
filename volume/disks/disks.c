/* Starts and stops the thread that changes the directories, and looks for missing disks and those of pending replacements. */
#include "volume/disks/disks.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/uuid.h"
#include "net/health/dir_history.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"
#include "net/text/jsonw.h"
#include "volume/base/node.h"
#include "volume/disks/slots.h"

#define WATCH_EVERY_MS 1000u
#define SAVE_AGAIN_MS  60000u

/* ---- watching ---- */

static bool are_marks_due(const struct disks *d)
{
    return atomic_load(&d->marks.is_periodic) && clock_mono_ms() >= d->mark_again_ms;
}

static void run_watch(struct work *w)
{
    struct disks *d = CONTAINER_OF(w, struct disks, watch);
    bool pending = false, everywhere;

    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX && !atomic_load(&d->deps.node->stopping); i++)
        pending |= d->replacements[i] != NULL && slot_complete_replacement(d, i, false) != 0;
    if (d->unsaved && clock_mono_ms() >= d->save_again_ms) {
        (void)replacements_save(d->deps.store, d->replacements, &everywhere);
        everywhere &= slots_save_records(d);
        d->unsaved = !everywhere;
        d->save_again_ms = everywhere ? 0 : clock_mono_ms() + SAVE_AGAIN_MS;
    }
    if (are_marks_due(d)) {
        write_marks_update(d);
        d->mark_again_ms = clock_mono_ms() + WRITE_MARKS_EVERY_MS;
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

    if (!(d->watching || are_marks_due(d)) || !slots_submit(d, &d->watch))
        disks_watch(d);
}

void disks_watch(struct disks *d)
{
    loop_timer_set(&d->timer, WATCH_EVERY_MS);
}

bool disks_is_missing(struct disks *d, uint32_t index, char why[DIR_WHY_MAX])
{
    pthread_mutex_lock(&d->lock);
    memcpy(why, d->slots[index].why_missing, DIR_WHY_MAX);
    pthread_mutex_unlock(&d->lock);
    return why[0] != '\0';
}

uint64_t disks_lost_write_ns(const struct disks *d, uint32_t index)
{
    return atomic_load(&d->slots[index].lost_write_ns);
}

const struct discovery *disks_discovery(const struct disks *d)
{
    return d->discovery;
}

void disks_read_history(struct disks *d, struct store *store)
{
    d->journal_dir_count = store_read_journal_dir_ids(store, d->journal_dir_ids);
    unlisted_dirs_find(d);
}

static void put_unlisted(const struct disks *d, struct jsonw *w)
{
    jsonw_put_array(w, DIR_HISTORY_UNLISTED);
    for (const struct unlisted_dir *u = d->unlisted; u != NULL; u = u->next) {
        if (atomic_load(&u->is_listed_again))
            continue;
        jsonw_object(w);
        jsonw_put_str(w, DIR_HISTORY_ID, u->record.uuid);
        jsonw_put_str(w, DIR_HISTORY_PATH, u->record.listed);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

void disks_put_history(const struct disks *d, struct jsonw *w)
{
    jsonw_key(w, DIR_HISTORY_JOURNAL_IDS);
    jsonw_array(w);
    for (uint32_t i = 0; i < d->journal_dir_count; i++)
        jsonw_string(w, bytes_str(d->journal_dir_ids[i]));
    jsonw_array_end(w);
    jsonw_key(w, DIR_HISTORY_EMPTIED);
    jsonw_array(w);
    for (uint32_t i = 0; d->discovery != NULL && i < d->discovery->count; i++)
        if (d->discovery->dirs[i].is_emptied)
            jsonw_string(w, bytes_str(d->discovery->dirs[i].path));
    jsonw_array_end(w);
    put_unlisted(d, w);
}

/* ---- lifecycle ---- */

static bool is_missing_at_start(const struct disks *d, uint32_t index)
{
    return d->discovery != NULL && wanted_dir_is_missing(&d->discovery->dirs[index]);
}

static void take_record(struct slot *slot, const struct wanted_dir *w)
{
    slot->record = w->record;
    slot->has_record = w->has_record;
    if (strcmp(w->path, w->listed) != 0)
        slot->listed = w->listed;
}

static void describe_missing(struct slot *slot, const struct wanted_dir *w, struct replacement *out)
{
    *out = (struct replacement){.is_missing = true};
    memcpy(out->path, w->path, sizeof out->path);
    if (w->has_record && w->record.uuid[0] != '\0')
        memcpy(out->uuid, w->record.uuid, sizeof out->uuid);
    else
        uuid_new_placeholder(out->uuid);
    memcpy(slot->waits_for, w->why_missing, sizeof slot->waits_for);
    memcpy(slot->why_missing, w->why_missing, sizeof slot->why_missing);
}

/* The masters give up a directory whose uuid is reported as released, so a missing one is reported without it. */
static int find_awaited(struct disks *d, struct store_options *so, uint32_t index, const char *const *present, uint32_t count)
{
    bool hangs = d->discovery != NULL && d->discovery->dirs[index].found->error == ETIMEDOUT;
    struct replacement r;

    if (!hangs && replacement_find(present, count, so->dirs[index], &r, &d->unsaved))
        log_warning("data directory '%s' is not opened, because its disk is being replaced", r.path);
    else if (is_missing_at_start(d, index))
        describe_missing(&d->slots[index], &d->discovery->dirs[index], &r);
    else
        return 0;
    d->replacements[index] = malloc(sizeof r);
    if (d->replacements[index] == NULL)
        return DFS_ENOMEM;
    *d->replacements[index] = r;
    so->released_uuids[index] = r.is_missing ? "" : d->replacements[index]->uuid;
    d->watching = true;
    return 0;
}

int disks_new(struct store_options *so, const struct discovery *found, struct disks **out)
{
    struct disks *d = calloc(1, sizeof *d);
    const char *present[STORE_LOCATIONS_MAX];
    uint32_t present_count = 0;
    int rc = 0;

    if (d == NULL)
        return DFS_ENOMEM;
    *out = d;
    pthread_mutex_init(&d->lock, NULL);
    d->discovery = found;
    d->list_version = found != NULL ? found->version : 0;
    for (uint32_t i = 0; i < so->dir_count; i++) {
        d->slots[i].max_volumes = so->max_volumes[i];
        if (found != NULL)
            take_record(&d->slots[i], &found->dirs[i]);
        if (!is_missing_at_start(d, i))
            present[present_count++] = so->dirs[i];
    }
    for (uint32_t i = 0; rc == 0 && i < so->dir_count; i++)
        rc = find_awaited(d, so, i, present, present_count);
    d->watching |= d->unsaved;
    return rc;
}

int disks_start(struct disks *d, const struct disks_deps *deps)
{
    struct work_pool *pool;

    d->deps = *deps;
    d->watch = (struct work){.loop = deps->control, .run = run_watch, .done = done_watch};
    loop_timer_init(&d->timer, deps->control, on_timer, d);
    for (uint32_t i = 0; i < store_location_count(deps->store); i++) {
        const struct volume_options *o = &deps->node->o;
        struct location_info dir;

        store_location_info(deps->store, i, &dir);
        mount_point_of(MOUNTS_CURRENT, dir.dir, d->slots[i].mount_point);
        d->slots[i].lacks_mount_point = d->slots[i].mount_point[0] == '\0';
        if (!dir.released)
            slot_note_opened(d, i, &(struct dir_spec){o->dirs[i], o->max_volumes[i], o->disk_types[i], o->min_free[i]});
    }
    for (size_t i = 0; i < VOLUME_STATE_DIRS; i++) {
        const char *path = deps->node->o.state_dirs[i];

        if (path != NULL && !path_resolve(path, d->state_dirs[i]))
            (void)snprintf(d->state_dirs[i], PATH_MAX, "%s", path);
    }
    if (!slots_save_records(d))
        d->watching = d->unsaved = true;
    write_marks_load(d);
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
    if (pool == NULL)
        return;
    work_pool_free(pool);
    write_marks_update(d);
}

void disks_free(struct disks *d)
{
    if (d == NULL)
        return;
    loop_timer_release(&d->timer);
    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX; i++)
        free(d->replacements[i]);
    unlisted_dirs_free(d);
    pthread_mutex_destroy(&d->lock);
    free(d);
}
