/* Writes the records of a batch to the end of the volume's data file (.dat), through the page cache or with direct I/O. The code
 * runs on the *writer*, the one thread that appends to the volumes of a data directory.
 *
 * A batch is a group of writes to one volume whose offsets are assigned already (append_queue.h). This file treats it as one stream
 * of bytes: the head, the staged body and the trailer of each record in order. The writer calls append_batch_write() repeatedly.
 * Each call writes for one *turn* of a megabyte or two, so that a large batch does not hold up the other volumes. A body is
 * *staged* in memory or in a temporary file while it arrives.
 *
 * The first turn checks the file, and chooses the batch's route. Most batches go through the page cache. One that consists mostly
 * of large records may bypass the cache, and then has three parts:
 *
 *   start_pos           run.start_pos                         run.end_pos             end_pos
 *       |  through the cache  |  whole blocks: a *run* (direct.h)  |  through the cache  |
 *
 * The last part is written only after the run has completed, because a cached write must never overlap in time with a direct write
 * to the same file. If direct I/O turns out not to work, the whole batch is written again through the cache.
 *
 * Nothing here flushes the file or makes a record visible to readers. A batch leaves this file as APPEND_WRITTEN if it needs a
 * flush, as APPEND_DONE if it does not, or as APPEND_FAILED, after which append_batch_fail() truncates the .dat. */
#include <inttypes.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/file_cache.h"
#include "net/sys/log.h"
#include "volume/engine/append/volume_append.h"
#include "volume/engine/append/zero_ahead.h"
#include "volume/engine/core/flush_mark.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/records/file_check.h"

static_assert(APPEND_TURN_BYTES_MAX <= WRITEBACK_WINDOW_MIN, "a turn fits into the smallest window");
static_assert(2 * DISK_DIRECT_BLOCK_MAX <= CHUNK_BYTES, "a large record has a whole block");

/* ---- the batch as a byte stream ---- */

/* Returns the record that contains the next byte of the batch. That byte must exist. */
static const struct append_record *next_record(struct append_batch *b)
{
    while (b->at_off == b->records[b->at].record_bytes) {
        b->at++;
        b->at_off = 0;
        CHECK(b->at < b->count);
    }
    return &b->records[b->at];
}

/* Returns the next bytes of the record's staged body: in place if the body is in memory, and otherwise read from its staging file
 * into `spare`. If that read fails, b->spoiled names the write, so that the others in the batch are not blamed. */
static int next_of_body(struct append_batch *b, const struct append_record *r, size_t most, char *spare, struct bytes *out)
{
    const struct stage *stage = r->w->stage;
    uint64_t off = b->at_off - r->head_bytes;

    if (stage_in_memory(stage)) {
        struct bytes piece = stage_piece(stage, (size_t)(off / CHUNK_BYTES));
        *out = bytes_of(piece.p + off % CHUNK_BYTES, piece.n - off % CHUNK_BYTES);
        return 0;
    }
    if (off == 0)
        b->staged = stage_reader_of(stage);
    *out = bytes_of(spare, (size_t)min_u64(min_u64(most, CHUNK_BYTES), r->n.data_bytes - off));
    int rc = stage_reader_next(&b->staged, spare, out->n);
    if (rc != 0)
        b->spoiled = r->w;
    return rc;
}

/* Returns the next 1 to `most` bytes of the batch, and advances past them. They are not copied, except that bytes of a staging file
 * are read into `spare`, at most one chunk at a time. */
static int next_bytes(struct append_batch *b, size_t most, char *spare, struct bytes *out)
{
    const struct append_record *r = next_record(b);
    uint64_t left = r->record_bytes - b->at_off;
    int rc = 0;

    if (b->at_off < r->head_bytes)
        *out = bytes_of(r->head + b->at_off, (size_t)(r->head_bytes - b->at_off));
    else if (left <= r->trail_bytes)
        *out = bytes_of(r->trail + (r->trail_bytes - left), (size_t)left);
    else
        rc = next_of_body(b, r, most, spare, out);
    out->n = (size_t)min_u64(out->n, most);
    b->at_off += out->n;
    return rc;
}

/* Copies the next n bytes of the batch to `to`. This fills the pieces of a direct write. */
static int copy_next(void *batch, char *to, size_t n)
{
    struct bytes part;

    for (char *end = to + n; to < end; to += part.n) {
        int rc = next_bytes(batch, (size_t)(end - to), to, &part);
        if (rc != 0)
            return rc;
        if (part.p != to)
            memcpy(to, part.p, part.n);
    }
    return 0;
}

/* ---- through the cache ---- */

/* Writes the next bytes with one system call, up to `end` or the next multiple of APPEND_CALL_BYTES in the file. Bytes from a
 * staging file pass through a single buffer (`bounce`), so the call also ends after such a part. */
static int write_call(struct append_batch *b, uint64_t end)
{
    char *bounce = append_queue_bounce(b->queue);
    uint64_t pos = b->written_pos, stop = min_u64(end, pos - pos % APPEND_CALL_BYTES + APPEND_CALL_BYTES);
    size_t count = 0;
    int rc;

    while (pos < stop && count < APPEND_IOV_MAX) {
        struct iovec *next = &b->iov[count];
        struct bytes part;

        rc = next_bytes(b, (size_t)min_u64(stop - pos, CHUNK_BYTES - pos % CHUNK_BYTES), bounce, &part);
        if (rc != 0)
            return rc;
        if (count > 0 && (char *)next[-1].iov_base + next[-1].iov_len == part.p)
            next[-1].iov_len += part.n;
        else
            b->iov[count++] = (struct iovec){(void *)part.p, part.n};
        pos += part.n;
        if (part.p == bounce)
            break;
    }
    rc = disk_writev(b->gen->fd, b->iov, count, b->written_pos);
    if (rc == 0)
        b->written_pos = pos;
    return rc;
}

/* Writes one turn of the batch through the page cache, no further than `end`, and reports the dirty bytes to cache/writeback.h. In
 * the durability mode `paced`, writes are acknowledged before their flush, and a background flush may begin after any turn. The
 * turn is then extended to the end of the current record, because a crash would lose all of a record that was flushed only in part.
 * A record over APPEND_WHOLE_MAX is instead flushed before it is acknowledged. */
static int write_cached(struct append_batch *b, uint64_t end)
{
    uint64_t turn_end = min_u64(end, b->written_pos + APPEND_TURN_BYTES);
    int rc = 0;

    while (rc == 0 && b->written_pos < turn_end)
        rc = write_call(b, end);
    if (rc == 0 && b->paced && !b->sync && b->at_off > 0 && b->records[b->at].record_bytes <= APPEND_WHOLE_MAX)
        turn_end = min_u64(end, b->written_pos + b->records[b->at].record_bytes - b->at_off);
    while (rc == 0 && b->written_pos < turn_end)
        rc = write_call(b, turn_end);
    if (rc == 0)
        writeback_wrote(&b->gen->wb, b->written_pos, b->paced);
    return rc;
}

/* ---- direct I/O ---- */

/* Returns whether large records make up more than half of the batch. A batch has only one route, so small records take the same one
 * as the large records around them. */
static bool is_mostly_large(const struct append_batch *b)
{
    return b->large_bytes > (b->end_pos - b->start_pos) / 2;
}

/* Returns the kind of the batch's large records, such as blobs or S3 data. Each kind has its own allowance of bytes that may go
 * through the page cache, its *credit* (cache/write_cache.h). */
static enum write_cache_kind cache_kind(const struct append_batch *b)
{
    enum collection_role role = volume_role(b->volume);

    if (!collection_holds_content(role))
        return CACHE_BLOB;
    if (b->large_peer_bytes == b->large_bytes)
        return CACHE_FROM_PEER;
    return role == COLLECTION_S3 ? CACHE_S3 : CACHE_FS;
}

/* Decides whether the batch bypasses the page cache. With -writeCache auto, the decision also spends the credit of `kind`, so call
 * this only once for a batch. */
static bool goes_direct(const struct append_batch *b, enum write_cache_kind kind)
{
    struct store_shared *s = b->volume->shared;

    if (!is_mostly_large(b) || s->options.write_cache == WRITE_CACHE_ON)
        return false;
    if (s->options.write_cache == WRITE_CACHE_OFF)
        return true;
    /* Use the cache for a batch that is acknowledged before its flush, because a direct write would make it wait for the disk. */
    if (!b->sync)
        return false;
    return volume_avoids_page_cache(b->volume) ||
           !write_cache_takes(&s->write_cache, b->large_bytes, kind, volume_has_slow_reads(b->volume), clock_mono_ms());
}

void append_batch_end_run(struct append_batch *b)
{
    if (b->route != APPEND_DIRECT)
        return;
    direct_end(b->direct, &b->run);
    b->route = APPEND_REST;
}

/* Ends a run whose direct writes have all completed, and returns its result. DFS_EIO also marks the volume as having had a failed
 * flush, as that error would if the bytes had gone through the cache. DFS_ENOSPC is only returned. Any other error means that
 * direct I/O itself does not work. The function then rewinds the batch and returns 0, so that all of it is written again through
 * the cache. */
static int settle_run(struct append_batch *b)
{
    int rc = b->run.rc;

    append_batch_end_run(b);
    if (rc == DFS_EIO)
        volume_flush_failed(b->volume, "cannot write '%s.dat' at %" PRIu64 ": %s", b->volume->base, b->start_pos, dfs_err_text(rc));
    if (rc == 0 || rc == DFS_EIO || rc == DFS_ENOSPC)
        return rc;
    b->written_pos = b->start_pos;
    b->at = 0;
    b->at_off = 0;
    writeback_wrote(&b->gen->wb, b->start_pos, false);
    return 0;
}

/* Takes the next step of a direct batch: writes the bytes in front of the run, submits the next piece of the run (up to 1 MiB), or
 * ends the run. Sets *waits if the batch cannot go on until a piece completes. */
static int write_direct(struct append_batch *b, bool *waits)
{
    struct direct_run *run = &b->run;
    int rc = b->written_pos < run->start_pos ? write_cached(b, run->start_pos) : 0;

    if (rc != 0)
        return rc;
    if (run->rc != 0 || run->sent_pos == run->end_pos) {
        *waits = direct_under_way(run);
        return *waits ? 0 : settle_run(b);
    }
    if (direct_may_send(b->direct, run))
        rc = direct_send(b->direct, run, append_queue_has_lone_client(b->queue), copy_next, b);
    else
        *waits = true;
    b->written_pos = run->sent_pos;
    return rc;
}

/* ---- turns ---- */

/* Prepares the first turn of a batch: checks the .dat, reserves memory and disk space, and chooses the route.
 *
 * The check is needed because another process may have truncated the file, and a write past its end would extend it again and hide
 * the loss. An overwritten file header is detected by the check after the flush, or here if there will be no flush. Memory for the
 * index entries is reserved now, because a record without its entry would be lost at the next start. */
static int begin_writing(struct append_batch *b)
{
    int rc;

    if (volume_file_check_open(b->volume, b->gen, b->start_pos, !b->sync) != 0)
        return DFS_EUNAVAILABLE;
    if ((atomic_load_explicit(&b->volume->no_write, memory_order_relaxed) & VOLUME_PROTECTED) != 0)
        return DFS_EREADONLY;
    /* The cache of open files closes files when descriptors are short. Reopen the .dat now, while a failure leaves nothing to
     * undo. */
    rc = file_cache_reopen(b->gen->fd);
    if (rc == 0)
        rc = volume_index_reserve(b->volume, b->count_ahead + b->count);
    if (rc != 0)
        return rc;
    volume_preallocate_ahead(b->volume, b->start_pos, b->end_pos);
    if (b->sync)
        zero_ahead_extend(b->volume, b->start_pos, b->end_pos, b->volume->shared->options.zero_ahead_bytes);
    enum write_cache_kind kind = cache_kind(b);

    for (uint32_t i = 0; i < b->count; i++)
        b->records[i].cache_kind = kind;
    b->route = APPEND_CACHED;
    if (goes_direct(b, kind) && direct_begin(b->direct, &b->run, b->gen, b->start_pos, b->end_pos)) {
        b->route = APPEND_DIRECT;
        b->sync |= b->paced; /* flush before acknowledging: a background flush could catch a direct write mid-record */
    }
    return 0;
}

/* Writes one turn of large records through the page cache, and charges its CPU time to the budget for filling the cache. */
static int fill_cache(struct append_batch *b)
{
    uint64_t began_pos = b->written_pos, began_ns = clock_thread_cpu_ns();
    int rc = write_cached(b, b->end_pos);
    uint64_t cpu_ns = clock_thread_cpu_ns() - began_ns;

    if (rc == 0)
        write_cache_filled(&b->volume->shared->write_cache, b->written_pos - began_pos, cpu_ns, clock_mono_ms());
    return rc;
}

static int write_turn(struct append_batch *b, bool *waits)
{
    int rc = b->route == APPEND_UNDECIDED ? begin_writing(b) : 0;

    if (rc != 0)
        return rc;
    if (b->route == APPEND_DIRECT)
        return write_direct(b, waits);
    return b->route == APPEND_CACHED && is_mostly_large(b) ? fill_cache(b) : write_cached(b, b->end_pos);
}

/* Writes the next turn of the batch, and moves its state on after the last turn or a failure. Returns false if the batch must wait
 * for a direct write. */
bool append_batch_write(struct append_batch *b)
{
    /* The batch's write time includes the gaps between the turns of a run, because the disk keeps writing during them. */
    uint64_t began_ns = b->route == APPEND_DIRECT ? b->turn_end_ns : clock_mono_ns();
    bool waits = false;

    CHECK(b->state == APPEND_WRITING);
    struct disk_call call = disk_call_begin(b->volume->location->monitor, DISK_IO_WRITE);
    b->rc = disk_call_end(call, write_turn(b, &waits));
    b->turn_end_ns = clock_mono_ns();
    b->write_ns += b->turn_end_ns - began_ns;
    if (b->rc != 0) {
        log_error("cannot append to '%s.dat' at %" PRIu64 ": %s", b->volume->base, b->start_pos, dfs_err_text(b->rc));
        if (b->rc == DFS_ENOSPC)
            disk_location_found_full(b->volume->location);
        b->state = APPEND_FAILED;
    } else if (b->route != APPEND_DIRECT && b->written_pos == b->end_pos) {
        b->state = b->sync ? APPEND_WRITTEN : APPEND_DONE;
    }
    return !waits;
}
