/* Chooses which reads of a volume's data file bypass the page cache (are *direct*), and makes them (direct_read.h).  Their buffers
 * are scarce, so a record whose client is slow gives its buffer up when other reads need one. */
#include "volume/engine/read/direct_read.h"

#include <fcntl.h>

#include "net/sys/clock.h"
#include "net/sys/memory.h"
#include "net/sys/rand.h"
#include "volume/engine/read/direct_buffer.h"

/* The longest record that is read directly.  A longer one would leave buffer space for too few others. */
#define RECORD_BYTES_MAX (9u << 20)

/* Returns whether the volume was written a moment ago, so that another append is likely.  A direct read holds the inode's lock
 * until the disk has answered.  An append would wait for that lock, and with it all writes of the directory. */
static bool is_being_written(const struct volume *v)
{
    int64_t now_ms = (int64_t)clock_mono_ms();
    int64_t idle_ms = volume_has_slow_reads(v) ? DIRECT_READ_IDLE_MS : DIRECT_READ_FAST_IDLE_MS;

    return now_ms - atomic_load_explicit(&v->last_modified_mono_ms, memory_order_relaxed) < idle_ms;
}

/* Decides whether to read n bytes at pos directly. A read is never direct with `-writeCache on`, if a compaction has yet to copy
 * the bytes into this file, or if they are in the page cache. Apart from that, the data of virtual disks is always read directly.
 * Other data is read directly if its volume is not being written, and the cache policy (write_cache_takes_read(), which remembers
 * this read) does not want it in the page cache. */
static bool should_bypass_cache(const struct volume_gen *g, uint64_t pos, uint64_t n)
{
    if (g->volume->shared->options.write_cache == WRITE_CACHE_ON || deferred_covers(g->deferred, pos))
        return false;
    if (volume_avoids_page_cache(g->volume))
        return !disk_resident(g->residency, pos, n);
    if (is_being_written(g->volume))
        return false;
    if (disk_said_resident(g->residency, pos + n / 2, 1)) /* test the middle: other records share the outer pages */
        return false;
    uint64_t hash = rand_mix64(rand_mix64(g->volume->id) ^ pos);

    return !write_cache_takes_read(&g->volume->shared->write_cache, hash, n, volume_has_slow_reads(g->volume), clock_mono_ms());
}

static size_t bytes_of_pages(uint64_t pos, size_t n)
{
    size_t page_bytes = memory_page_bytes();

    return ((size_t)(pos % page_bytes) + n + page_bytes - 1) / page_bytes * page_bytes;
}

/* Reads the pages around the range into `buffer` with direct I/O.  Returns where the range begins in the buffer, or NULL if the
 * read fails or `buffer` is NULL. */
static const char *read_pages(const struct volume_gen *g, char *buffer, uint64_t pos, size_t n)
{
    size_t skip = (size_t)(pos % memory_page_bytes()), got = 0;
    int fd = -1;

    if (buffer == NULL || volume_gen_open_direct(g, O_RDONLY, &fd) != 0)
        return NULL;
    (void)disk_read_direct(fd, buffer, bytes_of_pages(pos, n), pos - skip, &got);
    disk_close(&fd);
    return got >= skip + n ? buffer + skip : NULL;
}

const char *direct_read_range(const struct volume_gen *g, uint64_t pos, size_t n, void **buffer)
{
    if (!should_bypass_cache(g, pos, n))
        return NULL;
    char *pages = direct_buffer_new(bytes_of_pages(pos, n), g->volume->shared->options.pool_bytes);
    const char *bytes = read_pages(g, pages, pos, n);

    if (bytes != NULL)
        *buffer = pages;
    else
        direct_buffer_free(pages);
    return bytes;
}

/* ---- whole records ---- */

bool direct_record_load(struct direct_record *d, const struct volume_gen *g, uint64_t pos, uint64_t n)
{
    if (n > RECORD_BYTES_MAX || !should_bypass_cache(g, pos, n))
        return false;
    d->buffer = direct_buffer_borrow(bytes_of_pages(pos, (size_t)n), g->volume->shared->options.pool_bytes);
    d->bytes = read_pages(g, d->buffer, pos, (size_t)n);
    if (d->bytes == NULL)
        direct_record_release(d);
    return d->bytes != NULL;
}

/* A timer's callback: frees the record's buffer if another read has found no room meanwhile, and otherwise checks again later. */
static void on_held(void *arg)
{
    struct direct_record *d = arg;

    if (direct_buffer_shortages() != d->shortages)
        direct_record_release(d);
    else
        loop_timer_set(&d->timer, DIRECT_RECORD_HOLD_MS);
}

void direct_record_attach(struct direct_record *d, struct loop *loop)
{
    if (!loop_is_current(loop)) /* the server has stopped */
        return;
    d->shortages = direct_buffer_shortages();
    loop_timer_init(&d->timer, loop, on_held, d);
    loop_timer_set(&d->timer, DIRECT_RECORD_HOLD_MS);
}

void direct_record_release(struct direct_record *d)
{
    loop_timer_release(&d->timer);
    direct_buffer_free(d->buffer);
    d->buffer = NULL;
    d->bytes = NULL;
}
