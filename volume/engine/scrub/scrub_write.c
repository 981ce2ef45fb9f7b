/* Repairs records in place. These are the only writes into the middle of an open .dat.
 *
 * No length, index entry or digest changes, and only ranges that are wrong on disk are written. A crash at any point therefore
 * leaves the record repaired or still corrupt, and all other records unchanged. */
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/memory.h"
#include "volume/engine/append/direct.h"
#include "volume/engine/append/replica_rules.h"
#include "volume/engine/replica/replica_view.h"
#include "volume/engine/scrub/scrub_run.h"

static int may_write(const struct scrub_run *r)
{
    unsigned state = atomic_load(&r->volume->no_write);
    struct stat st;

    if (volume_gen_peek(r->volume) != r->gen || (state & VOLUME_CLOSING) != 0)
        return DFS_ESTALE;
    if ((state & (VOLUME_PROTECTED | VOLUME_FLUSH_FAILED)) != 0 || disk_fstat(r->gen->fd, &st) != 0 || !disk_mode_writable(&st))
        return DFS_EREADONLY;
    return (uint64_t)st.st_size < r->dat.end ? DFS_EIO : 0; /* a truncated file is beyond a repair in place */
}

size_t scrub_encode_superblock(const struct scrub_run *r, uint8_t out[SUPERBLOCK_CODED_BYTES])
{
    if (superblock_is_coded(&r->sb)) {
        superblock_encode_coded(&r->sb, out);
        return SUPERBLOCK_CODED_BYTES;
    }
    superblock_encode(&r->sb, out);
    return SUPERBLOCK_BYTES;
}

/* Returns whether every record with a byte in the page will be rewritten. Otherwise it is kept, since a later read may succeed. */
static bool page_is_spare(const struct scrub_run *r, uint64_t page)
{
    uint64_t superblock_bytes = superblock_is_coded(&r->sb) ? SUPERBLOCK_CODED_BYTES : SUPERBLOCK_BYTES;
    uint64_t end = page + memory_page_bytes(), covered = page == 0 ? superblock_bytes : 0;

    for (const struct suspect *d = r->suspects; r->contiguous && d < r->suspects + r->suspect_count; d++) {
        uint64_t from = needle_offset_bytes(d->seen.row.offset), to = from + scrub_record_bytes(r, &d->seen.row);

        if (from < end && to > page && suspect_is_repairable(d))
            covered += min_u64(to, end) - (from > page ? from : page);
    }
    return covered == memory_page_bytes();
}

/* To write part of a page the kernel must read the rest. A whole page needs no read, and the disk remaps the sector. */
static int write_lost_page(const struct scrub_run *r, uint64_t pos, const uint8_t *bytes, size_t n)
{
    size_t page_bytes = memory_page_bytes();
    uint64_t page = pos - pos % page_bytes;

    if (page + page_bytes > r->dat.end)
        return DFS_EIO; /* the writer appends to this page */
    if (!page_is_spare(r, page))
        return DFS_ECORRUPT;
    uint8_t *whole = calloc(1, page_bytes);
    if (whole == NULL)
        return DFS_ENOMEM;
    if (page == 0)
        (void)scrub_encode_superblock(r, whole);
    memcpy(whole + (pos - page), bytes, n);
    int rc = disk_write(r->gen->fd, whole, page_bytes, page);
    free(whole);
    return rc;
}

/* Writes within one page. `there` holds the current bytes, which differ; NULL if they are unreadable. */
static int write_piece(const struct scrub_run *r, uint64_t pos, const uint8_t *bytes, size_t n, const uint8_t *there)
{
    size_t from = 0, to = n;
    int rc;

    while (there != NULL && there[from] == bytes[from])
        from++;
    while (there != NULL && there[to - 1] == bytes[to - 1])
        to--;
    rc = disk_write(r->gen->fd, bytes + from, to - from, pos + from);
    return rc == DFS_EIO && there == NULL ? write_lost_page(r, pos, bytes, n) : rc;
}

/* If bytes is NULL, any readable content is accepted. Unless `repairs` is set, a difference is DFS_EIO. */
static int compare(struct scrub_run *r, uint64_t pos, const uint8_t *bytes, uint64_t n, bool repairs)
{
    uint8_t *zeros = bytes == NULL ? calloc(1, memory_page_bytes()) : NULL;
    size_t part;
    int rc = bytes == NULL && zeros == NULL ? DFS_ENOMEM : 0;

    direct_reader_invalidate(&r->dat);
    for (uint64_t at = 0; rc == 0 && at < n; at += part) {
        const uint8_t *there;
        bool lost = false;

        part = (size_t)min_u64(n - at, memory_page_bytes() - (pos + at) % memory_page_bytes());
        rc = direct_reader_read(&r->dat, pos + at, part, &there, &lost);
        if (rc == 0 && (lost || (bytes != NULL && memcmp(there, bytes + at, part) != 0)))
            rc = repairs ? write_piece(r, pos + at, bytes != NULL ? bytes + at : zeros, part, lost ? NULL : there) : DFS_EIO;
    }
    free(zeros);
    return rc;
}

int scrub_write(struct scrub_run *r, uint64_t pos, const uint8_t *bytes, uint64_t n)
{
    int rc;

    CHECK(pos + n <= r->dat.end);
    direct_pause(r->volume);
    rc = may_write(r);
    if (rc == 0)
        rc = compare(r, pos, bytes, n, true);
    direct_resume(r->volume);
    if (rc == 0)
        rc = volume_gen_sync_or_mark(r->gen);
    return rc == 0 ? compare(r, pos, bytes, n, false) : rc;
}

/* ---- records that are repaired without a peer ---- */

/* A lost time becomes the oldest possible one, so that it cannot win over a later version on a peer. */
static uint64_t time_for(const struct scrub_run *r, const struct inspection *seen)
{
    if (scrub_time_is_possible(r, seen->id.time_ns))
        return seen->id.time_ns;
    uint64_t earliest_ns = idx_row_deletes(&seen->row) ? replica_earliest_delete_ns(r->gen, r->epoch, seen->row.key) : 0;

    return max_u64(earliest_ns, TOMBSTONE_TIME_MIN_NS);
}

static int write_bodiless(struct scrub_run *r, const struct inspection *seen)
{
    uint8_t record[NEEDLE_TOMBSTONE_MAX];
    struct needle_header h = {.cookie = seen->row.key != 0 ? seen->id.cookie : 0, .key = seen->row.key};
    size_t n = needle_encode_tombstone(r->gen->version, &h, seen->id.checksum, time_for(r, seen), record);

    return scrub_write(r, needle_offset_bytes(seen->row.offset), record, n);
}

/* If repairing the header is not enough, the whole body is declared data. That fails verification, so it is never served. */
int scrub_reframe(struct scrub_run *r, const struct inspection *seen)
{
    uint8_t head[NEEDLE_HEADER_BYTES + 4];
    uint64_t pos = needle_offset_bytes(seen->row.offset);
    struct needle n = {.cookie = seen->row.key != 0 ? seen->id.cookie : 0, .key = seen->row.key, .body_bytes = seen->id.size};
    struct inspection now;
    int rc;

    CHECK(r->contiguous);
    if (n.body_bytes == 0)
        return write_bodiless(r, seen);
    n.data_bytes = n.body_bytes - (uint32_t)min_u64(n.body_bytes, sizeof head - NEEDLE_HEADER_BYTES);
    (void)needle_encode_head(r->gen->version, &n, head);
    rc = scrub_write(r, pos, NULL, scrub_record_bytes(r, &seen->row));
    if (rc == 0)
        rc = scrub_write(r, pos, head, NEEDLE_HEADER_BYTES);
    if (rc == 0)
        rc = scrub_inspect(r, &seen->row, &now);
    return rc == 0 && now.state == RECORD_BAD_FRAME ? scrub_write(r, pos, head, needle_data_offset(r->gen->version)) : rc;
}
