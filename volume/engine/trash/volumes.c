/* Moves dropped volumes into the trash and back, and lists and purges what the trash holds of a volume.
 *
 * In both directions the other files are hard-linked before the .dat moves, so after a crash they are wherever the .dat is. */
#include <fcntl.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/taken_ids.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/location/shard_dir.h"
#include "volume/engine/location/trash_dir.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/trash/intake.h"
#include "volume/engine/trash/segment.h"

#define DONE 1
#define NAME_BYTES (TRASH_PATH_MAX + VOLUME_SUFFIX_MAX)

static const char *const companions[] = {".idx", ".vif", VOLUME_CHECKPOINT_SUFFIX, DEFERRED_SOURCE_SUFFIX, DEFERRED_MAP_SUFFIX};

static const char *with_suffix(const char *base, const char *suffix, char out[NAME_BYTES])
{
    (void)snprintf(out, NAME_BYTES, "%s%s", base, suffix);
    return out;
}

/* The companions keep their old names, too. */
static int move_volume(const struct disk_location *loc, const char *from_base, const char *to_base)
{
    char from[NAME_BYTES], to[NAME_BYTES];
    int rc = 0;

    for (size_t i = 0; i < ARRAY_LEN(companions) && rc == 0; i++) {
        rc = disk_unlink(with_suffix(to_base, companions[i], to));
        if (rc == 0)
            rc = disk_link(with_suffix(from_base, companions[i], from), to);
        if (rc == DFS_ENOTFOUND)
            rc = 0;
    }
    if (rc == 0)
        rc = trash_dir_sync(loc);
    if (rc == 0)
        rc = disk_rename(with_suffix(from_base, ".dat", from), with_suffix(to_base, ".dat", to));
    return rc == 0 ? trash_dir_sync(loc) : rc;
}

/* Releases preallocated space, and sets the modification time to now. */
static void truncate_at_end(const char *base)
{
    char path[NAME_BYTES];
    uint64_t bytes;
    int fd = -1;

    if (disk_open(with_suffix(base, ".dat", path), O_WRONLY, &fd) == 0 && disk_size(fd, &bytes) == 0)
        (void)disk_truncate(fd, bytes);
    disk_close(&fd);
}

void trash_take_volume(struct volume *v)
{
    char base[TRASH_PATH_MAX];

    if (!volume_has_trash(v) || digest_state_guard(v->digest_state).backfilling)
        return;
    int rc = trash_dir_create(v->location);
    if (rc == 0)
        rc = move_volume(v->location, v->base, trash_dir_path(v, clock_latest_ns(), "", base));
    if (rc == 0) {
        truncate_at_end(base);
    } else {
        atomic_fetch_add(&v->location->trash_losses, 1);
        log_warning("'%s' is not saved in the trash: %s", v->base, dfs_err_text(rc));
    }
    trash_dir_evict(v->location, 0);
}

static int each_file(struct store *s, uint32_t volume_id, trash_file_fn *fn, void *arg)
{
    int rc = 0;

    for (uint32_t i = 0; i < s->location_count && rc == 0; i++)
        rc = trash_dir_each(s->locations[i], volume_id, fn, arg);
    return rc;
}

static const char *base_of(const struct trash_file *f, char out[TRASH_PATH_MAX])
{
    (void)snprintf(out, TRASH_PATH_MAX, "%.*s", (int)(strlen(f->path) - strlen(f->suffix)), f->path);
    return out;
}

struct listing {
    int (*fn)(void *arg, const struct trash_volume *v);
    void *arg;
};

static int show_volume(void *arg, const struct trash_file *f)
{
    const struct listing *l = arg;
    struct trash_volume v = {.id = f->volume_id, .dropped_ns = strcmp(f->suffix, ".dat") == 0 ? f->time_ns : 0};
    struct volume_checkpoint ckp;
    struct digest_file digest_state;
    char base[TRASH_PATH_MAX];
    bool is_shard = strncmp(f->suffix, TRASH_SHARD_SUFFIX, strlen(TRASH_SHARD_SUFFIX)) == 0;

    if ((v.dropped_ns == 0 && !is_shard && strcmp(f->suffix, TRASH_SEGMENT_SUFFIX) != 0) ||
        collection_name_text(f->collection, v.collection) != 0)
        return 0;
    if (v.dropped_ns != 0 && volume_checkpoint_read_digest(base_of(f, base), &ckp, &digest_state) == 0) {
        v.newest_ns = ckp.last_append_ns;
        v.files = digest_state.live_count;
        for (uint32_t i = 0; i < DIGEST_BUCKETS && digest_state.kept.summed; i++)
            v.digest += digest_state.kept.buckets[i];
    }
    return l->fn(l->arg, &v);
}

int trash_each_volume(struct store *s, int (*fn)(void *arg, const struct trash_volume *v), void *arg)
{
    return each_file(s, 0, show_volume, &(struct listing){fn, arg});
}

static int restore_if_matching(void *dropped_ns, const struct trash_file *f)
{
    char from[TRASH_PATH_MAX], to[TRASH_PATH_MAX], path[NAME_BYTES];
    struct stat st;

    if (f->time_ns != *(uint64_t *)dropped_ns || strcmp(f->suffix, ".dat") != 0)
        return 0;
    if (f->loc->state != DIR_IN_USE || disk_monitor_hangs(f->loc->monitor)) /* it would leave the trash, but not be mounted */
        return DFS_EUNAVAILABLE;
    (void)snprintf(to, sizeof to, "%s/%.*s", f->loc->dir, (int)f->base.n, f->base.p);
    if (disk_stat(with_suffix(to, ".dat", path), &st) != DFS_ENOTFOUND)
        return DFS_EEXIST;
    truncate_at_end(base_of(f, from)); /* the ttl of the collection's policy starts again */
    int rc = move_volume(f->loc, from, to);
    for (size_t i = 0; i < ARRAY_LEN(companions) && rc == 0; i++)
        (void)disk_unlink(with_suffix(from, companions[i], path));
    return rc == 0 ? DONE : rc;
}

int trash_restore_volume(struct store *s, uint32_t volume_id, uint64_t dropped_ns)
{
    static pthread_mutex_t one_at_a_time = PTHREAD_MUTEX_INITIALIZER;

    pthread_mutex_lock(&one_at_a_time);
    struct volume *v = store_get(s, volume_id);
    int rc = v != NULL ? DFS_EEXIST : each_file(s, volume_id, restore_if_matching, &dropped_ns);
    pthread_mutex_unlock(&one_at_a_time);
    volume_unref(v);
    return rc == DONE ? 0 : rc == 0 ? DFS_ENOTFOUND : rc;
}

static int purge_file(void *arg, const struct trash_file *f)
{
    const struct version_list *const *files = arg;

    if (strcmp(f->suffix, TRASH_ROLLBACK_SUFFIX) == 0)
        return 0;
    if (*files != NULL && strcmp(f->suffix, TRASH_SEGMENT_SUFFIX) == 0)
        return segment_wipe(f->path, *files);
    int rc = disk_unlink(f->path);
    return rc == 0 ? trash_dir_sync(f->loc) : rc;
}

struct remnants {
    const struct disk_location *loc;
    uint32_t volume_id;
};

/* Removes the file if recovery has set it aside from that volume.  Nothing tells whose bytes it has. */
static int purge_remnant(const char *name, void *arg)
{
    const struct remnants *r = arg;
    char path[VOLUME_PATH_MAX];
    struct bytes suffix;

    if (volume_name_id(bytes_str(name), &suffix) != r->volume_id ||
        (strstr(suffix.p, VOLUME_CUT_INFIX) == NULL && strstr(suffix.p, VOLUME_INCOMPLETE_SUFFIX) == NULL))
        return 0;
    int rc = disk_location_path(r->loc, name, path);

    return rc == 0 && (rc = disk_unlink(path)) == 0 ? disk_sync_folder(r->loc->dir) : rc;
}

static atomic_uint purges_begun, purges_ended;

uint32_t trash_purge_count(void)
{
    uint32_t ended = atomic_load(&purges_ended), begun = atomic_load(&purges_begun);

    return 2 * begun + (begun != ended);
}

int trash_purge(struct store *s, uint32_t volume_id, const struct version_list *files)
{
    atomic_fetch_add(&purges_begun, 1);
    int rc = volume_id == 0 ? DFS_EINVAL : each_file(s, volume_id, purge_file, (void *)&files);

    atomic_fetch_add(&purges_ended, 1);
    for (uint32_t i = 0; i < s->location_count; i++)
        shard_dir_end_lingering(s->locations[i]->shards, 0, volume_id);
    for (uint32_t i = 0; i < s->location_count && rc == 0; i++) /* a missing directory may hold more */
        if (!disk_location_is_released(s->locations[i]) && (rc = disk_location_verify(s->locations[i])) == 0)
            rc = disk_list(s->locations[i]->dir, purge_remnant, &(struct remnants){s->locations[i], volume_id});
    if (rc != 0)
        return rc;
    struct volume *v = store_get(s, volume_id);
    if (v != NULL)
        atomic_store(&v->cut_bytes, 0);
    volume_unref(v);
    taken_ids_look(s, volume_id); /* the files may have been removed since the last scan */
    return store_has_unserved(s, volume_id) ? DFS_EEXIST : 0;
}
