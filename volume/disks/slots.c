/* Puts a directory into use or releases it, in the order that the other parts of the server need. */
#include "volume/disks/slots.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/loop_call.h"
#include "net/sys/mounts.h"
#include "volume/base/fence.h"
#include "volume/base/node.h"
#include "volume/engine/location_journal_dir.h"
#include "volume/engine/store/location_preview.h"
#include "volume/engine/store/location_returned.h"
#include "volume/engine/store_quarantine.h"
#include "volume/heartbeat/heartbeat.h"
#include "volume/maintenance/auto_vacuum.h"
#include "volume/maintenance/scrub.h"
#include "volume/sets/sets_lifecycle.h"

bool slots_submit(struct disks *d, struct work *w)
{
    pthread_mutex_lock(&d->lock);
    bool running = d->pool != NULL;

    if (running)
        work_submit(d->pool, w);
    pthread_mutex_unlock(&d->lock);
    return running;
}

/* ---- the masters ---- */

static void on_announce(struct loop_call *call, void *heartbeat)
{
    heartbeat_directories_changed(heartbeat);
    loop_call_end(call, 0);
}

static void tell_masters(struct disks *d)
{
    (void)loop_call(d->deps.control, on_announce, d->deps.heartbeat);
}

/* ---- adding ---- */

static bool is_being_restored(const char *dir)
{
    char path[PATH_MAX + sizeof RESTORE_MARKER_NAME];
    struct stat st;

    snprintf(path, sizeof path, "%s/" RESTORE_MARKER_NAME, dir);
    return disk_stat(path, &st) == 0;
}

static int check_mounted(struct disks *d, const struct dir_spec *spec, char why[DIR_WHY_MAX])
{
    char resolved[PATH_MAX], mount_point[PATH_MAX], cause[DIR_WHY_MAX];

    if (disk_type_is_journal(spec->disk_type)) {
        if (store_check_journal_mount(d->deps.store, spec->path, cause) != 0)
            return dir_fail(why, DFS_ENOTFOUND, "cannot use -journalDir '%s': %s", spec->path, cause);
    } else if (path_resolve(spec->path, resolved) && mount_is_missing(resolved, mount_point)) {
        return dir_fail(why, DFS_ENOTFOUND, "the disk of data directory '%s' is not mounted: " MOUNTS_CONFIGURED " lists '%s'",
                        spec->path, mount_point);
    } else if (discovery_check_mount(d->discovery, spec->path, cause) != 0) {
        return dir_fail(why, DFS_ENOTFOUND, "cannot use data directory '%s': %s", spec->path, cause);
    }
    return 0;
}

static int check_paths(struct disks *d, const struct dir_spec *specs, uint32_t count, char why[DIR_WHY_MAX])
{
    for (uint32_t i = 0; i < count; i++) {
        int rc = check_mounted(d, &specs[i], why);

        if (rc != 0)
            return rc;
    }
    for (uint32_t i = 0; i < count; i++)
        if (is_being_restored(specs[i].path))
            return dir_fail(why, DFS_EBUSY, "`dfs restore` has not finished in '%s': run it again", specs[i].path);
    return 0;
}

int slots_open(struct disks *d, const struct dir_spec *specs, uint32_t count, struct disk_location **out, char why[DIR_WHY_MAX])
{
    struct fencing_token known = fence_known(d->deps.fence);
    int rc = check_paths(d, specs, count, why);

    return rc != 0 ? rc : store_dirs_open(d->deps.store, specs, count, known.cluster_id, out, why);
}

int slots_check(struct disks *d, const struct dir_spec *specs, uint32_t count, char why[DIR_WHY_MAX])
{
    struct fencing_token known = fence_known(d->deps.fence);
    int rc = check_paths(d, specs, count, why);

    return rc != 0 ? rc : store_dirs_check(d->deps.store, specs, count, known.cluster_id, why);
}

/* The replica sets come first, because they decide whether a volume may be served.  The masters must know the directory before
 * they hear of its volumes. */
int slot_fill(struct disks *d, uint32_t index, struct disk_location *loc, const struct dir_spec *spec, char why[DIR_WHY_MAX])
{
    struct slot *slot = &d->slots[index];
    struct location_info dir;
    int rc = store_dir_publish(loc, index);

    if (rc != 0)
        return dir_fail(why, rc, "cannot use data directory '%s': %s", spec->path, dfs_err_text(rc));
    store_location_info(d->deps.store, index, &dir);
    mount_point_of(MOUNTS_CURRENT, dir.dir, slot->mount_point);
    slot->lacks_mount_point = slot->mount_point[0] == '\0';
    slot->max_volumes = spec->max_volumes;
    rc = sets_add_dir(d->deps.sets, index);
    if (rc == 0)
        rc = scrub_add_dir(d->deps.scrub, index);
    if (rc == 0)
        rc = auto_vacuum_add_disks(d->deps.auto_vacuum);
    if (rc == 0) {
        fence_add_dir(d->deps.fence);
        tell_masters(d);
        rc = store_dir_serve(d->deps.store, index);
        scrub_report_saved(d->deps.scrub, index);
    }
    if (rc != 0) {
        store_dir_fence(d->deps.store, index, true);
        (void)slot_release(d, index);
        return dir_fail(why, rc, "cannot use data directory '%s': %s", spec->path, dfs_err_text(rc));
    }
    store_save_journal_mount(d->deps.store, index);
    slot_note_opened(d, index, spec);
    slot->is_mark_loaded = false;
    write_marks_load(d);
    log_info("data directory '%s' is in use as number %u", dir.dir_as_given, index);
    d->watching = d->unsaved = true; /* it needs the list of replacements, and may have brought an old one */
    d->save_again_ms = 0;
    return 0;
}

/* ---- releasing ---- */

int slot_glance(struct disks *d, uint32_t index, struct slot_contents *out)
{
    struct location_info dir;
    struct volume_info *all;
    uint32_t count;
    int rc = store_snapshot(d->deps.store, &all, &count);

    if (rc != 0)
        return rc;
    store_location_info(d->deps.store, index, &dir);
    *out = (struct slot_contents){.has_failed = dir.offline || dir.disk.state == DISK_FAILED};
    out->unserved = store_count_unserved(d->deps.store, index);
    for (const struct volume_info *v = all; v < all + count; v++) {
        if (v->location_index != index)
            continue;
        out->replicas++;
        if (!sets_is_dispensable(d->deps.sets, v->id) && out->needed++ == 0)
            out->needed_id = v->id;
    }
    free(all);
    return 0;
}

int slot_examine(struct disks *d, uint32_t index, bool forced, struct slot_contents *out)
{
    uint32_t unserved = store_dir_count_unserved(d->deps.store, index);
    int rc = slot_glance(d, index, out);

    if (rc != 0)
        return rc;
    out->unserved = unserved;
    return holder_examine_dir(d->deps.holder, index, out->has_failed || forced, &out->stake);
}

struct phrase slot_phrase_held(const struct slot_contents *has)
{
    return has->replicas > 0 ? phrase_count(has->replicas, "replica", "replicas")
                             : phrase_count(has->stake.shards, "shard", "shards");
}

const char *slot_state_dir(const struct disks *d, const struct location_info *dir)
{
    for (size_t i = 0; i < VOLUME_STATE_DIRS; i++)
        if (path_is_within(d->state_dirs[i], dir->dir) || path_is_within(d->state_dirs[i], dir->dir_as_given))
            return d->state_dirs[i];
    return NULL;
}

/* sets_remove_dir() passes through the control loop.  So no heartbeat lists a volume of the directory together with the placeholder
 * that takes its slot. */
int slot_release(struct disks *d, uint32_t index)
{
    struct location_info dir;

    store_location_info(d->deps.store, index, &dir);
    int rc = store_dir_unlist(d->deps.store, index);
    if (rc != 0)
        return rc;
    log_at(dir.volumes > 0 || dir.trash_bytes > 0 ? LOG_WARNING : LOG_INFO,
           "releasing data directory '%s' with %u replicas, and with %llu bytes of trash that `dfs undo` can no longer restore",
           dir.dir_as_given, dir.volumes, (unsigned long long)dir.trash_bytes);
    sets_remove_dir(d->deps.sets, index);
    store_dir_close(d->deps.store, index);
    tell_masters(d);
    return 0;
}

/* ---- replacing ---- */

static void set_why_missing(struct disks *d, uint32_t index, const char *why)
{
    pthread_mutex_lock(&d->lock);
    (void)snprintf(d->slots[index].why_missing, DIR_WHY_MAX, "%s", why);
    pthread_mutex_unlock(&d->lock);
}

bool slot_set_replacement(struct disks *d, uint32_t index, struct replacement *r)
{
    bool everywhere;

    free(d->replacements[index]);
    d->replacements[index] = r;
    d->slots[index].waits_for[0] = '\0';
    store_dir_await(d->deps.store, index, r != NULL);
    set_why_missing(d, index, "");
    bool saved = replacements_save(d->deps.store, d->replacements, &everywhere);
    d->unsaved |= !everywhere;
    d->watching = true;
    return saved;
}

/* A directory that was missing at the start may be the old one or a new one. */
static int check_disk(const struct disks *d, const struct replacement *r, bool old_disk, char why[DIR_WHY_MAX])
{
    if (r->is_missing)
        return discovery_check_path(d->discovery, r->path, why);
    int rc = replacement_check(r, why);
    if (old_disk && rc == 0)
        return dir_fail(why, DFS_ENOTFOUND, "another disk is mounted there");
    return old_disk && rc == DFS_EEXIST ? 0 : rc;
}

/* The leader has then taken the old replica OUT, which it does only while another server has all of its writes. */
static bool is_rebuilt_here(uint32_t volume_id, void *sets)
{
    struct set_view view;

    sets_view(sets, volume_id, &view);
    return (view.role == SET_IN_SYNC || view.role == SET_BACKFILLING) && view.leased && view.full > 0;
}

static int open_replacement(struct disks *d, uint32_t index, bool old_disk, char why[DIR_WHY_MAX])
{
    const struct replacement *r = d->replacements[index];
    struct disk_location *loc = NULL;
    struct location_info old;

    store_location_info(d->deps.store, index, &old);
    if (old.state != DIR_CLOSED)
        return dir_fail(why, DFS_EBUSY, "files on the old disk are still in use; if it hangs, detach it so that its I/O fails");
    int rc = check_disk(d, r, old_disk, why);
    if (rc != 0)
        return rc;
    struct dir_spec spec = {r->path, d->slots[index].max_volumes, store_disk_type(d->deps.store, index), old.min_free};
    rc = slots_open(d, &spec, 1, &loc, why);
    if (rc == DFS_EEXIST && r->is_missing) {
        struct fencing_token known = fence_known(d->deps.fence);

        store_dir_retire_replaced(d->deps.store, &spec, known.cluster_id, is_rebuilt_here, d->deps.sets);
        rc = slots_open(d, &spec, 1, &loc, why);
    }
    return rc != 0 ? rc : slot_fill(d, index, loc, &spec, why);
}

int slot_complete_replacement(struct disks *d, uint32_t index, bool old_disk)
{
    struct slot *slot = &d->slots[index];
    char why[DIR_WHY_MAX];
    int rc = open_replacement(d, index, old_disk, why);

    if (rc == 0) {
        (void)slot_set_replacement(d, index, NULL);
        return 0;
    }
    store_dir_await(d->deps.store, index, true); /* a directory that failed at the last step now has the slot */
    if (rc != DFS_EBUSY && strcmp(why, slot->waits_for) != 0)
        log_info("waiting for the disk of '%s': %s", d->replacements[index]->path, why);
    memcpy(slot->waits_for, why, sizeof why);
    if (d->replacements[index]->is_missing)
        set_why_missing(d, index, why);
    return rc;
}
