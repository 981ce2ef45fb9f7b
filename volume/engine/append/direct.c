/* Writes ranges of whole blocks of a volume's data file with O_DIRECT on a thread pool (direct.h). Such a range is a *run*, and is
 * split into *pieces* of one write each.
 *
 * A data directory has a fixed set of pieces, each with a buffer of 1 MiB. The writer thread fills a free piece, and submits it to
 * the pool. The pool's thread writes it, and posts it back to the writer as a command. So only the writer changes the lists and the
 * runs, and they need no lock. A run of several pieces begins with an empty one, which extends the file. */
#include "volume/engine/append/direct.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/file_cache.h"
#include "net/sys/log.h"
#include "volume/engine/core/deferred.h"
#include "volume/engine/core/disk_location.h"

/* The most pieces that a directory has in flight. */
#define PIECES_MAX 8u
#define PIECE_BYTES ((size_t)1 << 20)
#define HUGE_PAGE_BYTES ((size_t)2 << 20)
/* The buffers of the pieces take at most this fraction (1/n) of the limit on dirty pages (-dirtyMB), and of the directory's share
 * of the memory budget (-poolMB). */
#define PIECES_PART 4u

struct direct_piece {
    struct direct *direct;
    struct direct_run *run;
    struct direct_piece *next; /* the next piece in its run, or in the list of free pieces */
    uint64_t pos;
    size_t bytes; /* 0 = this piece only extends the file to the end of the run */
    int rc;
    bool landed; /* its write has ended, but an earlier piece of the run may still be in flight */
    struct work work;
    struct writer_cmd cmd;
};

struct direct {
    struct disk_location *loc;
    void (*on_landed)(struct direct_run *run);
    struct work_pool *threads;
    char *memory; /* the buffers of all pieces, in one allocation */
    uint32_t depth; /* how many elements of `pieces` have a buffer, and so may be in flight */
    uint32_t block_bytes; /* the alignment that direct I/O needs here; 0 = not queried yet */
    bool unsupported;     /* direct I/O is not possible here, and is not tried again */
    uint64_t bytes_under_way;
    struct direct_piece *free, pieces[PIECES_MAX];
};

uint64_t direct_memory_bytes(const struct store_options *o)
{
    uint64_t fit = min_u64(o->dirty_bytes, o->pool_bytes / max_u64(o->dir_count, 1)) / PIECES_PART / PIECE_BYTES;

    return o->write_cache == WRITE_CACHE_ON ? 0 : min_u64(fit, PIECES_MAX) * PIECE_BYTES;
}

static void free_piece(struct direct *d, struct direct_piece *p)
{
    *p = (struct direct_piece){.direct = d, .next = d->free};
    d->free = p;
}

int direct_new(struct disk_location *loc, void (*on_landed)(struct direct_run *run), struct direct **out)
{
    struct direct *d = calloc(1, sizeof *d);

    if (d == NULL)
        return DFS_ENOMEM;
    d->loc = loc;
    d->on_landed = on_landed;
    d->depth = (uint32_t)(direct_memory_bytes(&loc->shared->options) / PIECE_BYTES);
    for (uint32_t i = d->depth; i-- > 0;)
        free_piece(d, &d->pieces[i]);
    *out = d;
    return 0;
}

void direct_free(struct direct *d)
{
    if (d == NULL)
        return;
    CHECK(d->bytes_under_way == 0);
    work_pool_free(d->threads);
    free(d->memory);
    free(d);
}

uint64_t direct_bytes_under_way(const struct direct *d)
{
    return d->bytes_under_way;
}

/* ---- runs ---- */

/* Gives up direct I/O in this directory if rc says that the file system lacks it. */
static void note_unsupported(struct direct *d, int rc)
{
    if (d->unsupported || (rc != DFS_EINVAL && rc != DFS_EUNSUPPORTED))
        return;
    d->unsupported = true;
    log_info("'%s' does not support direct I/O: large files go through the page cache", d->loc->dir_as_given);
}

/* Allocates the buffers, in huge pages if possible, and starts the threads. In huge pages a piece is contiguous in physical memory.
 * In small pages it has 256 segments, more than many devices accept in one request. */
static int start_threads(struct direct *d)
{
    if (d->memory == NULL) {
        void *memory;

        if (posix_memalign(&memory, HUGE_PAGE_BYTES, d->depth * PIECE_BYTES) != 0)
            return DFS_ENOMEM;
        (void)madvise(memory, d->depth * PIECE_BYTES, MADV_HUGEPAGE);
        d->memory = memory;
    }
    return work_pool_new("direct", d->depth, &d->threads);
}

bool direct_begin(struct direct *d, struct direct_run *run, struct volume_gen *g, uint64_t from, uint64_t to)
{
    int rc = 0;

    if (d->depth == 0 && !d->unsupported) {
        log_warning("-poolMB leaves no memory for direct writes to '%s': allow %u MiB per data directory", d->loc->dir_as_given,
                    PIECES_MAX * PIECES_PART);
        d->unsupported = true;
    }
    /* Refuse if direct I/O is unsupported or paused, or if a compaction is still copying records into this file through the
     * cache. */
    if (d->unsupported || atomic_load(&g->volume->appends.direct_pauses) > 0 || deferred_is_unfinished(g->deferred))
        return false;
    if (file_cache_is_handle(g->fd)) /* descriptors are short, so the cache of open files must see every write */
        return false;
    if (d->block_bytes == 0)
        rc = disk_direct_block(g->fd, &d->block_bytes);
    if (rc == 0 && d->threads == NULL)
        rc = start_threads(d);
    if (rc == 0 && g->direct_fd == -1)
        rc = volume_gen_open_direct(g, O_WRONLY, &g->direct_fd);
    note_unsupported(d, rc);
    if (rc != 0)
        return false;
    *run = (struct direct_run){.fd = g->direct_fd};
    run->start_pos = run->landed_pos = run->sent_pos = (from + d->block_bytes - 1) / d->block_bytes * d->block_bytes;
    run->end_pos = to - to % d->block_bytes;
    CHECK(run->start_pos < run->end_pos);
    run->grows_first = run->end_pos - run->start_pos > PIECE_BYTES;
    return true;
}

void direct_end(struct direct *d, struct direct_run *run)
{
    CHECK(!direct_under_way(run));
    note_unsupported(d, run->rc);
}

/* ---- pieces ---- */

static char *memory_of(const struct direct_piece *p)
{
    return p->direct->memory + (size_t)(p - p->direct->pieces) * PIECE_BYTES;
}

/* Handles a completed piece on the writer thread. Only the pieces at the front of the run are freed, so landed_pos never passes a
 * piece that is still in flight. */
static void on_piece_back(struct writer_cmd *cmd)
{
    struct direct_piece *p = CONTAINER_OF(cmd, struct direct_piece, cmd);
    struct direct_run *run = p->run;
    struct direct *d = p->direct;

    p->landed = true;
    if (p != run->first)
        return;
    while ((p = run->first) != NULL && p->landed) {
        run->first = p->next;
        run->landed_pos += p->bytes;
        d->bytes_under_way -= p->bytes;
        if (p->rc == 0)
            atomic_fetch_add_explicit(&d->loc->direct_bytes, p->bytes, memory_order_relaxed);
        else if (run->rc == 0)
            run->rc = p->rc;
        free_piece(d, p);
    }
    d->on_landed(run);
}

/* Extends the file to the end of the run, so that the pieces can be written in parallel: ext4 and XFS serialize writes that extend
 * a file. A failure to extend it costs only speed, and is ignored. The dirty tail of the file is written back first. Otherwise XFS
 * would wait for that tail while it holds a lock that sendfile() needs, which would block the event loops. */
static int grow_file(const struct direct_run *run)
{
    int rc = disk_writeback_wait(run->fd, run->start_pos - 1, 1);

    if (rc == 0)
        (void)disk_extend(run->fd, run->start_pos, run->end_pos - run->start_pos);
    return rc;
}

/* Writes one piece, or extends the file for an empty one, and posts the piece back to the writer. It runs on a thread of the pool,
 * or on the writer itself. */
static void write_piece(struct work *work)
{
    struct direct_piece *p = CONTAINER_OF(work, struct direct_piece, work);
    struct writeback *wb = p->direct->loc->writeback;
    uint64_t began_ns = writeback_direct_begins(wb);
    struct disk_call call = disk_call_begin(p->direct->loc->monitor, DISK_IO_WRITE);

    p->rc = disk_call_end(call, p->bytes == 0 ? grow_file(p->run) : disk_write(p->run->fd, memory_of(p), p->bytes, p->pos));
    writeback_direct_ends(wb, began_ns);
    writer_post(p->direct->loc->inbox, &p->cmd);
}

/* Returns whether the run's next piece can go now: it needs a free buffer, and must not overtake the empty piece that extends the
 * file. */
bool direct_may_send(const struct direct *d, const struct direct_run *run)
{
    return d->free != NULL && (run->first == NULL || run->first->bytes > 0);
}

int direct_send(struct direct *d, struct direct_run *run, bool may_block, int (*fill)(void *arg, char *to, size_t n), void *arg)
{
    struct direct_piece *p = d->free;
    size_t bytes = run->grows_first ? 0 : (size_t)min_u64(run->end_pos - run->sent_pos, PIECE_BYTES);
    int rc;

    CHECK(direct_may_send(d, run) && run->sent_pos < run->end_pos);
    run->grows_first = false;
    rc = fill(arg, memory_of(p), bytes);
    if (rc != 0)
        return rc;
    d->free = p->next;
    *p = (struct direct_piece){.direct = d, .run = run, .pos = run->sent_pos, .bytes = bytes};
    *(run->first == NULL ? &run->first : &run->last->next) = p;
    run->last = p;
    run->sent_pos += bytes;
    d->bytes_under_way += bytes;
    p->cmd = (struct writer_cmd){.run = on_piece_back, .at_once = true};
    /* Privileged, so that even the pool's reserved threads run it. */
    p->work = (struct work){.run = write_piece, .privileged = true};
    if (may_block && bytes == run->end_pos - run->start_pos)
        write_piece(&p->work);
    else
        work_submit(d->threads, &p->work);
    return 0;
}

/* ---- other writers of the file ---- */

/* Counts one more pause of the volume's direct writes. The writer runs this only when the volume has no write in flight. */
static int count_pause(struct volume *v, void *)
{
    atomic_fetch_add(&v->appends.direct_pauses, 1);
    return 0;
}

void direct_pause(struct volume *v)
{
    (void)volume_on_writer(v, count_pause, NULL);
}

void direct_resume(struct volume *v)
{
    atomic_fetch_sub(&v->appends.direct_pauses, 1);
}
