/* Reads a range of a record's data without verifying it, for the journals of gateways (such as virtual disks) and for file systems,
 * whose readers check their own checksums.
 *
 * Only the header and the range are read, and the header often comes from a cache (cache/header_cache.h), so an uncached read can
 * cost a single request to the disk. The metadata after the data is not read, so the bytes are returned as they are stored. */
#include <stdlib.h>

#include "needle/err.h"
#include "volume/engine/read/direct_read.h"
#include "volume/engine/read/volume_read.h"
#include "volume/engine/records/gen_read.h"

static int read_bytes(const struct volume_gen *g, void *buf, size_t n, uint64_t pos, enum range_effort effort)
{
    return effort == RANGE_ASK ? volume_gen_read_cached(g, buf, n, pos) : needle_read_bytes(g, buf, n, pos, effort == RANGE_CACHED);
}

/* Gets the record's header from the header cache or the file, checks it, and sets r->needle. Only a header that has passed all
 * checks is cached, so a corrupt one is read again after it has been repaired. */
static int read_header(struct needle_read *r, struct volume_gen *g, enum range_effort effort)
{
    uint8_t head[NEEDLE_HEADER_BYTES + 4];
    struct needle n = {.key = r->fid.key, .body_bytes = r->value.size};
    bool is_known = header_cache_get(&g->headers, r->pos, &n);
    int rc = is_known ? 0 : read_bytes(g, head, sizeof head, r->pos, effort);

    if (rc != 0)
        return needle_read_failed(r, g, rc);
    if (!is_known) {
        struct needle_header h;

        needle_header_decode(head, &h);
        n = (struct needle){.cookie = h.cookie, .key = h.key, .body_bytes = h.size};
        if (needle_data_bytes(g->version, bytes_of(head, sizeof head), &n.data_bytes) != 0)
            return needle_read_corrupt(r, g, "its lengths contradict each other");
    }
    rc = needle_read_judge(r, g, &n, 0);
    if (rc != 0)
        return rc;
    if (!is_known)
        header_cache_put(&g->headers, r->pos, &n);
    r->version = g->version;
    r->needle = n;
    return 0;
}

/* Reads n bytes at pos through the page cache into r->data. With RANGE_CACHED they go into the event loop's temporary buffer, and
 * otherwise into a buffer that r owns. */
static int read_buffered(struct needle_read *r, const struct volume_gen *g, uint64_t pos, size_t n, enum range_effort effort)
{
    void *buf = effort == RANGE_CACHED ? loop_scratch(r->loop) : (r->buf = malloc(n + 1));
    int rc;

    if (buf == NULL)
        return DFS_ENOMEM;
    if (n > NEEDLE_READ_SMALL_MAX)
        volume_gen_prefetch(g, pos, n);
    rc = n > 0 ? read_bytes(g, buf, n, pos, effort) : 0;
    if (rc != 0)
        return needle_read_failed(r, g, rc);
    r->data = bytes_of(buf, n);
    return 0;
}

int needle_read_range(struct needle_read *r, struct volume_gen *g, enum range_effort effort)
{
    int rc = effort != RANGE_WAIT && r->range.bytes > NEEDLE_READ_SMALL_MAX ? DFS_EAGAIN : read_header(r, g, effort);

    if (rc != 0)
        return rc;
    uint64_t first = min_u64(r->range.first, r->needle.data_bytes), pos = r->pos + needle_data_offset(g->version) + first;
    size_t n = (size_t)min_u64(r->range.bytes, r->needle.data_bytes - first);
    const char *direct = n > NEEDLE_READ_SMALL_MAX ? direct_read_range(g, pos, n, &r->buf) : NULL;

    if (direct != NULL)
        r->data = bytes_of(direct, n);
    else
        rc = read_buffered(r, g, pos, n, effort);
    if (rc != 0)
        return rc;
    volume_gen_read_good(g, effort == RANGE_CACHED);
    r->in_memory = true;
    if (volume_role(r->volume) == COLLECTION_FS)
        write_cache_asked(&r->volume->shared->write_cache, r->volume->id, r->fid.key, r->record_bytes);
    return 0;
}

/* Reads r->range into `out`, for a request that lists several ranges. RANGE_ASK starts the disk's reads without waiting for them.
 * If the header is not cached, it requests the range too, so that the disk reads both at once. */
int needle_read_range_into(struct needle_read *r, char *out, enum range_effort effort)
{
    struct volume_gen *g = r->gen;
    int header_rc = read_header(r, g, effort);

    if (header_rc != 0 && (header_rc != DFS_EAGAIN || effort != RANGE_ASK))
        return header_rc;
    if (r->range.first + r->range.bytes > (header_rc == 0 ? r->needle.data_bytes : r->value.size))
        return DFS_EINVAL;
    int rc = read_bytes(g, out, r->range.bytes, r->pos + needle_data_offset(g->version) + r->range.first, effort);

    if (rc != 0)
        return needle_read_failed(r, g, rc);
    volume_gen_read_good(g, effort == RANGE_CACHED);
    return header_rc;
}
