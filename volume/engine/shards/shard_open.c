/* Opens a shard file, judges it by the footer of its manifest, and notices when another process changes it. */
#include <fcntl.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/open_files.h"
#include "volume/engine/location/shard_dir.h"

#define FOREIGN_FAULT "belongs to another cluster"

static uint64_t changed_ns_of(const struct stat *st)
{
    return (uint64_t)st->st_ctim.tv_sec * NS_PER_S + (uint64_t)st->st_ctim.tv_nsec;
}

/* A recovered cluster keeps the shards of its predecessors.  Under the name of another shard set, a file is merely damaged. */
static bool is_foreign(const struct stored_shard *shard)
{
    struct disk_location *loc = shard->dir->loc;

    pthread_mutex_lock(&loc->lock);
    struct cluster_mark own = loc->cluster;
    pthread_mutex_unlock(&loc->lock);
    return shard->manifest.set_id == shard->set_id && own.id[0] != '\0' && !uuid_continues(own.id, shard->manifest.cluster_id);
}

static int read_footer(struct stored_shard *shard, const char *path)
{
    uint8_t footer[SHARD_FOOTER_BYTES];
    struct shard_manifest m;
    struct stat st;
    int rc = disk_open(path, O_RDONLY | O_NONBLOCK, &shard->fd); /* a FIFO must not block the loader */

    if (rc == 0)
        rc = disk_fstat(shard->fd, &st);
    if (rc != 0)
        return rc;
    shard->ino = st.st_ino;
    shard->file_bytes = (uint64_t)st.st_size;
    shard->changed_ns = changed_ns_of(&st);
    if (!S_ISREG(st.st_mode) || shard->file_bytes < sizeof footer)
        return DFS_ESHORT;
    rc = disk_read(shard->fd, footer, sizeof footer, shard->file_bytes - sizeof footer, NULL);
    if (rc == 0)
        rc = shard_manifest_decode_footer(bytes_of(footer, sizeof footer), &m);
    if (rc != 0)
        return rc;
    shard->manifest = m;
    shard->footer_crc = be32_get(footer + sizeof footer - SHARD_CRC_BYTES);
    shard->has_manifest = true;
    return 0;
}

/* Returns what is wrong with the file, or NULL.  rc is the result of read_footer(). */
static const char *judge(struct stored_shard *shard, int rc)
{
    shard->state = rc == DFS_EVERSION || (rc == 0 && is_foreign(shard)) ? SHARD_FILE_FOREIGN : SHARD_FILE_DAMAGED;
    if (shard->state == SHARD_FILE_FOREIGN)
        return rc == 0 ? FOREIGN_FAULT : "was written by a later release";
    if (rc == DFS_ESHORT || rc == DFS_ECORRUPT)
        return "is truncated or has a corrupt manifest";
    shard->unreadable = rc != 0;
    if (rc != 0)
        return "cannot be read";
    if (shard->manifest.set_id != shard->set_id || shard->manifest.shard != shard->index)
        return "contains another shard";
    if (shard_file_bytes(&shard->manifest.geometry) != shard->file_bytes)
        return "has the wrong length";
    shard->state = SHARD_FILE_WHOLE;
    return NULL;
}

int stored_shard_open(struct shard_dir *d, uint64_t set_id, uint32_t index, const char *suffix, struct stored_shard **out)
{
    char path[SHARD_PATH_MAX];
    struct stored_shard *shard = malloc(sizeof *shard);

    if (shard == NULL)
        return DFS_ENOMEM;
    *shard = (struct stored_shard){.dir = d, .set_id = set_id, .index = index, .fd = -1};
    int rc = read_footer(shard, shard_path(d, set_id, index, suffix, path));
    if (rc == DFS_ENOTFOUND) {
        stored_shard_free(shard);
        return rc;
    }
    shard->fault = judge(shard, rc);
    *out = shard;
    return 0;
}

void stored_shard_note_change(struct stored_shard *shard)
{
    struct stat st;

    if (disk_fstat(shard->fd, &st) != 0)
        return;
    pthread_mutex_lock(&shard->dir->lock);
    shard->changed_ns = changed_ns_of(&st);
    pthread_mutex_unlock(&shard->dir->lock);
}

static bool is_unchanged(struct stored_shard *shard, const struct stat *st)
{
    pthread_mutex_lock(&shard->dir->lock);
    bool unchanged =
        st->st_ino == shard->ino && (uint64_t)st->st_size == shard->file_bytes && changed_ns_of(st) == shard->changed_ns;
    pthread_mutex_unlock(&shard->dir->lock);
    return unchanged;
}

/* Only the scrub can tell what has happened to the blocks of a file that has changed. */
static int reopen(struct shard_dir *d, uint64_t set_id, uint32_t index, const struct stored_shard *former)
{
    char path[SHARD_PATH_MAX];
    struct stored_shard *shard;
    int rc = stored_shard_open(d, set_id, index, "", &shard);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    if (shard->unreadable && former != NULL && former->unreadable) {
        stored_shard_free(shard);
        return 0;
    }
    if (shard->fault != NULL)
        log_error("'%s' %s, and is not served", shard_path(d, set_id, index, "", path), shard->fault);
    if (d->loaded)
        shard->wanted_ms = clock_wall_ns() / 1000000;
    open_files_cache_shard_if_short(shard_path(d, set_id, index, "", path), &shard->fd);
    return shard_dir_add(d, shard);
}

int shard_dir_review(struct shard_dir *d, uint64_t set_id, uint32_t index)
{
    char path[SHARD_PATH_MAX];
    struct stored_shard *shard = shard_dir_find(d, set_id, index);
    struct stat st;

    if (shard_dir_check(d) != 0)
        return 0;
    if (shard == NULL || (shard->unreadable && disk_stat(shard_path(d, set_id, index, "", path), &st) != DFS_ENOTFOUND))
        return reopen(d, set_id, index, shard);
    int rc = disk_stat(shard_path(d, set_id, index, "", path), &st);
    if (rc == DFS_ENOTFOUND && disk_location_verify(d->loc) == 0) {
        log_error("'%s' has been removed by another process", path);
        shard_dir_remove(d, shard, false);
    }
    if (rc != 0)
        return 0; /* the disk's monitor deals with errors */
    if (!is_unchanged(shard, &st))
        return reopen(d, set_id, index, shard);
    if (shard->has_manifest && is_foreign(shard)) /* the directory has joined a cluster since the file was opened */
        stored_shard_set_fault(shard, SHARD_FILE_FOREIGN, FOREIGN_FAULT);
    return 0;
}

static int correct_name(struct shard_dir *d, struct shard_place place)
{
    char from[SHARD_PATH_MAX], to[SHARD_PATH_MAX];
    struct stat st;
    int rc = shard_dir_review(d, place.set_id, place.index);
    struct stored_shard *shard = shard_dir_find(d, place.set_id, place.index);

    if (rc != 0 || shard == NULL || !shard->has_manifest || shard->manifest.set_id != place.set_id)
        return rc != 0 ? rc : DFS_ENOTFOUND;
    uint32_t index = shard->manifest.shard;

    if (disk_stat(shard_path(d, place.set_id, index, "", to), &st) != DFS_ENOTFOUND)
        return DFS_EEXIST;
    rc = disk_location_verify(d->loc);
    if (rc == 0)
        rc = disk_rename(shard_path(d, place.set_id, place.index, "", from), to);
    if (rc != 0)
        return rc;
    log_warning("'%s' is renamed to '%s', which is the shard that it contains", from, to);
    shard_dir_remove(d, shard, false);
    rc = disk_sync_folder(shard_dir_path(d, to));
    return rc == 0 ? shard_dir_review(d, place.set_id, index) : rc;
}

int store_shard_correct_name(struct store *s, struct shard_place place)
{
    struct shard_dir *d = shard_dir_at(s, place.dir_index);
    int rc = d != NULL ? shard_dir_check(d) : DFS_EUNAVAILABLE;

    if (rc != 0)
        return rc;
    pthread_mutex_lock(&d->names_lock);
    rc = correct_name(d, place);
    pthread_mutex_unlock(&d->names_lock);
    return rc;
}
