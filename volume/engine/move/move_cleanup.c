/* Removes the side of a move that is no longer needed: after the switch, after a failure, and after a crash. */
#include <inttypes.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/quarantine_files.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/move/move_copy.h"
#include "volume/engine/move/move_mark.h"
#include "volume/engine/raw/arrival_files.h"

static int remove_trash_file(void *, const struct trash_file *f)
{
    return move_takes_trash_file(f) ? disk_unlink(f->path) : 0;
}

static int remove_trash(const struct volume *v)
{
    CHECK(loop_current() == NULL);
    int rc = trash_dir_each(v->location, v->id, remove_trash_file, NULL);

    return rc == 0 && atomic_load(&v->location->has_trash) ? trash_dir_sync(v->location) : rc;
}

/* DFS_ENOTFOUND if the volume has no .dat. */
static int stat_dat(const struct volume *v)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;

    return disk_stat(volume_path(v, ".dat", path), &st);
}

void move_remove_target(struct volume *target)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc = remove_trash(target);

    for (int i = ARRIVAL_FILES; i-- > 0;) /* an arrival that could not finish its renames would do so at the next start */
        (void)disk_unlink(volume_path(target, arriving_suffixes[i], path));
    if (volume_remove_files(target) != 0 || rc != 0)
        log_warning("cannot remove all files of '%s', the target of a move that did not finish", target->base);
}

void move_finish_source(struct volume *v, struct volume *source)
{
    CHECK(source->id == v->id && source->location != v->location);
    int rc = volume_remove_files(source);

    if (rc == 0)
        rc = volume_quarantine_files(source); /* what is left, such as B.cut-* */
    if (rc == 0)
        rc = remove_trash(source);
    if (rc != 0)
        log_warning("cannot remove all files of '%s', which has moved: %s; the next start tries again", source->base,
                    dfs_err_text(rc));
    pthread_mutex_lock(&v->lock);
    v->move.obsolete = rc == 0 && !v->move.mark.older_source_remains;
    pthread_mutex_unlock(&v->lock);
}

/* ---- at a start ---- */

static struct disk_location *find_location(struct store *s, const char *uuid)
{
    for (uint32_t i = 0; i < s->location_count; i++)
        if (strcmp(s->locations[i]->uuid, uuid) == 0 && !disk_location_is_released(s->locations[i]))
            return s->locations[i];
    return NULL;
}

/* The listing has chosen the target, so a source that still has its .dat is not newer. That .dat is quarantined and not removed,
 * because nothing here has compared the two. Writes still wait for the leader: the source may have been moved elsewhere while this
 * directory was missing, which only the generation shows. */
static void recover_served(struct volume *v, struct bytes collection, const struct move_mark *mark)
{
    struct disk_location *from = find_location(v->location->store, mark->from_uuid);
    struct volume *source = NULL;
    bool found = from != NULL && from != v->location && volume_new(from, v->id, collection, &source) == 0;
    int rc = found ? stat_dat(source) : DFS_EUNAVAILABLE;
    bool is_other_replica = rc == 0 && mark->source_removed;
    bool vouched = !is_other_replica && (mark->source_removed || rc == 0 || rc == DFS_ENOTFOUND);

    if (rc == 0 && vouched && !from->read_only && volume_quarantine_files(source) == 0)
        rc = DFS_ENOTFOUND;
    move_mark_attach(v, mark, vouched);
    if (rc == DFS_ENOTFOUND && !from->read_only)
        move_finish_source(v, source);
    volume_unref(source);
}

/* A target without its .dat was never served. One that has lost against its source was outdated while its directory was missing. */
static void recover_unserved(struct volume *target, const struct volume *served)
{
    struct move_mark mark;
    int rc = stat_dat(target);

    (void)move_mark_read(target, &mark);
    if (rc == DFS_ENOTFOUND && mark.source_removed) /* the volume was being deleted, and keeps its trash */
        (void)volume_remove_files(target);
    else if (rc == DFS_ENOTFOUND)
        move_remove_target(target);
    else if (rc == 0 && served != NULL && strcmp(served->location->uuid, mark.from_uuid) == 0 && !mark.source_removed &&
             volume_quarantine_files(target) == 0)
        (void)remove_trash(target);
}

static int recover_name(const char *name, void *arg)
{
    struct disk_location *loc = arg;
    struct bytes base, collection;
    struct move_mark mark;
    struct volume *target = NULL;
    char path[VOLUME_PATH_MAX];
    uint32_t id;

    if (name_strip_suffix(bytes_str(name), MOVE_MARK_SUFFIX ".tmp", &base) && volume_base_parse(base, &collection, &id) == 0 &&
        !loc->read_only && disk_location_path(loc, name, path) == 0)
        (void)disk_unlink(path); /* a mark that was being written */
    if (!name_strip_suffix(bytes_str(name), MOVE_MARK_SUFFIX, &base) || volume_base_parse(base, &collection, &id) != 0)
        return 0;
    struct volume *served = store_get(loc->store, id);

    if (served != NULL && served->location == loc) {
        if (move_mark_read(served, &mark))
            recover_served(served, collection, &mark);
    } else if (!loc->read_only && volume_new(loc, id, collection, &target) == 0) {
        recover_unserved(target, served);
    }
    volume_unref(target);
    volume_unref(served);
    return 0;
}

void move_recover(struct disk_location *loc)
{
    if (!loc->shared->options.look_only && !disk_location_is_released(loc))
        (void)disk_list(loc->dir, recover_name, loc);
}
