/* A cache of parts of needles in one local file, for reads only.  Needles never change, so nothing is invalidated.  The cache
 * starts empty, and its user checks what it returns against a checksum of its own.  A cache disk that is full, fails or hangs only
 * costs hits.  The index takes 11 bytes of memory for each entry.  Any loop; other threads wait for the disk. */
#ifndef DFS_GATEWAY_JOURNAL_READ_CACHE_H
#define DFS_GATEWAY_JOURNAL_READ_CACHE_H

#include <stdint.h>

#include "needle/fid.h"
#include "net/sys/loop.h"

#define READ_CACHE_ERROR_MAX 640u
#define READ_CACHE_ENTRY_MAX (64u << 10)
#define READ_CACHE_RUN_MAX (2u << 20) /* bytes; a longer run is never cached */
#define READ_CACHE_TIMEOUT_MS 1000u

struct read_cache;

/* Creates a file without a name in `dir`, which grows to at most capacity_bytes, or to nine tenths of the free space if that is
 * less.  The capacity is at least 1 MiB.  Every entry has entry_bytes.  Blocks.  Returns 0, or a code with one line in `error`. */
int read_cache_new(const char *dir, uint64_t capacity_bytes, uint32_t entry_bytes, struct read_cache **out,
                   char error[READ_CACHE_ERROR_MAX]);
/* After all reads have ended, and before their loops are freed.  Waits for the cache's threads.  NULL is allowed. */
void read_cache_free(struct read_cache *c);

/* `count` consecutive entries of a needle; the first is at `offset` of its payload. */
struct cache_run {
    struct fid fid;
    uint32_t offset, count;
};

/* The caller owns it and the buffer, and keeps both until done(). */
struct cache_read {
    struct loop *loop; /* the caller's; the start uses its scratch */
    struct cache_run run;
    void *buffer;
    void *arg;
    /* Called once, never inside the start, and at the latest about READ_CACHE_TIMEOUT_MS after it.  After any error the buffer's
     * contents are undefined, and the user reads from the cluster. */
    void (*done)(struct cache_read *r, int rc);

    /* private */
    struct loop_msg msg;
};

/* Returns 0 if done() will be called.  Otherwise the user reads from the cluster: DFS_ENOTFOUND unless the whole run is cached,
 * because one request for all of it costs less than one for each gap; DFS_EBUSY, DFS_ENOMEM, or the error of the cache disk. */
int read_cache_read(struct read_cache *c, struct cache_read *r);
/* Offers verified entries, which are copied.  A busy cache drops them, and a full one takes them only at the second offer. */
void read_cache_fill(struct read_cache *c, const struct cache_run *run, const void *entries);
/* Forgets entries that failed their checksum. */
void read_cache_drop(struct read_cache *c, const struct cache_run *run);

struct read_cache_stats {
    uint64_t hits, misses, dropped_fills; /* entries */
    uint64_t used_bytes, capacity_bytes;
};
struct read_cache_stats read_cache_stats(struct read_cache *c);

#endif
