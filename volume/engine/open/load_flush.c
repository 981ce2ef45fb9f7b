/* Makes sure that the files of a volume being opened are on disk before anything relies on them.
 *
 * Readable data may exist only in the page cache: a process was killed before its flush, or a flush failed and the kernel kept
 * the pages as clean. Once such data is served, or a durable index entry, checkpoint or filler refers to it, it must survive a
 * power failure. Opening therefore flushes the files, and compares the part that no checkpoint covers with the disk, using
 * O_DIRECT. Sectors that differ are rewritten from the cache, flushed and compared again, because a successful flush proves
 * nothing here. If they still differ, the pages are dropped from the cache, and the volume has the contents of the disk.
 *
 * This costs a read of what was written since the last checkpoint, at most a few seconds of writes. A cleanly closed volume is
 * skipped. A volume from another system has no checkpoint; it is flushed and trusted, unless B.unflushed records a failed flush.
 *
 * On a file system without direct reads nothing can be compared. If the marker exists, the whole range is then rewritten. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/flush_mark.h"
#include "volume/engine/open/volume_load.h"

#define PIECE_BYTES ((size_t)1 << 20)
/* Alignment of offsets, lengths and buffers for direct reads; enough for any disk. */
#define DIRECT_ALIGN ((size_t)4096)
/* The smallest unit that a disk writes. A correct sector is never rewritten, because a power failure might tear it. */
#define SECTOR_BYTES ((size_t)512)

struct comparison {
    int fd;        /* buffered */
    int direct_fd; /* direct; -1 = treat everything as different */
    uint8_t *memory, *disk;
    bool rewrite;
    uint64_t differing_bytes;
};

static size_t sector_end(size_t at, size_t n)
{
    return at + SECTOR_BYTES < n ? at + SECTOR_BYTES : n;
}

/* Finds the next run of differing sectors at or after *at. Returns false if there is none. */
static bool next_difference(const struct comparison *c, size_t n, size_t *at, size_t *end)
{
    while (*at < n && memcmp(c->memory + *at, c->disk + *at, sector_end(*at, n) - *at) == 0)
        *at = sector_end(*at, n);
    *end = *at;
    while (*end < n && memcmp(c->memory + *end, c->disk + *end, sector_end(*end, n) - *end) != 0)
        *end = sector_end(*end, n);
    return *at < n;
}

/* Reads n bytes at pos directly from the disk. Bytes that are unreadable or missing are made to differ from the cache. */
static void read_disk(const struct comparison *c, uint64_t pos, size_t n)
{
    size_t got = 0;

    if (c->direct_fd == -1 || disk_read_direct(c->direct_fd, c->disk, (n + DIRECT_ALIGN - 1) & ~(DIRECT_ALIGN - 1), pos, &got) != 0)
        got = 0;
    for (size_t i = got; i < n; i++)
        c->disk[i] = (uint8_t)~c->memory[i];
}

static int compare_piece(struct comparison *c, uint64_t pos, size_t n)
{
    int rc = disk_read(c->fd, c->memory, n, pos, NULL);
    size_t end;

    if (rc != 0)
        return rc == DFS_EIO || rc == DFS_ESHORT ? 0 : rc; /* then it is not in the cache, and later steps handle the error */
    read_disk(c, pos, n);
    for (size_t at = 0; rc == 0 && next_difference(c, n, &at, &end); at = end) {
        c->differing_bytes += end - at;
        if (c->rewrite)
            rc = disk_write(c->fd, c->memory + at, end - at, pos + at);
    }
    return rc;
}

static int compare(struct comparison *c, uint64_t from, uint64_t to)
{
    int rc = 0;

    c->differing_bytes = 0;
    from -= from % DIRECT_ALIGN;
    for (uint64_t pos = from; pos < to && rc == 0; pos += PIECE_BYTES)
        rc = compare_piece(c, pos, to - pos < PIECE_BYTES ? (size_t)(to - pos) : PIECE_BYTES);
    return rc;
}

/* Makes [from, to) of a file durable, or returns DFS_EIO. *rewritten: the number of bytes that were not on disk. */
static int settle_range(struct comparison *c, uint64_t from, uint64_t to, uint64_t *rewritten)
{
    /* An error here has not been reported before. The comparison shows what it affected. */
    bool sync_failed = disk_datasync(c->fd) != 0;
    int rc;

    c->rewrite = true;
    rc = compare(c, from, to);
    *rewritten = c->differing_bytes;
    if (rc != 0 || (!sync_failed && *rewritten == 0))
        return rc;
    c->rewrite = false;
    rc = disk_datasync(c->fd);
    if (rc == 0 && c->direct_fd != -1)
        rc = compare(c, from, to);
    return rc == 0 && c->direct_fd != -1 && c->differing_bytes != 0 ? DFS_EIO : rc;
}

/* Some file systems accept O_DIRECT in open(), and reject only the read. */
static void open_direct(struct comparison *c, const char *path)
{
    size_t got;
    int rc = disk_open(path, O_RDONLY | O_DIRECT, &c->direct_fd);

    if (rc == 0)
        rc = disk_read_direct(c->direct_fd, c->disk, DIRECT_ALIGN, 0, &got);
    if (rc == DFS_EINVAL || rc == DFS_EUNSUPPORTED)
        disk_close(&c->direct_fd);
}

/* marked: a flush has failed, so the range is rewritten even if it cannot be compared. */
static int settle_file(struct load *l, const char *suffix, int fd, uint64_t from, uint64_t to, bool marked)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct comparison c = {.fd = fd, .direct_fd = -1};
    uint64_t rewritten = 0;
    int rc = DFS_ENOMEM;

    (void)snprintf(path, sizeof path, "%s%s", l->v->base, suffix);
    if (from >= to) {
        if (disk_datasync(fd) == 0)
            return 0;
        from = 0; /* it is unknown which bytes were affected */
        marked = true;
    }
    c.memory = aligned_alloc(DIRECT_ALIGN, PIECE_BYTES);
    c.disk = aligned_alloc(DIRECT_ALIGN, PIECE_BYTES);
    if (c.memory != NULL && c.disk != NULL) {
        open_direct(&c, path);
        rc = c.direct_fd == -1 && !marked ? disk_datasync(fd) : settle_range(&c, from, to, &rewritten);
    }
    free(c.memory);
    free(c.disk);
    disk_close(&c.direct_fd);
    if (rewritten != 0)
        log_warning("%" PRIu64 " bytes of '%s' were only in the page cache: %s", rewritten, path,
                    rc == 0 ? "they were rewritten and are now on disk" : "they cannot be written to disk");
    if (rc != 0)
        disk_drop_cache(fd, from, to - from);
    return rc;
}

/* Finds the offsets from which the files are compared with the disk. Returns false if a checkpoint covers both completely. */
static bool where_to_look(const struct load *l, bool *marked, uint64_t *dat_from, uint64_t *idx_from)
{
    struct volume_checkpoint c;
    bool ours = volume_checkpoint_read(l->v->base, &c) == 0 && c.version == l->sb.version && c.revision == l->sb.compact_revision;
    uint64_t marked_from;

    *marked = flush_mark_is_there(l->v, &marked_from);
    *dat_from = ours ? c.dat_bytes : *marked ? 0 : l->dat_bytes;
    *idx_from = *marked ? 0 : ours ? c.idx_bytes : l->idx_bytes;
    if (*marked && marked_from < *dat_from)
        *dat_from = marked_from;
    return *marked || !ours || c.dat_bytes != l->dat_bytes || c.idx_bytes != l->idx_bytes;
}

int load_flush_found(struct load *l)
{
    uint64_t dat_from, idx_from;
    bool marked;
    int rc;

    if (!l->can_write)
        return 0;
    if (l->v->location->read_only) { /* its directory entries could not be flushed */
        l->can_write = false;
        load_remark(l, true, "'%s' is read-only: its directory is not writable", l->v->base);
        return 0;
    }
    if (!where_to_look(l, &marked, &dat_from, &idx_from))
        return 0; /* it was closed cleanly, or not written since the checkpoint */
    rc = settle_file(l, ".dat", l->fd, dat_from, l->dat_bytes, marked);
    if (rc == 0 && marked && dat_from >= DIRECT_ALIGN && l->dat_bytes >= DIRECT_ALIGN) /* the superblock is updated in place */
        rc = settle_file(l, ".dat", l->fd, 0, DIRECT_ALIGN, marked);
    if (rc == 0 && l->idx_fd != -1)
        rc = settle_file(l, ".idx", l->idx_fd, idx_from, l->idx_bytes, marked);
    if (rc == 0)
        rc = disk_sync_folder(l->v->location->dir);
    if (rc == DFS_ENOMEM)
        return load_broken(l, rc, "cannot load '%s': %s", l->v->base, dfs_err_text(rc));
    l->map_doubtful = marked;
    if (rc != 0) { /* nothing is repaired, and nothing appended */
        l->unflushed = true;
        l->can_write = false;
        load_remark(l, true, "'%s' cannot be flushed, so only what is on disk is served: %s", l->v->base, dfs_err_text(rc));
    }
    if (rc != 0 || !marked)
        return 0;
    load_remark(l, false, "an earlier flush of '%s' failed; all of its data is now on disk", l->v->base);
    if (flush_mark_remove(l->v) != 0) /* the next opening checks again */
        log_warning("cannot remove '%s" VOLUME_UNFLUSHED_SUFFIX "': %s", l->v->base, strerror(errno));
    return 0;
}
