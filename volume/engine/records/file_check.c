/* Checks the files of an open volume for changes by other processes (file_check.h).
 *
 * A .dat, the volume's data file, is intact if its path still leads to the inode that was opened, it is at least as long as its
 * data, and it begins with the right version byte. Otherwise the volume goes offline, and the periodic volume_file_review() brings
 * it back if the file has been restored. */
#include "volume/engine/records/file_check.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/file_cache.h"
#include "volume/engine/records/gen_read.h"

/* Returns whether another file was written over this one, which usually changes the version byte in the superblock, the file's
 * header. The check is skipped for a damaged volume, whose superblock may have been wrong when it was opened. */
static bool front_is_gone(const struct volume *v, const struct volume_gen *g)
{
    uint8_t version = 0, right[SUPERBLOCK_BYTES];
    int rc;

    if ((atomic_load_explicit(&v->no_write, memory_order_relaxed) & VOLUME_DAMAGED) != 0)
        return false;
    rc = volume_gen_read_cached(g, &version, sizeof version, 0);
    if (rc == DFS_EAGAIN)
        rc = volume_gen_read(g, &version, sizeof version, 0);
    superblock_encode(&(struct superblock){.version = g->version, .shard_set_id = g->shard_set}, right);
    return rc == 0 && version != right[0];
}

/* Takes the volume offline because its .dat was truncated or overwritten: it should have `end` bytes, and has `bytes`. Returns
 * DFS_EUNAVAILABLE. */
static int mark_truncated(struct volume *v, uint64_t end, uint64_t bytes)
{
    /* Reopening can help only if the superblock is left. */
    atomic_store(&v->was_shortened, bytes < end && bytes >= superblock_end(&v->sb));
    volume_set_no_write(v, VOLUME_OFFLINE,
                        "'%s.dat' was truncated or overwritten externally: it had %" PRIu64 " bytes, now %" PRIu64, v->base, end,
                        bytes);
    return DFS_EUNAVAILABLE;
}

/* Takes the volume offline because its path no longer names the open .dat. Returns DFS_EUNAVAILABLE. */
static int mark_replaced(struct volume *v)
{
    atomic_store(&v->was_shortened, false);
    volume_set_no_write(v, VOLUME_OFFLINE, "'%s.dat' is not the file that was opened", v->base);
    return DFS_EUNAVAILABLE;
}

/* Marks the volume as write-protected if the file has no write permission. An operator may do that with chmod while the volume is
 * served. */
static void note_mode(struct volume *v, const struct stat *st, const char *suffix)
{
    if (!disk_mode_writable(st) && (atomic_load_explicit(&v->no_write, memory_order_relaxed) & VOLUME_PROTECTED) == 0)
        volume_set_no_write(v, VOLUME_PROTECTED, "'%s%s' has no write permission", v->base, suffix);
}

int volume_file_check_open(struct volume *v, const struct volume_gen *g, uint64_t end, bool front)
{
    struct stat st;
    int rc = disk_fstat_brief(g->fd, &st);

    if (file_cache_lost_file(rc))
        return mark_replaced(v);
    if (rc != 0)
        return 0; /* a failed fstat() says nothing about the file */
    note_mode(v, &st, ".dat");
    return (uint64_t)st.st_size < end || (front && end != 0 && front_is_gone(v, g)) ? mark_truncated(v, end, (uint64_t)st.st_size)
                                                                                    : 0;
}

int volume_file_check(struct volume *v, const struct volume_gen *g, uint64_t end)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;
    int rc;

    if (atomic_load(&v->swapping))
        return volume_file_check_open(v, g, end, true);
    (void)snprintf(path, sizeof path, "%s.dat", v->base);
    rc = disk_stat_brief(path, &st);
    if (rc == 0 && st.st_dev == g->dev && st.st_ino == g->ino)
        return (uint64_t)st.st_size < end || (end != 0 && front_is_gone(v, g)) ? mark_truncated(v, end, (uint64_t)st.st_size) : 0;
    /* The file does not count as replaced if stat() has merely failed, or if a compaction is swapping it or just did. */
    if ((rc != 0 && rc != DFS_ENOTFOUND) || atomic_load(&v->swapping) || volume_gen_peek(v) != g)
        return volume_file_check_open(v, g, end, true);
    return mark_replaced(v);
}

/* Checks the .dat for the periodic review. If the cache of open files has closed the .dat, its path is not checked here, because
 * that cache does so. Its first byte is then read only if the volume is offline, to avoid reopening the file. */
static int review_dat(struct volume *v, const struct volume_gen *g)
{
    uint64_t end = atomic_load_explicit(&g->end, memory_order_acquire);

    if (!file_cache_is_closed(g->fd))
        return volume_file_check(v, g, end);
    return volume_file_check_open(v, g, end, (atomic_load(&v->no_write) & VOLUME_OFFLINE) != 0);
}

/* Sets or clears VOLUME_PROTECTED according to the permissions of the .dat and the .idx. */
static void check_modes(struct volume *v)
{
    static const char *const suffixes[] = {".dat", ".idx"};
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    bool writable = true;
    struct stat st;

    for (size_t i = 0; i < ARRAY_LEN(suffixes); i++) {
        (void)snprintf(path, sizeof path, "%s%s", v->base, suffixes[i]);
        if (disk_stat(path, &st) != 0)
            continue;
        note_mode(v, &st, suffixes[i]);
        writable = writable && disk_mode_writable(&st);
    }
    if (writable && (atomic_load(&v->no_write) & VOLUME_PROTECTED) != 0)
        volume_clear_no_write(v, VOLUME_PROTECTED);
}

void volume_file_review(struct volume *v)
{
    struct volume_gen *g = volume_gen_ref(v);

    CHECK(loop_current() == NULL);
    if (g != NULL && review_dat(v, g) == 0) {
        atomic_store(&v->was_shortened, false);
        if ((atomic_load(&v->no_write) & VOLUME_OFFLINE) != 0)
            volume_clear_no_write(v, VOLUME_OFFLINE);
        check_modes(v);
    }
    volume_gen_unref(g);
}
