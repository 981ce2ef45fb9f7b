/* Receives a volume from another server as three files. The store does not see the volume until it is complete. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

#include "needle/err.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/taken_ids.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/location/trash_dir.h"
#include "volume/engine/raw/arrival_files.h"
#include "volume/engine/raw/index_check.h"
#include "volume/engine/records/stub_table.h"

#define PATH_BYTES (VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX)
#define UNWRITTEN_BYTES (8u << 20) /* flushes of clients' writes wait behind at most this much */

static int reject(struct arrival *a, int rc, const char *why)
{
    (void)snprintf(a->why, sizeof a->why, "%s", why);
    return rc;
}

/* ---- receiving ---- */

/* Chooses the directory with the most free space. A replica that will be replaced leaves its slot to the new one. */
static struct disk_location *choose_location(const struct arrival *a)
{
    struct disk_location *best = NULL;
    uint64_t most = a->expected_bytes;
    struct volume_info old;
    bool replaces = store_volume_info(a->store, a->volume_id, &old);

    for (uint32_t i = 0; i < a->store->location_count; i++) {
        struct disk_location *loc = a->store->locations[i];
        bool has_slot = disk_location_free_slots(loc) > 0 || (replaces && old.location_index == i);
        struct disk_space space;

        if (!store_dir_suits(a->store, i, a->disk_type))
            continue;
        if (!has_slot || disk_location_verify(loc) != 0 || disk_location_ask_space(loc, &space) != 0)
            continue;
        space.free_bytes += atomic_load(&loc->trash_bytes) + atomic_load(&loc->share.unwritten_bytes);
        space.free_bytes -= min_u64(space.free_bytes, min_free_bytes(loc->min_free, space.total_bytes));
        if (space.free_bytes > most) {
            best = loc;
            most = space.free_bytes;
        }
    }
    return best;
}

int arrival_create_files(struct arrival *a)
{
    char path[PATH_BYTES];
    int rc = 0;

    pthread_mutex_lock(&a->volume->location->arrival_lock);
    for (int i = 0; i < ARRIVAL_FILES && rc == 0; i++) {
        rc = disk_open(volume_path(a->volume, arriving_suffixes[i], path), O_RDWR | O_CREAT | O_EXCL, &a->fd[i]);
        if (rc == 0)
            rc = disk_sync_folder(a->volume->location->dir);
    }
    pthread_mutex_unlock(&a->volume->location->arrival_lock);
    return rc;
}

int arrival_begin(struct arrival *a)
{
    for (int i = 0; i < ARRIVAL_FILES; i++)
        a->fd[i] = -1;
    int rc = a->from_shards ? 0 : store_check_untaken(a->store, a->volume_id, a->why);
    if (rc != 0)
        return rc;
    struct disk_location *loc = choose_location(a);
    if (loc == NULL)
        return reject(a, DFS_ENOSPC, "no space left: no data directory has a free slot and enough space for it");
    (void)trash_dir_prepare(loc, a->expected_bytes);
    a->dir_index = loc->index;
    rc = volume_new(loc, a->volume_id, bytes_str(a->collection), &a->volume);
    if (rc == 0)
        rc = arrival_create_files(a);
    return rc == DFS_EEXIST ? reject(a, rc, "it is already being copied to this server") : rc;
}

int arrival_append(struct arrival *a, enum arrival_file file, struct bytes piece)
{
    uint64_t pos = a->bytes[file];

    if (piece.n == 0)
        return 0;
    int rc = atomic_load(&a->volume->location->low_space) ? DFS_ENOSPC : disk_write_sparse(a->fd[file], piece.p, piece.n, pos);
    if (rc == 0)
        rc = disk_writeback_start(a->fd[file], pos, piece.n);
    if (rc == 0 && pos >= UNWRITTEN_BYTES)
        rc = disk_writeback_wait(a->fd[file], pos - UNWRITTEN_BYTES, piece.n);
    a->bytes[file] += piece.n;
    return rc;
}

/* ---- verifying ---- */

static bool is_under_replicated(const struct arrival *a, const struct volume_vif *vif)
{
    return a->other_replicas > 0 &&
           a->other_replicas < replica_placement_copies(volume_vif_placement(vif, a->volume->sb.placement));
}

static int check_records(struct arrival *a, const struct volume_vif *vif)
{
    struct index_check k = {
        .dat_fd = a->fd[ARRIVAL_DAT],
        .idx_fd = a->fd[ARRIVAL_IDX],
        .version = a->volume->sb.version,
        .width = vif->offset_width,
        .dat_bytes = a->bytes[ARRIVAL_DAT],
        .idx_bytes = a->bytes[ARRIVAL_IDX],
        .lenient = is_under_replicated(a, vif),
        .cancelled = a->cancelled,
        .arg = a->arg,
    };
    int rc = index_check_run(&k);

    a->last_ns = k.last_ns;
    if (rc == DFS_ECORRUPT && k.bad_count > 0)
        (void)snprintf(a->why, sizeof a->why, "needle %" PRIx64 " is corrupt, and %u more: use another source or delete them",
                       k.bad_keys[0], k.bad_count - 1);
    return rc;
}

int arrival_verify(struct arrival *a)
{
    char path[PATH_BYTES];
    struct volume_vif vif;
    int rc = 0;

    for (int i = 0; i < ARRIVAL_FILES && rc == 0; i++)
        rc = disk_sync(a->fd[i]);
    if (rc != 0)
        return rc;
    if (superblock_read(a->fd[ARRIVAL_DAT], &a->volume->sb) != 0)
        return reject(a, DFS_ECORRUPT, "its .dat has no valid superblock");
    if (volume_vif_read(volume_path(a->volume, arriving_suffixes[ARRIVAL_VIF], path), &vif) != 0)
        return reject(a, DFS_ECORRUPT, "its .vif cannot be read");
    return check_records(a, &vif);
}

/* ---- mounting and cleaning up ---- */

static int close_and_settle(struct arrival *a)
{
    bool ours = a->fd[ARRIVAL_DAT] != -1;

    for (int i = 0; i < ARRIVAL_FILES; i++)
        disk_close(&a->fd[i]);
    return ours ? arrival_files_settle(a->volume->location->dir, a->volume->base) : 0;
}

static int take_names(struct arrival *a)
{
    char from[PATH_BYTES], to[PATH_BYTES];
    struct stat st;

    if (disk_stat(volume_path(a->volume, ".idx", to), &st) != DFS_ENOTFOUND ||
        disk_stat(volume_path(a->volume, ".dat", to), &st) != DFS_ENOTFOUND)
        return DFS_EEXIST;
    int rc = disk_rename(volume_path(a->volume, arriving_suffixes[ARRIVAL_DAT], from), to);
    return rc != 0 ? rc : close_and_settle(a);
}

int arrival_name_files(struct arrival *a)
{
    pthread_mutex_lock(&a->volume->location->arrival_lock);
    int rc = take_names(a);
    pthread_mutex_unlock(&a->volume->location->arrival_lock);
    return rc;
}

void arrival_discard_files(struct arrival *a)
{
    (void)close_and_settle(a);
}

/* The volume enters the table first, which keeps others from creating files with its id. */
int arrival_mount(struct arrival *a)
{
    struct volume *v = a->volume;
    int rc = store_table_add(a->store, v);

    if (rc != 0)
        return rc;
    volume_ref(v);
    rc = arrival_name_files(a);
    if (rc == 0)
        rc = volume_load(v);
    else
        store_table_remove(a->store, v);
    taken_ids_look(a->store, v->id);
    shared_changed(v->shared);
    return rc;
}

void arrival_release(struct arrival *a)
{
    arrival_discard_files(a);
    volume_unref(a->volume);
    a->volume = NULL;
}
