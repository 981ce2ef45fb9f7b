/* Opens the files of an in-place vacuum that a stop or a crash interrupted (core/deferred.h).  The volume can then be served
 * while the rest of its records are copied. */
#include <fcntl.h>

#include "needle/err.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/open/volume_load.h"

static int load_map(struct volume *v, int dat_fd, bool may_write, const struct superblock *sb, struct deferred *d)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    uint64_t old_bytes = 0, dat_bytes = 0;
    int map_fd = -1, rc = disk_open(volume_path(v, DEFERRED_MAP_SUFFIX, path), O_RDONLY, &map_fd);

    if (rc == 0)
        rc = disk_open(volume_path(v, DEFERRED_SOURCE_SUFFIX, path), may_write ? O_RDWR : O_RDONLY, &d->old_fd);
    if (rc == 0)
        rc = disk_size(d->old_fd, &old_bytes);
    if (rc == 0)
        rc = disk_size(dat_fd, &dat_bytes);
    if (rc == 0)
        rc = deferred_load(d, sb, dat_bytes, map_fd);
    disk_close(&map_fd);
    if (rc == 0 && may_write)
        rc = disk_sync_folder(v->location->dir);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
    d->is_reopened = true;
    atomic_store(&d->end, min_u64(deferred_new_pos(d, old_bytes), deferred_first_end(d)));
    return 0;
}

int load_reopen_deferred(struct volume *v, int dat_fd, bool may_write, struct superblock *sb, struct deferred **out)
{
    int rc = 0;

    *out = NULL;
    if (deferred_read_superblock(dat_fd, sb) != 0)
        return 0;
    pthread_mutex_lock(&v->location->deferred_lock);
    if (deferred_read_superblock(dat_fd, sb) == 0) { /* the last step of a closed generation may have finished the file */
        *out = deferred_new();
        rc = *out == NULL ? DFS_ENOMEM : load_map(v, dat_fd, may_write, sb, *out);
    }
    pthread_mutex_unlock(&v->location->deferred_lock);
    return rc;
}
