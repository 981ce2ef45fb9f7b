/* Writes the new index of an in-place vacuum, and its map, only when the files are about to be swapped.
 *
 * The old index has an entry for each live record and two for each deleted one, so its space holds both of them. If nothing else
 * is free, it is truncated while writes to the volume are held. After a crash from then until the swap, the next start removes the
 * new files and rebuilds the old index from the .dat. */
#include <fcntl.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/vacuum/vacuum_run.h"

static int write_new_files(struct vacuum *vacuum)
{
    int rc = disk_write(vacuum->idx_fd, vacuum->late.entries, (size_t)vacuum->idx_bytes, 0);

    if (rc == 0)
        rc = disk_sync(vacuum->idx_fd);
    return rc == 0 && vacuum->deferred != NULL ? vacuum_copy_save_map(vacuum) : rc;
}

/* An entry without an offset is a delete that the .dat has no record of. */
static bool can_be_rebuilt(const struct vacuum *vacuum, const uint8_t *entries)
{
    unsigned width = vacuum->volume->offset_width;
    struct idx_row row;

    for (uint64_t at = 0; at < vacuum->idx_end; at += idx_row_bytes(width)) {
        idx_row_decode(width, entries + at, &row);
        if (row.offset.units8 == 0)
            return false;
    }
    return true;
}

/* Opens the index that the run has read. DFS_ENOSPC if it must not be truncated. */
static int open_old_index(struct vacuum *vacuum)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat read, named;
    int rc = disk_open(volume_path(vacuum->volume, ".idx", path), O_RDWR, &vacuum->late.old_fd);

    if (rc == 0)
        rc = disk_fstat(vacuum->idx_in, &read);
    if (rc == 0)
        rc = disk_fstat(vacuum->late.old_fd, &named);
    if (rc != 0)
        return rc;
    bool is_same = read.st_dev == named.st_dev && read.st_ino == named.st_ino && (uint64_t)named.st_size == vacuum->idx_end;

    return is_same && named.st_nlink == 1 && disk_mode_writable(&named) ? 0 : DFS_ENOSPC;
}

static int truncate_old_index(struct vacuum *vacuum)
{
    uint8_t *entries = malloc((size_t)vacuum->idx_end + 1);
    int rc = entries == NULL ? DFS_ENOMEM : open_old_index(vacuum);

    CHECK(vacuum->hurry && atomic_load(&vacuum->volume->swapping));
    if (rc == 0)
        rc = disk_read(vacuum->late.old_fd, entries, (size_t)vacuum->idx_end, 0, NULL);
    if (rc == 0)
        rc = can_be_rebuilt(vacuum, entries) ? volume_gen_sync_or_mark(vacuum->gen) : DFS_ENOSPC;
    if (rc != 0) {
        free(entries);
        return rc;
    }
    log_info("the vacuum of '%s' reuses the space of the old index", vacuum->volume->base);
    vacuum->late.old_entries = entries;
    rc = disk_truncate(vacuum->late.old_fd, 0);
    return rc == 0 ? disk_sync(vacuum->late.old_fd) : rc;
}

int late_index_write(struct vacuum *vacuum)
{
    int rc = vacuum->late.is_used ? write_new_files(vacuum) : 0;

    if (rc != DFS_ENOSPC)
        return rc;
    rc = truncate_old_index(vacuum);
    return rc == 0 ? write_new_files(vacuum) : rc;
}

void late_index_roll_back(struct vacuum *vacuum)
{
    if (vacuum->late.old_entries == NULL)
        return;
    (void)disk_truncate(vacuum->idx_fd, 0);
    if (vacuum->deferred_map_fd >= 0)
        (void)disk_truncate(vacuum->deferred_map_fd, 0);
    (void)disk_sync(vacuum->idx_fd); /* lets the file system reuse the blocks at once */
    int rc = disk_write(vacuum->late.old_fd, vacuum->late.old_entries, (size_t)vacuum->idx_end, 0);

    if (rc == 0)
        rc = disk_datasync(vacuum->late.old_fd);
    if (rc == 0)
        return;
    volume_set_no_write(vacuum->volume, VOLUME_DAMAGED, "a vacuum could not restore its index (%s): it is rebuilt",
                        dfs_err_text(rc));
    atomic_store(&vacuum->volume->reopen_free_bytes, VOLUME_REOPEN_AT_ONCE);
}
