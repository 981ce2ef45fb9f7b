/* Reads large records, those over 256 KiB (NEEDLE_READ_SMALL_MAX), which are verified and sent in pieces instead of being held in
 * memory.
 *
 * A read takes up to three steps.  They run on its event loop as far as the page cache allows, and otherwise on the reader pool:
 *   1. The *ends*: needle_read_ends() reads the header and the trailer, which have all metadata.
 *   2. The *check*, always on the pool: the data is read through and compared with the record's CRC.  That also yields its *block
 *      sums* (cache/block_sums.h), which are cached, so most later reads skip this step.
 *   3. The *pieces*: the server asks for one at a time, as a copy (needle_read_piece()) or as a range of the file for sendfile()
 *      (needle_read_file_piece()).
 *
 * Every piece is compared with the block sums just before it is sent, either as a copy or in a *hot window*, which is a mapping of
 * an often read part of the file (core/hot_windows.h).  So a page that changed in the cache, or was evicted and loaded again, is
 * noticed.  The exception is a cached range that the client verifies itself (`is_checked_by_reader`).
 *
 * A record is checked if it has no sums.  It is also checked if it is wanted whole and is not in the page cache, because damage on
 * the disk is then found before the status of the response is chosen.  If that read bypasses the cache (direct_read.h), the pieces
 * come from its buffer for as long as the record has one.  A range of an S3 chunk needs no check if the sums that the chunk stores
 * confirm it (chunk_range.h).
 *
 * Reads that arrive while their record is being checked become *followers* of the read that *leads* the check, and take its result.
 * Otherwise a hundred clients of one large blob would have it read a hundred times. */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/crc_streams.h"
#include "needle/err.h"
#include "needle/s3_chunk.h"
#include "net/gzip.h"
#include "net/sys/clock.h"
#include "net/sys/file_cache.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/hot_windows.h"
#include "volume/engine/read/cached_read.h"
#include "volume/engine/read/chunk_range.h"
#include "volume/engine/read/direct_read.h"
#include "volume/engine/read/doubts.h"
#include "volume/engine/read/volume_read.h"
#include "volume/engine/records/gen_read.h"

/* The length of a copied piece.  It is small enough to stay in the CPU's cache between its copy, its CRC and its send. */
#define PIECE_BYTES        (128u << 10)
/* Up to this length, sending the verified copy costs less than sendfile(). */
#define COPIED_BYTES_MAX   (64u << 10)
/* A copy gets the same offset within a page as its source.  On some AMD processors, copying takes four times as long if the target
 * is 1 to 31 bytes ahead. */
#define COPY_ALIGNMENT     4096u
#define PIECE_BUFFER_BYTES (PIECE_BYTES + COPY_ALIGNMENT)
/* A copy from a mapping goes one cache line at a time, and prefetches COPY_AHEAD_BYTES ahead into the second-level cache. */
#define LINE_BYTES         64u
#define COPY_AHEAD_BYTES   4096u
#define COPY_LOCALITY      2
/* How much one work item of a check reads, so that other reads have their turn in between. */
#define CHECK_PART_BYTES   (16u << 20)
/* A loop does not probe the page cache for a whole record that is longer than this. */
#define PROBE_LOOP_MAX     (16u << 20)
/* The most that is requested from the disk at once.  The kernel's readahead fetches the rest of a longer record. */
#define PREFETCH_BYTES_MAX (9u << 20)
/* How long a download may keep open a .dat that a vacuum has replaced, while the directory rejects writes for lack of space. */
#define REPLACED_GRACE_MS  10000u
/* All hot windows together may map this many times the server's memory budget (-poolMB). */
#define WINDOWS_POOL_TIMES 2u

static_assert(PIECE_BUFFER_BYTES <= LOOP_SCRATCH_BYTES, "a cached piece is read into the loop's scratch buffer");

/* Where the copy of a piece comes from. */
enum piece_source {
    FROM_CACHE,         /* a read that does not wait */
    FROM_CACHE_COUNTED, /* the same, and it counts toward mapping a hot window */
    FROM_WINDOW,        /* a hot window, or else as FROM_CACHE_COUNTED */
    FROM_DISK,          /* a read that may block */
};

/* The state of one read of a large record. */
struct needle_large {
    uint64_t data_pos;        /* the offset of the record's data in the .dat */
    struct block_sums *sums;  /* a reference; NULL until the record is ready */
    struct running_crc check; /* the CRC so far, during the check */
    bool sent;                /* cached pieces were handed out, and no error has been reported for them */
    struct local_piece piece; /* a piece that the pool reads into its own buffer; ready if `data` is not empty */
    enum piece_source source; /* where the loop copies the next piece from; only needle_read_file_piece() changes it */
    bool was_resident;        /* all of the record was in the page cache when its ends were read on the loop */

    struct direct_record direct;
    bool has_bypassed_cache; /* the record was read directly, and its rest has not been prefetched since */

    struct needle_read *read;
    bool leads;                     /* this read leads a check, and is in the list read->gen->checks */
    LIST_ENTRY(needle_large) entry; /* in that list, or among the followers of a leader */
    LIST_HEAD(, needle_large) followers;
};

/* Guards the lists of running checks and of their followers.  It is taken before a disk queue's lock. */
static pthread_mutex_t checks_lock = PTHREAD_MUTEX_INITIALIZER;

void needle_read_large_release(struct needle_read *r)
{
    struct needle_large *l = r->large;

    if (l == NULL)
        return;
    if (l->sent && r->rc == 0)
        volume_gen_read_good(r->gen, true);
    block_sums_unref(l->sums);
    running_crc_release(&l->check);
    direct_record_release(&l->direct);
    free(l->piece.buffer);
    free(l);
    r->large = NULL;
}

static int add_large(struct needle_read *r, const struct volume_gen *g)
{
    if (r->large != NULL)
        return 0;
    r->large = calloc(1, sizeof *r->large);
    if (r->large == NULL)
        return DFS_ENOMEM;
    r->large->read = r;
    r->large->data_pos = r->pos + needle_data_offset(g->version);
    return 0;
}

/* ---- header and trailer ---- */

/* Reads n bytes at `off` in the record, from its direct buffer if it has one, and otherwise from the file. */
static int read_in_record(const struct needle_read *r, const struct volume_gen *g, void *buf, size_t n, uint64_t off, bool cached)
{
    if (r->large == NULL || r->large->direct.bytes == NULL)
        return needle_read_bytes(g, buf, n, r->pos + off, cached);
    memcpy(buf, r->large->direct.bytes + off, n);
    return 0;
}

/* Reads the fields behind the data into r->buf, and decodes them with the header `head` into *n. */
static int read_trailer(struct needle_read *r, const struct volume_gen *g, struct bytes head, bool cached, struct needle *n)
{
    uint32_t data_bytes;
    uint64_t trail_at;
    size_t trail_bytes;
    int rc = needle_data_bytes(g->version, head, &data_bytes);

    /* The header's Size must agree with the index, or none of its lengths can be trusted. */
    if (rc != 0 || be32_get(head.p + 12) != r->value.size)
        return needle_read_corrupt(r, g, "its lengths contradict each other");
    trail_at = needle_trail_offset(g->version, r->value.size, data_bytes);
    trail_bytes = (size_t)(r->record_bytes - trail_at);
    free(r->buf);
    r->buf = malloc(trail_bytes);
    if (r->buf == NULL)
        return DFS_ENOMEM;
    rc = read_in_record(r, g, r->buf, trail_bytes, trail_at, cached);
    if (rc != 0)
        return needle_read_failed(r, g, rc);
    rc = needle_decode_split(g->version, head, bytes_of(r->buf, trail_bytes), n);
    return rc != 0 ? needle_read_corrupt(r, g, "the fields after its data") : 0;
}

/* Reads and decodes both ends of the record into r->needle, and checks that it is the record that was asked for, and is neither
 * deleted nor expired.  With `cached`, returns DFS_EAGAIN rather than wait for the disk. */
static int read_ends(struct needle_read *r, const struct volume_gen *g, bool cached, uint64_t now_s)
{
    char head[NEEDLE_HEADER_BYTES + 4 + DOUBTS_START_BYTES];
    const char *start = head + needle_data_offset(g->version);
    struct needle n;
    int rc = read_in_record(r, g, head, sizeof head, 0, cached);

    if (rc != 0)
        return needle_read_failed(r, g, rc);
    rc = read_trailer(r, g, bytes_of(head, sizeof head - DOUBTS_START_BYTES), cached, &n);
    if (rc == 0)
        rc = needle_read_judge(r, g, &n, now_s);
    if (rc != 0)
        return rc;
    r->is_misleading = r->is_doubted && doubts_flags(g->version, &n, start);
    /* The data is not gzip, so the flag may be damage.  The caller would see the data too late to notice that itself. */
    if (n.sum_differs && !gzip_looks_like(bytes_of(start, DOUBTS_START_BYTES)))
        n.flags &= (uint8_t)~NEEDLE_COMPRESSED;
    r->version = g->version;
    r->needle = n;
    /* A CRC is stored either plain or masked.  Assume the form that this format version writes.  If the record has the other form,
     * set_sums() corrects this. */
    r->data_crc = g->version == NEEDLE_V3 ? n.checksum : crc32c_unmask(n.checksum);
    return 0;
}

/* ---- the check ---- */

/* Gives the read its block sums, and takes over the caller's reference. */
static void set_sums(struct needle_read *r, struct block_sums *sums)
{
    r->large->sums = sums;
    r->data_crc = block_sums_crc_before(sums, r->needle.data_bytes);
}

/* Ends a check that has seen all data: compares the CRC, and on a match keeps the block sums for this read and in the cache. */
static int check_end(struct needle_read *r)
{
    struct needle_large *l = r->large;

    if (!crc32c_matches(r->needle.checksum, l->check.crc))
        return needle_read_corrupt(r, r->gen, "checksum");
    volume_gen_read_good(r->gen, false);
    struct block_sums *sums = block_sums_new(&l->check);

    running_crc_release(&l->check);
    if (sums == NULL)
        return DFS_ENOMEM;
    set_sums(r, sums);
    volume_gen_keep_sums(r->gen, r->pos, sums);
    return 0;
}

/* Reads the next CHECK_PART_BYTES of the data into the running CRC, and ends the check after the last part.  buf has
 * CHUNK_BYTES. */
static int check_some(struct needle_read *r, char *buf)
{
    struct needle_large *l = r->large;
    uint64_t end = min_u64(l->check.bytes + CHECK_PART_BYTES, r->needle.data_bytes);

    while (l->check.bytes < end) {
        size_t n = (size_t)min_u64(CHUNK_BYTES, end - l->check.bytes);
        int rc = volume_gen_read(r->gen, buf, n, l->data_pos + l->check.bytes);

        if (rc != 0)
            return needle_read_failed(r, r->gen, rc);
        running_crc_add(&l->check, bytes_of(buf, n));
    }
    if (end < r->needle.data_bytes)
        return 0;
    r->step = NEEDLE_READ_READY;
    return check_end(r);
}

/* Returns a reference to the record's cached sums, or NULL.  With `-readCheck always` there are none, so every read is checked. */
static struct block_sums *find_sums(const struct needle_read *r, const struct volume_gen *g)
{
    if (r->volume->shared->options.read_check_always)
        return NULL;
    return file_sums_get(&g->sums, r->pos);
}

static bool has_cached_sums(const struct needle_read *r, const struct volume_gen *g)
{
    struct block_sums *sums = find_sums(r, g);
    bool has_sums = sums != NULL;

    block_sums_unref(sums);
    return has_sums;
}

/* Returns whether the sums fit the length and the checksum in n.  The ends of a record are read again by each read, and may have
 * changed since the sums were computed. */
static bool describes(const struct block_sums *sums, const struct needle *n)
{
    if (block_sums_data_bytes(sums) != n->data_bytes)
        return false;
    return crc32c_matches(n->checksum, block_sums_crc_before(sums, n->data_bytes));
}

/* Gives the read the cached sums of its record, if they spare it the check, and returns whether they do.  A record that is wanted
 * whole must also be in the page cache. */
static bool take_cached_sums(struct needle_read *r)
{
    struct block_sums *sums = find_sums(r, r->gen);

    if (sums == NULL)
        return false;
    bool needs_probe = !r->is_partial && !r->large->was_resident;

    if (describes(sums, &r->needle) && (!needs_probe || disk_resident(r->gen->residency, r->pos, r->record_bytes))) {
        set_sums(r, sums);
        return true;
    }
    block_sums_unref(sums);
    return false;
}

/* Returns whether take_cached_sums() is cheap enough for a loop, because it probes no pages, or not too many. */
static bool may_decide_on_loop(const struct needle_read *r)
{
    return r->is_partial || r->record_bytes <= PROBE_LOOP_MAX;
}

/* Returns whether the first and the last page of the record seem to be cached.  Trying a read would also show that, but even a read
 * that does not wait starts to load an absent page, which may not be needed. */
static bool has_cached_ends(const struct needle_read *r, const struct volume_gen *g)
{
    return disk_said_resident(g->residency, r->pos, 1) && disk_said_resident(g->residency, r->pos + r->record_bytes - 1, 1);
}

bool needle_read_can_send_at_once(const struct needle_read *r, const struct volume_gen *g)
{
    if (!needle_read_is_large(r->record_bytes) || r->record_bytes > PROBE_LOOP_MAX)
        return false;
    if (!has_cached_sums(r, g) || r->range.first >= r->record_bytes)
        return false;
    uint64_t bytes = min_u64(r->range.bytes, r->record_bytes - r->range.first);

    return disk_resident(g->residency, r->pos + r->range.first + bytes / 2, 1) && has_cached_ends(r, g);
}

/* Does one work item of a check on the pool.  The first one looks for cached sums if that was too expensive for the loop. */
void needle_read_check_part(struct needle_read *r)
{
    if (!may_decide_on_loop(r) && r->large->check.bytes == 0 && take_cached_sums(r)) {
        r->step = NEEDLE_READ_READY;
        return;
    }
    if (r->wanted.bytes != 0 && r->large->check.bytes == 0) /* the first step has requested only the range */
        volume_gen_prefetch(r->gen, r->pos, min_u64(r->record_bytes, PREFETCH_BYTES_MAX));
    char *buf = malloc(CHUNK_BYTES);

    r->rc = buf == NULL ? DFS_ENOMEM : check_some(r, buf);
    free(buf);
}

/* ---- the first step ---- */

/* Reads the ends on the loop, if the pages that the read will need are cached.  Otherwise returns DFS_EAGAIN and leaves the ends to
 * the pool, which fetches them together with the data. */
static int read_ends_on_loop(struct needle_read *r, const struct volume_gen *g, uint64_t now_s)
{
    bool needs_all_pages = !r->is_partial && may_decide_on_loop(r);
    bool is_cached = true;

    if (needs_all_pages)
        is_cached = disk_resident(g->residency, r->pos, r->record_bytes);
    else if (r->wanted.bytes != 0)
        is_cached = has_cached_sums(r, g) && chunk_range_is_cached(r, g);
    else if (volume_has_slow_reads(r->volume) && !r->is_checked_by_reader)
        is_cached = disk_said_resident(g->residency, r->pos, min_u64(r->record_bytes, PREFETCH_BYTES_MAX));
    int rc = is_cached ? read_ends(r, g, true, now_s) : DFS_EAGAIN;

    r->large->was_resident = rc == 0 && needs_all_pages;
    return rc;
}

static const char *direct_data(const struct needle_read *r)
{
    return r->large->direct.bytes + needle_data_offset(r->version);
}

/* Decodes and checks a record that direct_record_load() has read whole.  The buffer is released if that fails. */
static int check_direct(struct needle_read *r, const struct volume_gen *g, uint64_t now_s)
{
    struct needle_large *l = r->large;
    int rc = read_ends(r, g, false, now_s);

    if (rc == 0) {
        running_crc_add(&l->check, bytes_of(direct_data(r), r->needle.data_bytes));
        rc = check_end(r);
    }
    l->has_bypassed_cache = rc == 0;
    if (rc != 0)
        direct_record_release(&l->direct);
    return rc;
}

/* Reads the ends and the wanted range of an S3 chunk, and gives the read cached sums, or stored ones that confirm the range.
 * Leaves the read without sums if the whole record must be checked. */
static int read_wanted_range(struct needle_read *r, const struct volume_gen *g, uint64_t now_s)
{
    struct block_sums *stored;

    chunk_range_prefetch(r, g);
    int rc = read_ends(r, g, false, now_s);

    if (rc != 0 || take_cached_sums(r))
        return rc;
    rc = chunk_range_verify(r, g, &stored);
    if (stored == NULL)
        return rc;
    volume_gen_read_good(g, false);
    set_sums(r, stored);
    volume_gen_keep_sums(r->gen, r->pos, stored);
    return 0;
}

/* Takes the first step of a read: gets the ends of the record, on the loop if `cached` is set, and otherwise on the pool.  The pool
 * requests the data together with the ends, and may verify it at once. */
int needle_read_ends(struct needle_read *r, const struct volume_gen *g, bool cached, uint64_t now_s)
{
    if (r->meta_only)
        return read_ends(r, g, cached, now_s);
    int rc = add_large(r, g);

    if (rc != 0)
        return rc;
    if (cached)
        return read_ends_on_loop(r, g, now_s);
    if (r->wanted.bytes != 0)
        return read_wanted_range(r, g, now_s);
    if (!r->is_partial && direct_record_load(&r->large->direct, g, r->pos, r->record_bytes))
        return check_direct(r, g, now_s);
    volume_gen_prefetch(g, r->pos, min_u64(r->record_bytes, PREFETCH_BYTES_MAX));
    return read_ends(r, g, false, now_s);
}

uint64_t needle_read_step_bytes(const struct needle_read *r)
{
    if (r->step == NEEDLE_READ_PIECE)
        return PIECE_BYTES;
    if (r->step == NEEDLE_READ_CHECK)
        return min_u64(r->needle.data_bytes - r->large->check.bytes, CHECK_PART_BYTES);
    if (r->meta_only)
        return 0;
    if (r->range.bytes != 0)
        return r->range.bytes;
    if (r->wanted.bytes != 0 && needle_read_is_large(r->record_bytes))
        return min_u64(r->wanted.bytes + S3_SUM_BLOCK_BYTES, r->record_bytes);
    return min_u64(r->record_bytes, PREFETCH_BYTES_MAX);
}

bool needle_read_has_paid_for_check(const struct needle_read *r)
{
    return r->large != NULL && r->large->sums == NULL && r->wanted.bytes == 0 && r->record_bytes <= PREFETCH_BYTES_MAX;
}

/* ---- one check for many reads ---- */

/* Makes l a follower of the leader's check.  A follower gives up its turn in the disk's queue, because the leader may be waiting
 * for such a turn. */
static void follow_locked(struct needle_large *l, struct needle_large *leader)
{
    needle_read_end_turn(l->read);
    LIST_INSERT_HEAD(&leader->followers, l, entry);
}

/* Makes r follow a running check of its record, or else lead a new one.  Returns true if r follows, and so belongs to the leader
 * until that check is over. */
static bool follow_or_lead(struct needle_read *r)
{
    struct needle_large *l = r->large, *leader;

    r->queued_ns = clock_mono_ns();
    pthread_mutex_lock(&checks_lock);
    LIST_FOREACH (leader, &r->gen->checks, entry)
        if (leader->data_pos == l->data_pos)
            break;
    l->leads = leader == NULL;
    if (leader == NULL)
        LIST_INSERT_HEAD(&r->gen->checks, l, entry);
    else
        follow_locked(l, leader);
    pthread_mutex_unlock(&checks_lock);
    return leader != NULL;
}

/* Submits the check of r's record to the pool, unless r can follow one that is running. */
static void begin_check(struct needle_read *r)
{
    if (r->volume->shared->options.read_check_always || !follow_or_lead(r))
        needle_read_submit(r, NEEDLE_READ_CHECK);
}

/* Gives a follower the sums that its leader computed.  Returns false if the leader failed or its sums do not fit.  The follower
 * then makes a check of its own, and so finds the error itself. */
static bool take_result(struct needle_large *l, const struct needle_large *leader)
{
    if (leader->sums == NULL || !describes(leader->sums, &l->read->needle))
        return false;
    set_sums(l->read, block_sums_ref(leader->sums));
    return true;
}

/* Ends the check that r led, if any, and lets its followers go on.  If r was cancelled, the followers begin the check again. */
void needle_read_check_over(struct needle_read *r)
{
    struct needle_large *leader = r->large, *next;

    if (leader == NULL || !leader->leads)
        return;
    leader->leads = false;
    pthread_mutex_lock(&checks_lock);
    LIST_REMOVE(leader, entry);
    pthread_mutex_unlock(&checks_lock);
    for (struct needle_large *l = LIST_FIRST(&leader->followers); l != NULL; l = next) {
        next = LIST_NEXT(l, entry);
        l->read->waits.read_ns += clock_mono_ns() - l->read->queued_ns;
        if (r->rc == DFS_ECANCELLED) /* the first follower leads from now on */
            begin_check(l->read);
        else
            needle_read_submit(l->read, take_result(l, leader) ? NEEDLE_READ_READY : NEEDLE_READ_CHECK);
    }
    LIST_INIT(&leader->followers);
}

/* Decides, on the loop and after the ends were read, whether the record needs a check.  Returns 0 if pieces can be taken now, or
 * DFS_EAGAIN after it has begun or joined a check. */
int needle_read_large_ready(struct needle_read *r)
{
    if (r->meta_only)
        return 0;
    write_cache_asked(&r->volume->shared->write_cache, r->volume->id, r->fid.key, r->record_bytes);
    if (r->large->has_bypassed_cache) {
        direct_record_attach(&r->large->direct, r->loop);
        return 0;
    }
    if (r->large->sums != NULL || (may_decide_on_loop(r) && take_cached_sums(r)))
        return 0;
    begin_check(r);
    return DFS_EAGAIN;
}

/* ---- pieces ---- */

/* Rounds an offset in the data down to the start of its block. */
static uint64_t block_start(const struct block_sums *sums, uint64_t off)
{
    return off & ~((uint64_t)block_sums_block_bytes(sums) - 1);
}

/* The whole blocks around the start of a wanted range. */
struct blocks {
    const struct block_sums *sums;
    uint64_t first, end; /* in the data */
};

/* Returns the whole blocks that cover the piece p, or as many of the first ones as fit into bytes_max. */
static struct blocks blocks_for(const struct needle_read *r, const struct local_piece *p, uint64_t bytes_max)
{
    const struct block_sums *sums = r->large->sums;
    uint64_t first = block_start(sums, p->offset);
    uint64_t last = block_start(sums, (uint64_t)p->offset + p->wanted_bytes - 1);
    uint64_t end = min_u64(last + block_sums_block_bytes(sums), r->needle.data_bytes);

    return (struct blocks){.sums = sums, .first = first, .end = min_u64(end, first + block_start(sums, bytes_max))};
}

/* Completes p after its blocks were verified.  `data` points at the piece's first byte, or is NULL if it will be sent from the
 * file. */
static void set_verified(struct local_piece *p, const struct blocks *b, const char *data)
{
    p->data = bytes_of(data, (size_t)min_u64(b->end - p->offset, p->wanted_bytes));
    p->crc = block_sums_crc_before(b->sums, b->end);
}

/* Returns whether the record may be sent with sendfile().  It may not in three cases.  If an in-place vacuum has yet to copy the
 * record into this file, zeros would be sent.  In a journal's data, a hole that is punched later would change pages that sendfile()
 * has left in a socket.  And a file that the file cache manages has no descriptor that stays open. */
static bool may_send_file(const struct needle_read *r)
{
    return !deferred_covers(r->gen->deferred, r->pos) && volume_role(r->volume) != COLLECTION_JOURNAL_DATA &&
           !file_cache_is_handle(r->gen->fd);
}

struct piece_copy {
    const struct blocks *blocks;
    char *to;
};

/* Copies blocks from a mapping, and returns whether the copy matches their sums.  The prefetches make this about a quarter faster
 * than one memcpy(), because the pages are rarely in the CPU's cache. */
static bool copy_and_match(struct bytes mapped, const void *arg)
{
    const struct piece_copy *c = arg;
    size_t done = 0;

    for (; done + COPY_AHEAD_BYTES < mapped.n; done += LINE_BYTES) {
        __builtin_prefetch(mapped.p + done + COPY_AHEAD_BYTES, 0, COPY_LOCALITY);
        memcpy(c->to + done, mapped.p + done, LINE_BYTES);
    }
    memcpy(c->to + done, mapped.p + done, mapped.n - done);
    return block_sums_match(c->blocks->sums, c->blocks->first, bytes_of(c->to, mapped.n));
}

/* Reads as many blocks of the piece p as its buffer holds, verifies them, and sets p->data.  Unless the source is FROM_DISK,
 * returns DFS_EAGAIN rather than wait for the disk. */
static int read_piece(const struct needle_read *r, struct local_piece *p, enum piece_source source)
{
    CHECK(p->buffer_bytes >= block_sums_block_bytes(r->large->sums) + COPY_ALIGNMENT);
    struct blocks b = blocks_for(r, p, min_u64(p->buffer_bytes - COPY_ALIGNMENT, HOT_RANGE_BYTES_MAX));
    uint64_t pos = r->large->data_pos + b.first;
    size_t bytes = (size_t)(b.end - b.first);
    char *copy = p->buffer + (pos - (uintptr_t)p->buffer) % COPY_ALIGNMENT;

    if (source == FROM_WINDOW &&
        hot_windows_inspect(r->gen, pos, (uint32_t)bytes, copy_and_match, &(struct piece_copy){&b, copy})) {
        set_verified(p, &b, copy + (p->offset - b.first));
        return 0;
    }
    int rc = needle_read_bytes(r->gen, copy, bytes, pos, source != FROM_DISK);

    if (rc != 0)
        return needle_read_failed(r, r->gen, rc);
    if (!block_sums_match(b.sums, b.first, bytes_of(copy, bytes)))
        return needle_read_corrupt(r, r->gen, "checksum of a piece");
    if (source == FROM_WINDOW || source == FROM_CACHE_COUNTED)
        hot_windows_count_copy(r->gen, pos, (uint32_t)bytes, WINDOWS_POOL_TIMES * r->volume->shared->options.pool_bytes);
    set_verified(p, &b, copy + (p->offset - b.first));
    return 0;
}

/* Returns whether mapped blocks match their sums.  The sums give the CRC before each block, so several runs of blocks can be
 * verified side by side. */
static bool blocks_match(struct bytes mapped, const void *arg)
{
    const struct blocks *b = arg;
    size_t run_bytes = (size_t)block_start(b->sums, mapped.n / CRC_STREAMS);
    size_t done = CRC_STREAMS * run_bytes;
    uint32_t crcs[CRC_STREAMS];

    for (size_t i = 0; i < CRC_STREAMS; i++)
        crcs[i] = block_sums_crc_before(b->sums, b->first + i * run_bytes);
    crc32c_streams(crcs, mapped.p, run_bytes);
    for (size_t i = 0; i < CRC_STREAMS; i++)
        if (crcs[i] != block_sums_crc_before(b->sums, b->first + (i + 1) * run_bytes))
            return false;
    return block_sums_match(b->sums, b->first + done, bytes_of(mapped.p + done, mapped.n - done));
}

/* Verifies the piece p in the page cache, without a copy.  Returns false if its pages are not mapped and cached, or do not
 * match. */
static bool verify_in_place(const struct needle_read *r, struct local_piece *p)
{
    struct blocks b = blocks_for(r, p, HOT_RANGE_BYTES_MAX);
    uint64_t pos = r->large->data_pos + b.first;

    if (!hot_windows_inspect(r->gen, pos, (uint32_t)(b.end - b.first), blocks_match, &b))
        return false;
    set_verified(p, &b, NULL);
    return true;
}

/* Verifies a cached piece that will be sent from the file.  If the piece cannot be verified in a hot window, a copy is read, which
 * tells whether the piece is corrupt, absent, or just not mapped. */
static int verify_file_piece(const struct needle_read *r, struct local_piece *p)
{
    return verify_in_place(r, p) ? 0 : read_piece(r, p, FROM_CACHE_COUNTED);
}

/* Reads and verifies, on the pool, the piece that needle_read_piece() did not find in the page cache.  If the record has lost its
 * direct buffer, the rest of it is prefetched first. */
void needle_read_fetch_piece(struct needle_read *r)
{
    struct needle_large *l = r->large;
    struct local_piece *p = &l->piece;
    uint64_t first = block_start(l->sums, p->offset);

    if (l->has_bypassed_cache)
        volume_gen_prefetch(r->gen, l->data_pos + first, r->needle.data_bytes - first);
    l->has_bypassed_cache = false;
    p->buffer_bytes = PIECE_BUFFER_BYTES;
    p->buffer = malloc(p->buffer_bytes);
    r->rc = p->buffer == NULL ? DFS_ENOMEM : read_piece(r, p, FROM_DISK);
    if (r->rc == 0)
        volume_gen_read_good(r->gen, false);
}

static void drop_piece(struct needle_large *l)
{
    free(l->piece.buffer);
    l->piece = (struct local_piece){0};
}

/* Returns whether the piece that the pool has read contains the byte at `off`. */
static bool has_piece(const struct needle_large *l, uint64_t off)
{
    return off >= l->piece.offset && off < l->piece.offset + l->piece.data.n;
}

/* Returns an empty piece that will be read into the loop's scratch buffer. */
static struct local_piece scratch_piece(const struct needle_read *r, uint64_t off, uint64_t want)
{
    return (struct local_piece){.offset = (uint32_t)off,
                                .wanted_bytes = (uint32_t)want,
                                .buffer = loop_scratch(r->loop),
                                .buffer_bytes = PIECE_BUFFER_BYTES};
}

static void mem_piece(const char *p, size_t n, struct http_piece *out)
{
    *out = (struct http_piece){.mem = bytes_of(p, n)};
}

bool needle_read_withholds_space(const struct needle_read *r)
{
    uint64_t replaced_ms = r->gen != NULL ? atomic_load_explicit(&r->gen->replaced_ms, memory_order_relaxed) : 0;

    return replaced_ms != 0 && atomic_load(&r->volume->location->low_space) && clock_mono_ms() > replaced_ms + REPLACED_GRACE_MS;
}

/* Returns the next piece as memory.  It comes from the first source that has it: the record in memory, its direct buffer, the piece
 * that the pool read last, or the page cache.  If none has it, the pool reads it. */
int needle_read_piece(struct needle_read *r, uint64_t off, uint64_t want, struct http_piece *out)
{
    struct needle_large *l = r->large;

    CHECK(want > 0 && off <= r->needle.data_bytes && want <= r->needle.data_bytes - off);
    if (r->in_memory) {
        mem_piece(r->data.p + off, (size_t)min_u64(want, CHUNK_BYTES), out);
        return 0;
    }
    if (r->rc != 0)
        return r->rc;
    if (l->direct.bytes != NULL) {
        mem_piece(direct_data(r) + off, (size_t)min_u64(want, CHUNK_BYTES), out);
        return 0;
    }
    if (has_piece(l, off)) {
        size_t skipped = (size_t)(off - l->piece.offset);

        mem_piece(l->piece.data.p + skipped, (size_t)min_u64(want, l->piece.data.n - skipped), out);
        return 0;
    }
    drop_piece(l);
    struct local_piece cached = scratch_piece(r, off, want);
    int rc = l->has_bypassed_cache ? DFS_EAGAIN : read_piece(r, &cached, l->source);

    if (rc == DFS_EAGAIN) {
        l->piece = (struct local_piece){.offset = cached.offset, .wanted_bytes = cached.wanted_bytes};
        needle_read_submit(r, NEEDLE_READ_PIECE);
        return rc;
    }
    r->rc = rc;
    l->sent = true;
    *out = (struct http_piece){.mem = cached.data};
    return rc;
}

/* Prepares a piece for sendfile().  Returns how many bytes from `off` on are in the page cache and need no further verification, or
 * 0 if the caller must fall back to a copy. */
static uint64_t prepare_file_piece(struct needle_read *r, uint64_t off, uint64_t want)
{
    struct local_piece piece = scratch_piece(r, off, want);

    if (want <= COPIED_BYTES_MAX) /* a short piece that needs a copy to be verified is sent from that copy */
        return verify_in_place(r, &piece) ? piece.data.n : 0;
    if (r->is_checked_by_reader) {
        uint64_t bytes = min_u64(want, CHUNK_BYTES);

        return disk_resident(r->gen->residency, r->large->data_pos + off, bytes) ? bytes : 0;
    }
    int rc = verify_file_piece(r, &piece);

    if (rc != DFS_EAGAIN)
        r->rc = rc;
    return piece.data.n;
}

/* Returns the next piece as a range of the file, for sendfile().  After false the caller uses needle_read_piece(), and l->source
 * tells that call where to copy from. */
bool needle_read_file_piece(struct needle_read *r, uint64_t off, uint64_t want, struct http_piece *out)
{
    struct needle_large *l = r->large;

    if (l == NULL || r->rc != 0 || l->has_bypassed_cache || has_piece(l, off) || !may_send_file(r))
        return false;
    if (want <= SUM_BLOCK_BYTES) {
        l->source = FROM_WINDOW;
        return false;
    }
    l->source = FROM_CACHE_COUNTED; /* from here on, a copy is made only if no hot window could verify the piece */
    uint64_t bytes = prepare_file_piece(r, off, want);

    if (bytes == 0)
        return false;
    drop_piece(l);
    *out = (struct http_piece){.is_file = true, .fd = r->gen->fd, .file_pos = l->data_pos + off, .bytes = bytes};
    l->sent = true;
    return true;
}

/* ---- pieces for a gateway in the same process (cached_read.h) ---- */

bool needle_read_open_cached(struct needle_read *r)
{
    if (!may_decide_on_loop(r))
        return false;
    if (needle_read_ends(r, r->gen, true, clock_wall_s()) != 0 || r->is_doubted || !take_cached_sums(r))
        return false;
    write_cache_asked(&r->volume->shared->write_cache, r->volume->id, r->fid.key, r->record_bytes);
    return true;
}

struct local_needle cached_read_needle(const struct needle_read *r)
{
    return (struct local_needle){.data_bytes = r->needle.data_bytes, .crc = r->data_crc};
}

int cached_read_piece(const struct needle_read *r, struct local_piece *p)
{
    CHECK(p->wanted_bytes > 0 && (uint64_t)p->offset + p->wanted_bytes <= r->needle.data_bytes);
    return read_piece(r, p, FROM_CACHE);
}

void needle_read_unsent(struct needle_read *r, int err)
{
    drop_piece(r->large); /* a slow client holds no memory that others need */
    if (err == 0)
        return;
    r->large->sent = false;
    if (err != EIO)
        return; /* an error of the socket, not of the disk */
    volume_gen_read_error(r->gen, err);
    errno = err;
    (void)needle_read_failed(r, r->gen, DFS_EIO);
}

void needle_read_doubt(const struct needle_read *r)
{
    if (r->gen != NULL)
        file_sums_forget(&r->gen->sums, r->pos);
}
