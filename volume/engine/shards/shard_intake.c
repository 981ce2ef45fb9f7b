/* Receives a new shard file under a temporary name, and commits it.
 *
 * It does not track which ranges have arrived: the commit checks every byte against the manifest, so a gap or a stray write can
 * only make it fail.  No write can follow that check, because a commit excludes writers. */
#include <fcntl.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/open_files.h"
#include "volume/engine/location/shard_dir.h"

/* A file that gets no write for this long has lost its sender. */
#define IDLE_MS            (10 * 60000u)
/* A write waits for the bytes this far before it to reach the disk, which bounds the dirty pages of a file. */
#define DIRTY_WINDOW_BYTES (8u << 20)

struct shard_intake {
    uint64_t set_id;
    uint32_t index;
    int fd; /* stays open until the commit, so that its flush reports every failed writeback */
    /* under dir->lock */
    uint32_t users;
    bool committing;
    uint64_t used_ms;
    LIST_ENTRY(shard_intake) link;
};

/* ---- the list; changes need both locks ---- */

static struct shard_intake *find(struct shard_dir *d, uint64_t set_id, uint32_t index)
{
    struct shard_intake *in;

    LIST_FOREACH(in, &d->intakes, link)
        if (in->set_id == set_id && in->index == index)
            break;
    return in;
}

/* Frees it unless it has more than `own` users, or was used within idle_ms.  Its file stays. */
static bool forget(struct shard_dir *d, struct shard_intake *in, uint32_t own, uint64_t idle_ms)
{
    pthread_mutex_lock(&d->lock);
    bool idle = in->users == own && clock_mono_ms() - in->used_ms >= idle_ms;

    if (idle)
        LIST_REMOVE(in, link);
    pthread_mutex_unlock(&d->lock);
    if (idle) {
        disk_close(&in->fd);
        free(in);
    }
    return idle;
}

bool shard_intakes_close(struct shard_dir *d, bool all)
{
    for (struct shard_intake *in = LIST_FIRST(&d->intakes), *next; in != NULL; in = next) {
        next = LIST_NEXT(in, link);
        (void)forget(d, in, 0, all ? 0 : IDLE_MS);
    }
    return LIST_EMPTY(&d->intakes);
}

void shard_intake_expire(struct shard_dir *d, uint64_t set_id, uint32_t index)
{
    char path[SHARD_PATH_MAX];

    if (find(d, set_id, index) != NULL || d->loc->read_only || disk_location_verify(d->loc) != 0)
        return;
    pthread_mutex_lock(&d->lock);
    shard_dir_repay_locked(d, set_id);
    pthread_mutex_unlock(&d->lock);
    (void)disk_unlink(shard_path(d, set_id, index, SHARD_TEMP_SUFFIX, path));
}

static int create(struct shard_dir *d, struct shard_place place)
{
    char path[SHARD_PATH_MAX];
    struct shard_intake *in;
    uint32_t count = 0;

    LIST_FOREACH(in, &d->intakes, link)
        count++;
    if (count >= SHARDS_UNFINISHED_MAX)
        return DFS_EBUSY;
    in = malloc(sizeof *in);
    if (in == NULL)
        return DFS_ENOMEM;
    *in = (struct shard_intake){.set_id = place.set_id, .index = place.index, .fd = -1, .used_ms = clock_mono_ms()};
    int rc = shard_dir_create(d);
    if (rc == 0)
        rc = disk_open(shard_path(d, place.set_id, place.index, SHARD_TEMP_SUFFIX, path), O_RDWR | O_CREAT | O_TRUNC, &in->fd);
    if (rc != 0) {
        free(in);
        return rc;
    }
    pthread_mutex_lock(&d->lock);
    LIST_INSERT_HEAD(&d->intakes, in, link);
    pthread_mutex_unlock(&d->lock);
    return 0;
}

static int enter(struct shard_dir *d, struct shard_place place, bool to_commit, struct shard_intake **out)
{
    pthread_mutex_lock(&d->lock);
    struct shard_intake *in = find(d, place.set_id, place.index);
    int rc = in == NULL ? DFS_ENOTFOUND : in->committing || (to_commit && in->users > 0) ? DFS_EBUSY : 0;

    if (rc == 0) {
        in->users++;
        in->committing = to_commit;
        *out = in;
    }
    pthread_mutex_unlock(&d->lock);
    return rc;
}

static void leave(struct shard_dir *d, struct shard_intake *in)
{
    pthread_mutex_lock(&d->lock);
    in->users--;
    in->used_ms = clock_mono_ms();
    pthread_mutex_unlock(&d->lock);
}

/* ---- writing ---- */

static int check_writable(const struct shard_dir *d)
{
    if (d == NULL || d->loc->state != DIR_IN_USE || !d->loaded || d->loc->offline || disk_location_no_write(d->loc) != 0)
        return DFS_EUNAVAILABLE;
    if (disk_type_is_journal(d->loc->disk_type)) /* an older master may choose any directory */
        return DFS_EUNAVAILABLE;
    return d->loc->read_only ? DFS_EREADONLY : 0;
}

static int write_paced(struct disk_location *loc, int fd, uint64_t offset, struct bytes data)
{
    struct disk_call call = disk_call_begin(loc->monitor, DISK_IO_WRITE);
    int rc = disk_write(fd, data.p, data.n, offset);

    if (rc == 0)
        rc = disk_writeback_start(fd, offset, data.n);
    if (rc == 0 && offset >= DIRTY_WINDOW_BYTES)
        rc = disk_writeback_wait(fd, offset - DIRTY_WINDOW_BYTES, data.n);
    (void)disk_call_end(call, rc);
    atomic_fetch_add_explicit(&loc->grown_bytes, data.n, memory_order_relaxed);
    if (rc == DFS_ENOSPC)
        disk_location_found_full(loc);
    return rc;
}

static int write_range(struct shard_dir *d, struct shard_place place, uint64_t offset, struct bytes data, uint32_t volume_id)
{
    struct shard_intake *in = NULL;
    int rc = enter(d, place, false, &in);

    if (rc == DFS_ENOTFOUND) {
        pthread_mutex_lock(&d->names_lock);
        rc = find(d, place.set_id, place.index) != NULL ? 0 : create(d, place);
        if (rc == 0)
            rc = enter(d, place, false, &in);
        pthread_mutex_unlock(&d->names_lock);
    }
    if (rc != 0)
        return rc;
    rc = write_paced(d->loc, in->fd, offset, data);
    if (rc == 0 && volume_id != 0)
        shard_dir_borrow(d, place.set_id, volume_id, data.n);
    leave(d, in);
    return rc;
}

static bool has_file_of(struct store *s, struct shard_dir *d, uint32_t volume_id)
{
    struct volume_info replica;
    bool found = store_volume_info(s, volume_id, &replica) && shard_dir_at(s, replica.location_index) == d;

    pthread_mutex_lock(&d->lock);
    for (uint32_t i = 0; i < d->count && !found; i++)
        found = d->table[i]->has_manifest && d->table[i]->manifest.volume_id == volume_id;
    pthread_mutex_unlock(&d->lock);
    return found;
}

/* A file that cannot be finished for lack of space gives its space back at once. */
int store_shard_write(struct store *s, struct shard_place place, uint64_t offset, struct bytes data, uint32_t volume_id)
{
    struct shard_dir *d = shard_dir_at(s, place.dir_index);
    int rc = check_writable(d);

    if (rc != 0 || data.n == 0)
        return rc;
    if (offset > SHARD_CONTENT_MAX || data.n > SHARD_CONTENT_MAX - offset)
        return DFS_ETOOBIG;
    rc = d->loc->low_space && !has_file_of(s, d, volume_id) ? DFS_ENOSPC : write_range(d, place, offset, data, volume_id);
    if (rc == DFS_ENOSPC || rc == DFS_EIO)
        (void)store_shard_abandon(s, place);
    return rc;
}

uint32_t store_shards_unfinished(struct store *s, uint32_t dir_index, uint64_t idle_ms,
                                 struct shard_place out[SHARDS_UNFINISHED_MAX])
{
    struct shard_dir *d = shard_dir_at(s, dir_index);
    const struct shard_intake *in;
    uint32_t count = 0;

    if (d == NULL)
        return 0;
    pthread_mutex_lock(&d->lock);
    LIST_FOREACH(in, &d->intakes, link)
        if (count < SHARDS_UNFINISHED_MAX && clock_mono_ms() - in->used_ms >= idle_ms)
            out[count++] = (struct shard_place){in->set_id, in->index, dir_index};
    pthread_mutex_unlock(&d->lock);
    return count;
}

int store_shard_abandon(struct store *s, struct shard_place place)
{
    struct shard_dir *d = shard_dir_at(s, place.dir_index);
    int rc = d != NULL ? shard_dir_check(d) : DFS_EUNAVAILABLE;

    if (rc != 0)
        return rc;
    pthread_mutex_lock(&d->names_lock);
    struct shard_intake *in = find(d, place.set_id, place.index);
    if (in != NULL && !forget(d, in, 0, 0))
        rc = DFS_EBUSY;
    else if (in != NULL)
        shard_intake_expire(d, place.set_id, place.index);
    pthread_mutex_unlock(&d->names_lock);
    return rc;
}

/* ---- committing ---- */

static int flush(struct shard_dir *d, int fd, uint64_t file_bytes)
{
    uint64_t written_bytes;
    int rc = disk_size(fd, &written_bytes);

    if (rc == 0 && written_bytes != file_bytes)
        rc = written_bytes < file_bytes ? DFS_ECORRUPT : disk_truncate(fd, file_bytes);
    if (rc != 0)
        return rc;
    struct disk_call call = disk_call_begin(d->loc->monitor, DISK_IO_FLUSH);
    return disk_call_end(call, disk_datasync(fd));
}

static int read_back(struct stored_shard *shard, uint32_t tolerated, struct shard_pace pace)
{
    if (shard->state != SHARD_FILE_WHOLE)
        return shard->state == SHARD_FILE_FOREIGN ? DFS_EDENIED : shard->unreadable ? DFS_EIO : DFS_ECORRUPT;
    int rc = stored_shard_verify(shard, SHARD_TEMP_SUFFIX, pace);
    return rc == 0 && (shard->state != SHARD_FILE_WHOLE || shard->bad_count > tolerated) ? DFS_ECORRUPT : rc;
}

/* A misnamed file may be the only copy of another shard, so it goes to the trash. */
static int make_room(struct shard_dir *d, const struct stored_shard *shard)
{
    int rc = shard_dir_review(d, shard->set_id, shard->index);
    struct stored_shard *former = shard_dir_find(d, shard->set_id, shard->index);

    if (rc != 0 || former == NULL)
        return rc;
    pthread_mutex_lock(&d->lock);
    enum shard_file_state state = former->state;
    pthread_mutex_unlock(&d->lock);
    if (state == SHARD_FILE_FOREIGN)
        return DFS_EEXIST;
    if (!former->has_manifest ||
        (shard_manifest_same_set(&former->manifest, &shard->manifest) && former->manifest.shard == shard->index))
        return 0;
    return stored_shard_dispose(former, SHARD_TO_TRASH);
}

/* Takes ownership of f. */
static int install(struct shard_dir *d, struct stored_shard *shard)
{
    char from[SHARD_PATH_MAX], to[SHARD_PATH_MAX];
    int rc = check_writable(d);

    if (rc == 0)
        rc = disk_location_verify(d->loc);
    if (rc == 0)
        rc = make_room(d, shard);
    if (rc == 0)
        rc = disk_rename(shard_path(d, shard->set_id, shard->index, SHARD_TEMP_SUFFIX, from),
                         shard_path(d, shard->set_id, shard->index, "", to));
    if (rc == 0)
        rc = disk_sync_folder(shard_dir_path(d, to));
    if (rc != 0) {
        stored_shard_free(shard);
        return rc;
    }
    stored_shard_note_change(shard);
    /* The heartbeat that reports the shard must not count its bytes as free. */
    (void)disk_location_ask_space(d->loc, &(struct disk_space){0});
    shard->verified_ms = max_u64(clock_wall_ns(), shard->changed_ns) / 1000000;
    open_files_cache_shard_if_short(shard_path(d, shard->set_id, shard->index, "", to), &shard->fd);
    return shard_dir_add(d, shard);
}

/* The caller of an earlier commit may have missed its response. */
static int check_committed(struct store *s, struct shard_place place, uint64_t file_bytes)
{
    struct shard_file_info info;
    struct stored_shard *shard;

    if (!store_shard_info(s, place, &info) || info.file_bytes != file_bytes)
        return DFS_ENOTFOUND;
    int rc = store_shard_get(s, place, &shard);
    if (rc != 0)
        return rc;
    rc = stored_shard_confirm(shard);
    stored_shard_unref(shard);
    return rc;
}

int store_shard_commit(struct store *s, struct shard_place place, uint64_t file_bytes, uint32_t tolerated, struct shard_pace pace)
{
    char path[SHARD_PATH_MAX];
    struct shard_dir *d = shard_dir_at(s, place.dir_index);
    struct shard_intake *in = NULL;
    struct stored_shard *shard = NULL;
    int rc = check_writable(d);

    if (rc == 0)
        rc = enter(d, place, true, &in);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? check_committed(s, place, file_bytes) : rc;
    rc = flush(d, in->fd, file_bytes);
    if (rc == 0)
        rc = stored_shard_open(d, place.set_id, place.index, SHARD_TEMP_SUFFIX, &shard);
    if (rc == 0)
        rc = read_back(shard, tolerated, pace);
    if (rc != 0) {
        log_warning("cannot commit '%s': %s", shard_path(d, place.set_id, place.index, SHARD_TEMP_SUFFIX, path),
                    shard != NULL && shard->fault != NULL ? shard->fault : dfs_err_text(rc));
        stored_shard_free(shard);
    }
    pthread_mutex_lock(&d->names_lock);
    if (rc == 0)
        rc = install(d, shard);
    (void)forget(d, in, 1, 0);
    if (rc != 0)
        shard_intake_expire(d, place.set_id, place.index);
    pthread_mutex_unlock(&d->names_lock);
    return rc;
}
