/* The reserve of a data folder: blocks that belong to a file of size 0, gone with one unlink, so that deletes and a small vacuum
 * still go through on a full disk.  Deletes leave a part of it for the vacuum that frees their records.  A file that has been
 * reduced to that part has its size, so that a restart can tell. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/location/disk_location.h"

/* Not more than this part of what is free. */
#define FREE_PARTS 8u
/* 8,192 tombstones; less is not worth a file. */
#define BALLAST_MIN_BYTES (256u << 10)
/* Deletes get all of a smaller one. */
#define SPLIT_MIN_BYTES (2ull * LOCATION_BALLAST_VACUUM_BYTES)
#define STAT_BLOCK_BYTES 512u
#define PAGE_BYTES 4096u

void location_ballast_adopt(struct disk_location *loc)
{
    char path[VOLUME_PATH_MAX];
    struct stat st;

    /* Asked for by its blocks, since its size is 0; a start that was cut short may have taken fewer than it wanted. */
    if (disk_location_path(loc, LOCATION_BALLAST_NAME, path) != 0 || disk_stat(path, &st) != 0 || !S_ISREG(st.st_mode))
        return;
    atomic_store(&loc->ballast_bytes, (uint64_t)st.st_blocks * STAT_BLOCK_BYTES);
    atomic_store(&loc->ballast_is_for_vacuum, st.st_size == LOCATION_BALLAST_VACUUM_BYTES);
}

uint64_t location_ballast_bytes(const struct disk_location *loc)
{
    return atomic_load_explicit(&loc->ballast_bytes, memory_order_relaxed);
}

bool location_ballast_release(struct disk_location *loc)
{
    char path[VOLUME_PATH_MAX];
    uint64_t bytes = atomic_exchange(&loc->ballast_bytes, 0);

    if (bytes == 0 || disk_location_path(loc, LOCATION_BALLAST_NAME, path) != 0)
        return false;
    if (disk_unlink(path) != 0) {
        log_error("cannot release the reserve '%s': %s", path, strerror(errno));
        return false;
    }
    log_warning("data directory '%s' is full: its reserve of %" PRIu64 " bytes is released for deletes and vacuum",
                loc->dir_as_given, bytes);
    return true;
}

static void create(struct disk_location *loc, uint64_t bytes, bool is_for_vacuum)
{
    char path[VOLUME_PATH_MAX];
    int fd = -1, rc = disk_location_path(loc, LOCATION_BALLAST_NAME, path);

    if (rc != 0)
        return;
    rc = disk_open(path, O_RDWR | O_CREAT | O_TRUNC, &fd);
    if (rc == 0)
        rc = disk_preallocate(fd, 0, bytes);
    if (rc == 0 && is_for_vacuum)
        rc = disk_truncate(fd, bytes);
    disk_close(&fd);
    atomic_store(&loc->ballast_is_for_vacuum, is_for_vacuum);
    atomic_store(&loc->ballast_bytes, rc == 0 ? bytes : 0);
    if (rc != 0)
        (void)disk_unlink(path); /* half a reserve is none; tried again at the next check */
}

void location_ballast_setup(struct disk_location *loc, uint64_t free_bytes)
{
    uint64_t bytes = min_u64(free_bytes / FREE_PARTS, LOCATION_BALLAST_BYTES);

    if (bytes >= BALLAST_MIN_BYTES && (location_ballast_bytes(loc) == 0 || atomic_load(&loc->ballast_is_for_vacuum)))
        create(loc, bytes - bytes % PAGE_BYTES, false);
}

/* Truncation frees blocks beyond the end of a file only when it shrinks, so the file is extended first. */
static int shrink(struct disk_location *loc, uint64_t bytes)
{
    char path[VOLUME_PATH_MAX];
    int fd = -1, rc = disk_location_path(loc, LOCATION_BALLAST_NAME, path);

    if (rc == 0)
        rc = disk_open(path, O_RDWR, &fd);
    if (rc == 0)
        rc = disk_truncate(fd, bytes);
    if (rc == 0)
        rc = disk_truncate(fd, LOCATION_BALLAST_VACUUM_BYTES);
    disk_close(&fd);
    return rc;
}

void location_ballast_release_for_deletes(struct disk_location *loc)
{
    uint64_t bytes = location_ballast_bytes(loc);

    if (atomic_load(&loc->ballast_is_for_vacuum))
        return;
    if (bytes < SPLIT_MIN_BYTES || shrink(loc, bytes) != 0) {
        (void)location_ballast_release(loc);
    } else if (atomic_compare_exchange_strong(&loc->ballast_bytes, &bytes, LOCATION_BALLAST_VACUUM_BYTES)) {
        atomic_store(&loc->ballast_is_for_vacuum, true);
        log_warning("data directory '%s' is full: %" PRIu64 " bytes of its reserve are released for deletes", loc->dir_as_given,
                    bytes - LOCATION_BALLAST_VACUUM_BYTES);
    }
}

bool location_ballast_lend(struct disk_location *loc, uint64_t missing_bytes)
{
    uint64_t bytes = location_ballast_bytes(loc);

    if (!atomic_load(&loc->ballast_is_for_vacuum) && bytes < missing_bytes + LOCATION_BALLAST_VACUUM_BYTES &&
        bytes >= SPLIT_MIN_BYTES)
        atomic_store(&loc->ballast_is_for_vacuum, true); /* it needs both parts */
    if (!atomic_load(&loc->ballast_is_for_vacuum)) {
        location_ballast_release_for_deletes(loc);
        return false;
    }
    atomic_fetch_add(&loc->ballast_loans, 1);
    (void)location_ballast_release(loc);
    return true;
}

static void restore(struct disk_location *loc)
{
    if (location_ballast_bytes(loc) == 0 && disk_location_no_write(loc) == 0)
        create(loc, LOCATION_BALLAST_VACUUM_BYTES, true);
}

void location_ballast_take_back(struct disk_location *loc)
{
    if (atomic_load(&loc->ballast_loans) == 1)
        restore(loc);
    atomic_fetch_sub(&loc->ballast_loans, 1);
}

void location_ballast_review(struct disk_location *loc)
{
    if (atomic_load(&loc->ballast_is_for_vacuum) && atomic_load(&loc->ballast_loans) == 0 && !atomic_load(&loc->has_deferred))
        restore(loc);
}

int location_ballast_admit_delete(struct disk_location *loc)
{
    struct disk_space space;

    if (atomic_load(&loc->ballast_loans) == 0 || disk_location_ask_space(loc, &space) != 0)
        return 0;
    return space.free_bytes < LOCATION_BALLAST_BYTES ? DFS_ENOSPC : 0;
}
