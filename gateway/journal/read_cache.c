/* The cache's file is a circular log of batches, and a batch is an array of slots: an entry's full key, followed by the entry.
 * Fills are collected in memory and written as whole batches, so the SSD sees only large, aligned, sequential writes.
 *
 * Each new batch evicts the oldest.  Two rules make this behave like CLOCK without any state in the index:
 * - An entry that is read shortly before its eviction is appended again.
 * - A full cache admits a run only when it is offered a second time.  A scan therefore evicts nothing, and a cache that is too
 *   small for its load spends little on entries that would never be read.
 *
 * Every read compares the keys in the slots.  That catches collisions in the index and batches whose write has failed.
 *
 * Entries are encrypted with a key that exists only in memory, because the file would otherwise keep the content of a purged disk.
 *
 * One lock guards the index, the batches in memory and the jobs.  It is not held during a read of the file, or a callback. */
#include "gateway/journal/read_cache.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/journal/cache_index.h"
#include "needle/bytes.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/sys/work.h"

#define BATCH_BYTES (512u << 10)
#define BATCHES_MIN 2u
#define BUFFERS_MAX 16u           /* the newest batches, which are in memory */
#define PIECES_MAX 16u            /* a run that is more scattered is read faster from the cluster */
#define INLINE_BYTES (132u << 10) /* the loop copies this much from the page cache itself */
#define READER_THREADS 16u
#define JOBS_MAX 64u              /* further reads go to the cluster, instead of queueing for the cache disk */
#define WARNING_INTERVAL_MS 600000u

static_assert(INLINE_BYTES <= LOOP_SCRATCH_BYTES, "an inline read uses the scratch of its loop");

/* The file does not outlive the process, so this is in the host's byte order. */
struct slot_key {
    uint32_t volume_id, cookie, key_high, key_low, offset;
};

/* Where a run is in the log.  A piece lies within one batch. */
struct placement {
    uint32_t count;
    uint64_t oldest;
    struct piece {
        uint64_t position;
        uint32_t slots;
        bool is_read;
    } pieces[PIECES_MAX];
};

struct batch_buffer {
    struct work work;
    const struct read_cache *cache;
    uint64_t file_offset;
    char *slots;
    atomic_bool is_writing;
};

/* A read that waits for the disk.  It has a buffer of its own, so that the user's read can end while the disk hangs. */
struct read_job {
    struct work work;
    struct read_cache *cache;  /* NULL once that is freed */
    struct cache_read *read;   /* NULL once it has timed out */
    struct read_job *next, **link;
    struct loop_timer timeout;
    struct placement placement;
    int rc;
    char slots[];
};

struct read_cache {
    /* Other threads read these; they never change. */
    int fd;
    uint32_t entry_bytes, slot_bytes, batch_slots;
    uint64_t batch_count;
    uint8_t secret[crypto_stream_chacha20_ietf_KEYBYTES];
    struct work_pool *readers, *writer;

    pthread_mutex_t lock;
    struct cache_index index;
    uint8_t *offered;         /* by hash, a byte of the hash of a run that was offered and not admitted */
    uint64_t reinsert_credit; /* slots; admissions earn it, so that reinsertions alone never turn the log */
    uint32_t buffer_count;
    struct batch_buffer buffers[BUFFERS_MAX];
    struct read_job *jobs;
    uint32_t job_count, overdue_count;
    struct read_cache_stats stats;
};

static uint64_t capacity_slots(const struct read_cache *c)
{
    return c->batch_count * c->batch_slots;
}

static struct slot_key key_of(const struct read_cache *c, const struct cache_run *run, uint32_t i)
{
    return (struct slot_key){run->fid.volume_id, run->fid.cookie, (uint32_t)(run->fid.key >> 32), (uint32_t)run->fid.key,
                             run->offset + i * c->entry_bytes};
}

static uint64_t hash_of(const struct read_cache *c, const struct cache_run *run, uint32_t i)
{
    return rand_mix64(rand_mix64(run->fid.key) ^ ((uint64_t)run->fid.volume_id << 32 | (run->offset + i * c->entry_bytes)));
}

/* Encrypts or decrypts an entry.  Needles never change, so the id of one can be the nonce, and the offset in it the counter. */
static void transform(const struct read_cache *c, struct slot_key key, const void *from, void *to)
{
    const uint32_t nonce[] = {key.volume_id, key.key_high, key.key_low};

    crypto_stream_chacha20_ietf_xor_ic(to, from, c->entry_bytes, (const uint8_t *)nonce, key.offset % INT32_MAX, c->secret);
}

static struct batch_buffer *buffer_of(struct read_cache *c, uint64_t position)
{
    return &c->buffers[position / c->batch_slots % c->buffer_count];
}

static char *slot_in_memory(struct read_cache *c, uint64_t position)
{
    return buffer_of(c, position)->slots + position % c->batch_slots * c->slot_bytes;
}

static bool is_in_memory(const struct read_cache *c, uint64_t position)
{
    return position / c->batch_slots + c->buffer_count > (c->index.end - 1) / c->batch_slots;
}

static uint64_t file_offset_of(const struct read_cache *c, uint64_t position)
{
    return position / c->batch_slots % c->batch_count * BATCH_BYTES + position % c->batch_slots * c->slot_bytes;
}

/* Any thread. */
static void warn(const char *verb, const char *cause)
{
    static struct log_gate gate;
    uint64_t suppressed;

    if (log_every(&gate, WARNING_INTERVAL_MS, &suppressed))
        log_warning("cannot %s the read cache: %s; the affected blocks are read from the cluster", verb, cause);
}

static void write_batch(struct work *w)
{
    struct batch_buffer *b = CONTAINER_OF(w, struct batch_buffer, work);

    if (disk_write(b->cache->fd, b->slots, BATCH_BYTES, b->file_offset) != 0)
        warn("write", strerror(errno));
    atomic_store(&b->is_writing, false);
}

/* Appends the run to the log.  Returns how many entries were dropped because all buffers wait for the disk. */
static uint32_t append(struct read_cache *c, const struct cache_run *run, const char *entries)
{
    for (uint32_t i = 0; i < run->count; i++) {
        uint64_t position = c->index.end;
        struct batch_buffer *b = buffer_of(c, position);
        struct slot_key key = key_of(c, run, i);
        char *slot = slot_in_memory(c, position);

        if (atomic_load(&b->is_writing))
            return run->count - i;
        if (position - c->index.start == capacity_slots(c))
            c->index.start += c->batch_slots;
        memcpy(slot, &key, sizeof key);
        transform(c, key, entries + (size_t)i * c->entry_bytes, slot + sizeof key);
        c->index.end++;
        cache_index_put(&c->index, hash_of(c, run, i), position);
        if (c->index.end % c->batch_slots == 0) {
            b->file_offset = file_offset_of(c, position + 1 - c->batch_slots);
            atomic_store(&b->is_writing, true);
            work_submit(c->writer, &b->work);
        }
    }
    return 0;
}

static bool is_cacheable(const struct read_cache *c, const struct cache_run *run)
{
    return run->count != 0 && run->count <= READ_CACHE_RUN_MAX / c->entry_bytes;
}

/* Returns false if an entry of the run is absent, or if the run is too scattered. */
static bool locate(const struct read_cache *c, const struct cache_run *run, struct placement *out)
{
    struct piece *last = NULL;

    out->count = 0;
    out->oldest = UINT64_MAX;
    if (!is_cacheable(c, run))
        return false;
    for (uint32_t i = 0; i < run->count; i++) {
        uint64_t position;

        if (!cache_index_get(&c->index, hash_of(c, run, i), &position))
            return false;
        if (last == NULL || position != last->position + last->slots || position % c->batch_slots == 0) {
            if (out->count == PIECES_MAX)
                return false;
            last = &out->pieces[out->count++];
            *last = (struct piece){.position = position};
            out->oldest = min_u64(out->oldest, position);
        }
        last->slots++;
    }
    return true;
}

static bool is_full(const struct read_cache *c)
{
    return c->index.end >= capacity_slots(c);
}

/* Whether the run has been offered recently.  Remembers it if not. */
static bool is_second_offer(struct read_cache *c, const struct cache_run *run)
{
    uint64_t hash = hash_of(c, run, 0);
    uint8_t *entry = &c->offered[(hash >> 8) % capacity_slots(c)], tag = (uint8_t)(hash % 255 + 1);
    bool is_known = *entry == tag;

    *entry = is_known ? 0 : tag;
    return is_known;
}

static void fill_locked(struct read_cache *c, const struct cache_run *run, const void *entries)
{
    struct placement placement;
    uint32_t dropped;

    if (!is_cacheable(c, run) || locate(c, run, &placement) || (is_full(c) && !is_second_offer(c, run)))
        return;
    dropped = append(c, run, entries);
    c->stats.dropped_fills += dropped;
    if (c->index.start != 0)
        c->reinsert_credit = min_u64(c->reinsert_credit + run->count - dropped, capacity_slots(c) / 4);
}

void read_cache_fill(struct read_cache *c, const struct cache_run *run, const void *entries)
{
    pthread_mutex_lock(&c->lock);
    fill_locked(c, run, entries);
    pthread_mutex_unlock(&c->lock);
}

static void drop_locked(struct read_cache *c, const struct cache_run *run)
{
    for (uint32_t i = 0; i < run->count; i++)
        cache_index_remove(&c->index, hash_of(c, run, i));
}

void read_cache_drop(struct read_cache *c, const struct cache_run *run)
{
    pthread_mutex_lock(&c->lock);
    drop_locked(c, run);
    pthread_mutex_unlock(&c->lock);
}

/* Copies the entries from the slots to the user's buffer.  DFS_ESTALE if the slots hold other entries. */
static int unpack(const struct read_cache *c, const struct cache_read *r, const char *slots)
{
    for (uint32_t i = 0; i < r->run.count; i++, slots += c->slot_bytes) {
        struct slot_key key = key_of(c, &r->run, i);

        if (memcmp(slots, &key, sizeof key) != 0)
            return DFS_ESTALE;
        transform(c, key, slots + sizeof key, (char *)r->buffer + (size_t)i * c->entry_bytes);
    }
    return 0;
}

/* Ends a read whose slots were read with the result rc, and returns the result for the user. */
static int finish_read(struct read_cache *c, const struct cache_read *r, const struct placement *placement, const char *slots,
                       int rc)
{
    if (rc == 0)
        rc = unpack(c, r, slots);
    pthread_mutex_lock(&c->lock);
    if (rc == 0 && placement->oldest < c->index.start) /* a newer batch may have overwritten a part of a slot during the read */
        rc = DFS_ESTALE;
    if (rc != 0) {
        c->stats.misses += r->run.count;
        drop_locked(c, &r->run);
    } else {
        c->stats.hits += r->run.count;
        if (c->reinsert_credit >= r->run.count && placement->oldest - c->index.start < capacity_slots(c) / 4)
            c->reinsert_credit -= r->run.count - append(c, &r->run, r->buffer);
    }
    pthread_mutex_unlock(&c->lock);
    return rc;
}

/* The pieces that are in memory may not be in the file yet. */
static void read_from_memory_locked(struct read_cache *c, struct placement *placement, char *slots)
{
    for (struct piece *p = placement->pieces; p < placement->pieces + placement->count; p++) {
        size_t bytes = (size_t)p->slots * c->slot_bytes;

        p->is_read = is_in_memory(c, p->position);
        if (p->is_read)
            memcpy(slots, slot_in_memory(c, p->position), bytes);
        slots += bytes;
    }
}

/* Whether all pieces have been read, if necessary and allowed from the page cache. */
static bool complete_without_waiting(const struct read_cache *c, const struct placement *placement, char *slots, bool tries_file)
{
    for (const struct piece *p = placement->pieces; p < placement->pieces + placement->count; p++) {
        size_t bytes = (size_t)p->slots * c->slot_bytes;

        if (!p->is_read && (!tries_file || disk_read_cached(c->fd, slots, bytes, file_offset_of(c, p->position)) != 0))
            return false;
        slots += bytes;
    }
    return true;
}

/* On a reader thread. */
static void run_job(struct work *w)
{
    struct read_job *job = CONTAINER_OF(w, struct read_job, work);
    const struct read_cache *c = job->cache;
    char *slots = job->slots;

    for (uint32_t i = 0; i < job->placement.count && job->rc == 0; i++) {
        const struct piece *p = &job->placement.pieces[i];
        size_t bytes = (size_t)p->slots * c->slot_bytes;

        if (!p->is_read)
            job->rc = disk_read(c->fd, slots, bytes, file_offset_of(c, p->position), NULL);
        slots += bytes;
    }
    if (job->rc != 0 && job->rc != DFS_ESHORT) /* the file is short after a failed write, which has been logged */
        warn("read", strerror(errno));
}

static void on_job_done(struct work *w)
{
    struct read_job *job = CONTAINER_OF(w, struct read_job, work);
    struct read_cache *c = job->cache;
    struct cache_read *r = job->read;

    loop_timer_release(&job->timeout);
    if (c != NULL) {
        pthread_mutex_lock(&c->lock);
        *job->link = job->next;
        if (job->next != NULL)
            job->next->link = job->link;
        c->job_count--;
        c->overdue_count -= r == NULL;
        pthread_mutex_unlock(&c->lock);
        if (r != NULL)
            r->done(r, finish_read(c, r, &job->placement, job->slots, job->rc));
    }
    free(job);
}

static void on_timeout(void *arg)
{
    struct read_job *job = arg;
    struct read_cache *c = job->cache;
    struct cache_read *r = job->read;

    warn("read", "its disk does not respond");
    job->read = NULL;
    pthread_mutex_lock(&c->lock);
    c->overdue_count++;
    c->stats.misses += r->run.count;
    pthread_mutex_unlock(&c->lock);
    r->done(r, DFS_ETIMEOUT);
}

static int start_job_locked(struct read_cache *c, struct cache_read *r, const struct placement *placement)
{
    struct read_job *job;

    if (c->job_count == JOBS_MAX || c->overdue_count != 0)
        return DFS_EBUSY;
    job = malloc(sizeof *job + (size_t)r->run.count * c->slot_bytes);
    if (job == NULL)
        return DFS_ENOMEM;
    *job = (struct read_job){.work = {.loop = r->loop, .privileged = true, .run = run_job, .done = on_job_done},
                             .cache = c,
                             .read = r,
                             .next = c->jobs,
                             .link = &c->jobs,
                             .placement = *placement};
    if (job->next != NULL)
        job->next->link = &job->next;
    c->jobs = job;
    c->job_count++;
    read_from_memory_locked(c, &job->placement, job->slots);
    loop_timer_init(&job->timeout, r->loop, on_timeout, job);
    loop_timer_set(&job->timeout, READ_CACHE_TIMEOUT_MS);
    work_submit(c->readers, &job->work);
    return 0;
}

static void on_inline_read(struct loop_msg *msg)
{
    struct cache_read *r = CONTAINER_OF(msg, struct cache_read, msg);

    r->done(r, 0);
}

static int end_inline_read(struct read_cache *c, struct cache_read *r, const struct placement *placement, const char *slots)
{
    int rc = finish_read(c, r, placement, slots, 0);

    r->msg.run = on_inline_read;
    if (rc == 0)
        loop_post(r->loop, &r->msg);
    return rc;
}

int read_cache_read(struct read_cache *c, struct cache_read *r)
{
    struct placement placement;
    char *slots = loop_scratch(r->loop);

    pthread_mutex_lock(&c->lock);
    bool is_found = locate(c, &r->run, &placement), tries_file = c->overdue_count == 0;
    if (is_found && r->run.count * c->slot_bytes <= INLINE_BYTES) {
        read_from_memory_locked(c, &placement, slots);
        pthread_mutex_unlock(&c->lock);
        if (complete_without_waiting(c, &placement, slots, tries_file))
            return end_inline_read(c, r, &placement, slots);
        pthread_mutex_lock(&c->lock);
    }
    int rc = is_found ? start_job_locked(c, r, &placement) : DFS_ENOTFOUND;
    if (rc != 0)
        c->stats.misses += r->run.count;
    pthread_mutex_unlock(&c->lock);
    return rc;
}

struct read_cache_stats read_cache_stats(struct read_cache *c)
{
    pthread_mutex_lock(&c->lock);
    struct read_cache_stats stats = c->stats;
    stats.used_bytes = (c->index.end - c->index.start) * c->slot_bytes;
    pthread_mutex_unlock(&c->lock);
    stats.capacity_bytes = c->batch_count * BATCH_BYTES;
    return stats;
}

/* The cache must not fill a file system that it may share with volumes. */
static uint64_t limit_to_free_space(const char *dir, uint64_t capacity_bytes)
{
    struct disk_space space;

    if (disk_space(dir, &space) != 0 || capacity_bytes <= space.free_bytes / 10 * 9)
        return capacity_bytes;
    log_warning("the read cache is limited to %" PRIu64 " MiB by the free space in '%s'", space.free_bytes / 10 * 9 >> 20, dir);
    return space.free_bytes / 10 * 9;
}

static int allocate(struct read_cache *c)
{
    int rc;

    c->offered = calloc(capacity_slots(c), 1);
    if (c->offered == NULL)
        return DFS_ENOMEM;
    for (struct batch_buffer *b = c->buffers; b < c->buffers + c->buffer_count; b++) {
        b->work.run = write_batch;
        b->cache = c;
        b->slots = calloc(1, BATCH_BYTES);
        if (b->slots == NULL)
            return DFS_ENOMEM;
    }
    rc = cache_index_init(&c->index, capacity_slots(c));
    if (rc == 0)
        rc = work_pool_new("cache-read", READER_THREADS, &c->readers);
    return rc != 0 ? rc : work_pool_new("cache-write", 1, &c->writer);
}

int read_cache_new(const char *dir, uint64_t capacity_bytes, uint32_t entry_bytes, struct read_cache **out,
                   char error[READ_CACHE_ERROR_MAX])
{
    struct read_cache *c = calloc(1, sizeof *c);
    const char *cause = NULL;
    int rc = DFS_ENOMEM;

    CHECK(entry_bytes >= 1 && entry_bytes <= READ_CACHE_ENTRY_MAX);
    if (c == NULL)
        goto failed;
    c->fd = -1;
    pthread_mutex_init(&c->lock, NULL);
    if (sodium_init() < 0) /* it chooses the fastest code for this processor */
        goto failed;
    rand_bytes(c->secret, sizeof c->secret);
    c->entry_bytes = entry_bytes;
    c->slot_bytes = (uint32_t)sizeof(struct slot_key) + entry_bytes;
    c->batch_slots = BATCH_BYTES / c->slot_bytes;
    c->batch_count = max_u64(limit_to_free_space(dir, capacity_bytes) / BATCH_BYTES, BATCHES_MIN);
    c->batch_count = min_u64(c->batch_count, CACHE_INDEX_ENTRIES_MAX / c->batch_slots);
    c->buffer_count = (uint32_t)min_u64(c->batch_count, BUFFERS_MAX);
    rc = disk_open_unnamed(dir, &c->fd);
    if (rc != 0) {
        cause = strerror(errno);
        goto failed;
    }
    rc = allocate(c);
    if (rc != 0)
        goto failed;
    *out = c;
    return 0;

failed:
    snprintf(error, READ_CACHE_ERROR_MAX, "cannot create the read cache in '%.400s': %s", dir,
             cause != NULL ? cause : dfs_err_text(rc));
    read_cache_free(c);
    return rc;
}

void read_cache_free(struct read_cache *c)
{
    if (c == NULL)
        return;
    CHECK(c->job_count == c->overdue_count);
    work_pool_free(c->readers);
    work_pool_free(c->writer);
    for (struct read_job *job = c->jobs; job != NULL; job = job->next)
        job->cache = NULL; /* it frees itself when the loop runs its message */
    pthread_mutex_destroy(&c->lock);
    cache_index_release(&c->index);
    for (uint32_t i = 0; i < c->buffer_count; i++)
        free(c->buffers[i].slots);
    free(c->offered);
    disk_close(&c->fd);
    free(c);
}
