/* Reads the fields that identify the version of a record from a .dat (version_id.h).
 *
 * The cookie is in front of the data, and the checksum and the time are behind it, so a record costs two short reads. When small
 * records are visited in order, a *window* of the file is read instead, which serves many of them. */
#include "volume/engine/records/version_id.h"

#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/file_cache.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/records/stub_table.h"

#define WINDOW_BYTES (64u << 10)
/* If a record ends at most this far after the previous one, more small records are likely to follow, so a window is read. */
#define NEAR_BYTES (8u << 10)
/* The least that the disk reads, which is what a short read adds to read_bytes. */
#define PAGE_BYTES 4096u

/* Reads the window from pos on. A failure only leaves the reader without a window, because the bad sector may belong to another
 * record. */
static void move_window(struct version_reader *r, uint64_t pos, uint64_t file_end)
{
    size_t n = file_end - pos < WINDOW_BYTES ? (size_t)(file_end - pos) : WINDOW_BYTES;

    if (r->window == NULL)
        r->window = malloc(WINDOW_BYTES);
    if (r->window != NULL && volume_gen_read(r->gen, r->window, n, pos) != 0)
        version_reader_release(r);
    r->window_pos = pos;
    r->window_end = pos + n;
    r->read_bytes += n;
}

/* Reads n bytes at pos, from the window if it has them, and otherwise from the file. */
static int read_at(struct version_reader *r, void *out, size_t n, uint64_t pos)
{
    if (r->window != NULL && pos >= r->window_pos && pos + n <= r->window_end) {
        memcpy(out, r->window + (pos - r->window_pos), n);
        return 0;
    }
    r->read_bytes += PAGE_BYTES;
    return r->salvages ? volume_gen_salvage(r->gen, out, n, pos) : volume_gen_read(r->gen, out, n, pos);
}

/* Reads the version from a stub, which stands in for an erasure-coded record. A stub that fails its CRC counts as unreadable: it is
 * reported to the scrub, and gives DFS_EIO unless r->salvages is set. */
static int read_stub_version(struct version_reader *r, const struct idx_row *row, struct version_id *out)
{
    uint8_t raw[STUB_BYTES];
    struct stub stub;
    int rc = read_at(r, raw, sizeof raw, needle_offset_bytes(row->offset));

    if (file_cache_failed_to_reopen(rc)) /* the stub may be intact */
        return rc;
    if (rc == 0 && stub_decode_entry(raw, r->gen->shard_set, row, &stub) == 0) {
        *out = (struct version_id){stub.key, stub.append_at_ns, stub.cookie, stub.body_bytes, stub.checksum};
        return 0;
    }
    if (stub_entry_is_void(r->gen->table_bytes, row))
        return 0;
    volume_suspect(r->gen->volume, row->key);
    return r->salvages ? 0 : DFS_EIO;
}

int version_read(struct version_reader *r, const struct idx_row *row, struct version_id *out)
{
    uint8_t cookie[4], trail[NEEDLE_CHECKSUM_BYTES + NEEDLE_TIME_BYTES] = {0};
    size_t trail_bytes = r->gen->version == NEEDLE_V3 ? sizeof trail : NEEDLE_CHECKSUM_BYTES;
    uint32_t size = idx_row_deletes(row) ? 0 : row->size;
    bool is_stub = volume_gen_has_stub(r->gen, row->offset);
    uint64_t pos = needle_offset_bytes(row->offset), end = pos + (is_stub ? STUB_BYTES : NEEDLE_HEADER_BYTES + size + trail_bytes);
    uint64_t file_end = atomic_load_explicit(&r->gen->end, memory_order_acquire);
    int rc;

    *out = (struct version_id){.key = row->key, .size = size};
    if (pos == 0)
        return 0;
    if (end > file_end)
        return DFS_ECORRUPT;
    if (r->last_end != 0 && pos >= r->last_end && end - r->last_end <= NEAR_BYTES && (pos < r->window_pos || end > r->window_end))
        move_window(r, pos, file_end);
    r->last_end = end;
    if (is_stub)
        return read_stub_version(r, row, out);
    rc = read_at(r, cookie, sizeof cookie, pos);
    if (rc == 0)
        rc = read_at(r, trail, trail_bytes, end - trail_bytes);
    if (rc != 0)
        return rc == DFS_ESHORT ? DFS_ECORRUPT : rc;
    out->cookie = be32_get(cookie);
    out->checksum = be32_get(trail);
    out->time_ns = be64_get(trail + NEEDLE_CHECKSUM_BYTES);
    return 0;
}

void version_reader_release(struct version_reader *r)
{
    free(r->window);
    r->window = NULL;
}
