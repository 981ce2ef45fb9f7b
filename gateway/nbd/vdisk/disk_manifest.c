/* Encodes and decodes manifests, and creates the first manifest of a new disk or of a clone. */
#include "gateway/nbd/vdisk/disk_manifest.h"

#include <stdlib.h>

#include "gateway/nbd/vdisk/map_blob.h"
#include "gateway/nbd/vdisk/segment.h"
#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"

#define MAGIC "dfsD"
#define VERSION 1u

enum { AT_VERSION = 4, AT_SIZE = 8, AT_DEPTH = 16, AT_NEXT_SLICE = 20, HEADER_BYTES = 24 };
enum { BLOB_BYTES = DISK_NEEDLE_BYTES + 8, CRC_BYTES = 4 };

static bool is_valid_size(uint64_t size_bytes)
{
    return size_bytes > 0 && size_bytes <= VDISK_SIZE_MAX;
}

int disk_manifest_decode(struct bytes in, struct disk_manifest *out)
{
    struct disk_manifest m = {0};

    if (in.n < HEADER_BYTES + CRC_BYTES || in.n > JOURNAL_MANIFEST_MAX || memcmp(in.p, MAGIC, AT_VERSION) != 0)
        return DFS_ECORRUPT;
    if (be32_get(in.p + AT_VERSION) != VERSION)
        return DFS_EVERSION;
    m.size_bytes = be64_get(in.p + AT_SIZE);
    m.depth = be32_get(in.p + AT_DEPTH);
    m.next_slice = be32_get(in.p + AT_NEXT_SLICE);
    m.blob_count = (uint32_t)((in.n - HEADER_BYTES - CRC_BYTES) / BLOB_BYTES);
    if (in.n != disk_manifest_bytes(&m) || be32_get(in.p + in.n - CRC_BYTES) != crc32c(0, in.p, in.n - CRC_BYTES) ||
        !is_valid_size(m.size_bytes))
        return DFS_ECORRUPT;
    if (!ARRAY_RESERVE(m.blobs, m.blob_cap, m.blob_count))
        return DFS_ENOMEM;

    for (uint32_t i = 0; i < m.blob_count; i++) {
        const char *p = in.p + HEADER_BYTES + (size_t)i * BLOB_BYTES;
        struct manifest_blob *b = &m.blobs[i];

        *b = (struct manifest_blob){disk_needle_decode(p), be64_get(p + DISK_NEEDLE_BYTES)};
        if (b->needle.depth > m.depth || b->needle.stored.bytes == 0 || b->needle.stored.bytes > MAP_BLOB_BYTES_MAX ||
            b->slice_blocks > DISK_BLOCKS_MAX) {
            disk_manifest_release(&m);
            return DFS_ECORRUPT;
        }
    }
    *out = m;
    return 0;
}

size_t disk_manifest_bytes(const struct disk_manifest *m)
{
    return HEADER_BYTES + (size_t)m->blob_count * BLOB_BYTES + CRC_BYTES;
}

int disk_manifest_encode(const struct disk_manifest *m, struct bytes *out)
{
    size_t bytes = disk_manifest_bytes(m);
    char *start = malloc(bytes), *p;

    if (start == NULL)
        return DFS_ENOMEM;
    memcpy(start, MAGIC, AT_VERSION);
    be32_put(start + AT_VERSION, VERSION);
    be64_put(start + AT_SIZE, m->size_bytes);
    be32_put(start + AT_DEPTH, m->depth);
    be32_put(start + AT_NEXT_SLICE, m->next_slice);
    p = start + HEADER_BYTES;
    for (uint32_t i = 0; i < m->blob_count; i++, p += BLOB_BYTES) {
        disk_needle_encode(&m->blobs[i].needle, p);
        be64_put(p + DISK_NEEDLE_BYTES, m->blobs[i].slice_blocks);
    }
    be32_put(p, crc32c(0, start, bytes - CRC_BYTES));
    *out = bytes_of(start, bytes);
    return 0;
}

uint64_t disk_manifest_blob_bytes(const struct disk_manifest *m)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < m->blob_count; i++)
        bytes += m->blobs[i].needle.stored.bytes;
    return bytes;
}

/* A checkpoint writes all its changes before its slice.  Its depth and its number identify it among the disk's
 * ancestors too. */
bool disk_manifest_may_have_changes(const struct disk_manifest *m, uint32_t blob)
{
    if (blob == 0)
        return true;
    const struct manifest_blob *before = &m->blobs[blob - 1];
    const struct disk_needle *needle = &m->blobs[blob].needle;
    bool same_checkpoint = before->needle.depth == needle->depth && before->needle.stored.born == needle->stored.born;

    return !same_checkpoint || before->slice_blocks == 0;
}

uint32_t disk_manifest_obsolete_blobs(const struct disk_manifest *m)
{
    uint32_t first_needed = m->blob_count;

    for (uint64_t covered = 0; first_needed > 0 && covered < DISK_BLOCKS_MAX;)
        covered += m->blobs[--first_needed].slice_blocks;
    return first_needed;
}

void disk_manifest_release(struct disk_manifest *m)
{
    free(m->blobs);
    *m = (struct disk_manifest){0};
}

int vdisk_manifest_empty(uint64_t size_bytes, struct bytes *out)
{
    struct disk_manifest m = {.size_bytes = size_bytes};

    return is_valid_size(size_bytes) ? disk_manifest_encode(&m, out) : DFS_EINVAL;
}

int vdisk_manifest_clone(struct bytes snapshot, struct bytes *out)
{
    struct disk_manifest m;
    int rc = disk_manifest_decode(snapshot, &m);

    if (rc != 0)
        return rc;
    rc = ++m.depth != 0 ? disk_manifest_encode(&m, out) : DFS_EINVAL;
    disk_manifest_release(&m);
    return rc;
}
