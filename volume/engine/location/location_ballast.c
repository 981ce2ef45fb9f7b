/* The reserve of a data folder: blocks that belong to a file of size 0, gone with one unlink, so that deletes and a small vacuum
 * still go through on a full disk.  Deletes leave a part of it for the vacuum that frees their records.  A file that has been
 * reduced to that part has its size, so that a restart can tell.  On ZFS the blocks are written (file_system.h). */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/file_system.h"
#include "net/sys/log.h"
#include "net/sys/loop.h"
#include "volume/engine/core/disk_location.h"

/* Not more than this part of what is free. */
#define FREE_PARTS 8u
/* 8,192 tombstones; less is not worth a file. */
#define BALLAST_MIN_BYTES (256u << 10)
/* Deletes get all of a smaller one. */
#define SPLIT_MIN_BYTES (2ull * LOCATION_BALLAST_VACUUM_BYTES)
#define STAT_BLOCK_BYTES 512u
#define PAGE_BYTES 4096u

/* ---- the file ---- */

static bool release_locked(struct disk_location *loc)
{
    char path[VOLUME_PATH_MAX];
    uint64_t bytes = loc->ballast.bytes;

    loc->ballast.bytes = 0;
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

static void create_locked(struct disk_location *loc, uint64_t bytes, bool is_for_vacuum)
{
    char path[VOLUME_PATH_MAX];
    int fd = -1, rc = disk_location_path(loc, LOCATION_BALLAST_NAME, path);

    if (rc != 0)
        return;
    rc = disk_open(path, O_RDWR | O_CREAT | O_TRUNC, &fd);
    if (rc == 0)
        rc = file_reserve_blocks(fd, bytes);
    if (rc == 0 && is_for_vacuum)
        rc = disk_truncate(fd, bytes);
    disk_close(&fd);
    loc->ballast.is_for_vacuum = is_for_vacuum;
    loc->ballast.bytes = rc == 0 ? bytes : 0;
    if (rc != 0)
        (void)disk_unlink(path); /* half a reserve is none; tried again at the next check */
}

/* Truncation frees blocks beyond the end of a file only when it shrinks, so the file is extended first. */
static int shrink_locked(struct disk_location *loc)
{
    char path[VOLUME_PATH_MAX];
    int fd = -1, rc = disk_location_path(loc, LOCATION_BALLAST_NAME, path);

    if (rc == 0)
        rc = disk_open(path, O_RDWR, &fd);
    if (rc == 0)
        rc = disk_truncate(fd, loc->ballast.bytes);
    if (rc == 0)
        rc = disk_truncate(fd, LOCATION_BALLAST_VACUUM_BYTES);
    disk_close(&fd);
    return rc;
}

static void release_for_deletes_locked(struct disk_location *loc)
{
    struct ballast *b = &loc->ballast;

    if (b->is_for_vacuum)
        return;
    if (b->bytes < SPLIT_MIN_BYTES || shrink_locked(loc) != 0) {
        (void)release_locked(loc);
        return;
    }
    log_warning("data directory '%s' is full: %" PRIu64 " bytes of its reserve are released for deletes", loc->dir_as_given,
                b->bytes - LOCATION_BALLAST_VACUUM_BYTES);
    b->bytes = LOCATION_BALLAST_VACUUM_BYTES;
    b->is_for_vacuum = true;
}

static void restore_locked(struct disk_location *loc)
{
    if (loc->ballast.loans == 0 && loc->ballast.bytes == 0 && disk_location_no_write(loc) == 0)
        create_locked(loc, LOCATION_BALLAST_VACUUM_BYTES, true);
}

/* ---- the interface ---- */

static struct ballast *lock(struct disk_location *loc)
{
    CHECK(loop_current() == NULL); /* the lock is held over file calls */
    pthread_mutex_lock(&loc->ballast.lock);
    return &loc->ballast;
}

void location_ballast_adopt(struct disk_location *loc)
{
    char path[VOLUME_PATH_MAX];
    struct stat st;

    /* Asked for by its blocks, since its size is 0; a start that was cut short may have taken fewer than it wanted. */
    if (disk_location_path(loc, LOCATION_BALLAST_NAME, path) != 0 || disk_stat(path, &st) != 0 || !S_ISREG(st.st_mode))
        return;
    struct ballast *b = lock(loc);
    b->bytes = (uint64_t)st.st_blocks * STAT_BLOCK_BYTES;
    b->is_for_vacuum = st.st_size == LOCATION_BALLAST_VACUUM_BYTES;
    pthread_mutex_unlock(&b->lock);
}

uint64_t location_ballast_bytes(struct disk_location *loc)
{
    struct ballast *b = lock(loc);
    uint64_t bytes = b->bytes;

    pthread_mutex_unlock(&b->lock);
    return bytes;
}

bool location_ballast_release(struct disk_location *loc)
{
    struct ballast *b = lock(loc);
    bool is_released = release_locked(loc);

    pthread_mutex_unlock(&b->lock);
    return is_released;
}

void location_ballast_setup(struct disk_location *loc, uint64_t free_bytes)
{
    uint64_t bytes = min_u64(free_bytes / FREE_PARTS, LOCATION_BALLAST_BYTES);
    struct ballast *b = lock(loc);

    if (bytes >= BALLAST_MIN_BYTES && (b->bytes == 0 || b->is_for_vacuum))
        create_locked(loc, bytes - bytes % PAGE_BYTES, false);
    pthread_mutex_unlock(&b->lock);
}

void location_ballast_release_for_deletes(struct disk_location *loc)
{
    struct ballast *b = lock(loc);

    release_for_deletes_locked(loc);
    pthread_mutex_unlock(&b->lock);
}

bool location_ballast_lend(struct disk_location *loc, uint64_t missing_bytes)
{
    struct ballast *b = lock(loc);
    bool needs_both_parts = b->bytes >= SPLIT_MIN_BYTES && b->bytes < missing_bytes + LOCATION_BALLAST_VACUUM_BYTES;
    bool is_loan = b->is_for_vacuum || needs_both_parts;

    if (is_loan) {
        b->is_for_vacuum = true;
        b->loans++;
        (void)release_locked(loc);
    } else {
        release_for_deletes_locked(loc);
    }
    pthread_mutex_unlock(&b->lock);
    return is_loan;
}

void location_ballast_take_back(struct disk_location *loc)
{
    struct ballast *b = lock(loc);

    CHECK(b->loans > 0);
    b->loans--;
    restore_locked(loc);
    pthread_mutex_unlock(&b->lock);
}

void location_ballast_review(struct disk_location *loc)
{
    struct ballast *b = lock(loc);

    if (b->is_for_vacuum && !atomic_load(&loc->has_deferred))
        restore_locked(loc);
    pthread_mutex_unlock(&b->lock);
}

int location_ballast_admit_delete(struct disk_location *loc)
{
    struct ballast *b = lock(loc);
    bool is_lent = b->loans > 0 || (b->bytes == 0 && atomic_load(&loc->has_deferred)); /* a loan does not survive a restart */
    struct disk_space space;

    pthread_mutex_unlock(&b->lock);
    if (!is_lent || disk_location_ask_space(loc, &space) != 0)
        return 0;
    return space.free_bytes < LOCATION_BALLAST_BYTES ? DFS_ENOSPC : 0;
}
