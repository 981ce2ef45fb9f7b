/* Reads the range r->wanted of a large S3 chunk, which is one stored part of an object (chunk_range.h): rounds the range to blocks,
 * fetches exactly those, and compares them with the *sums*, the checksums of its blocks that the chunk stores. */
#include "volume/engine/read/chunk_range.h"

#include <stdlib.h>

#include "needle/err.h"
#include "needle/hole.h"
#include "needle/s3_chunk.h"
#include "volume/engine/records/gen_read.h"

static_assert(CHUNK_BYTES % S3_SUM_BLOCK_BYTES == 0, "a buffer holds whole blocks");
static_assert(S3_SUM_BLOCK_BYTES % SUM_BLOCK_BYTES == 0, "the blocks also cover those of computed sums");

struct extent {
    uint64_t first, end; /* offsets in the record's data */
};

/* Returns the whole blocks that cover r->wanted, cut off at data_bytes. */
static struct extent blocks_of_range(const struct needle_read *r, uint64_t data_bytes)
{
    uint64_t first = r->wanted.first / S3_SUM_BLOCK_BYTES;
    uint64_t end = (r->wanted.first + r->wanted.bytes + S3_SUM_BLOCK_BYTES - 1) / S3_SUM_BLOCK_BYTES;

    return (struct extent){min_u64(first * S3_SUM_BLOCK_BYTES, data_bytes), min_u64(end * S3_SUM_BLOCK_BYTES, data_bytes)};
}

/* Like blocks_of_range(), for use before the record's header is read. The length of the data is not known then, so the blocks are
 * cut off at the end of the record. */
static struct extent blocks_in_record(const struct needle_read *r, const struct volume_gen *g)
{
    return blocks_of_range(r, r->record_bytes - needle_data_offset(g->version));
}

static uint64_t data_pos(const struct needle_read *r, const struct volume_gen *g)
{
    return r->pos + needle_data_offset(g->version);
}

bool chunk_range_is_cached(const struct needle_read *r, const struct volume_gen *g)
{
    struct extent blocks = blocks_in_record(r, g);

    return disk_said_resident(g->residency, data_pos(r, g) + blocks.first, blocks.end - blocks.first);
}

void chunk_range_prefetch(const struct needle_read *r, const struct volume_gen *g)
{
    struct extent blocks = blocks_in_record(r, g);
    uint64_t trail_at = NEEDLE_HEADER_BYTES + r->value.size - NEEDLE_HOLE_KEPT_BYTES;

    disk_prefetch(g->fd, r->pos, needle_data_offset(g->version));
    disk_prefetch(g->fd, data_pos(r, g) + blocks.first, blocks.end - blocks.first);
    disk_prefetch(g->fd, r->pos + trail_at, r->record_bytes - trail_at);
}

/* Reads the blocks of the range, and sets *do_match to whether they match the sums. The buffer has CHUNK_BYTES. */
static int compare_blocks(const struct needle_read *r, const struct volume_gen *g, const struct block_sums *sums, char *buffer,
                          bool *do_match)
{
    struct extent blocks = blocks_of_range(r, r->needle.data_bytes);

    *do_match = true;
    for (uint64_t at = blocks.first; at < blocks.end && *do_match; at += CHUNK_BYTES) {
        size_t n = (size_t)min_u64(blocks.end - at, CHUNK_BYTES);
        int rc = volume_gen_read(g, buffer, n, data_pos(r, g) + at);

        if (rc != 0)
            return needle_read_failed(r, g, rc);
        *do_match = block_sums_match(sums, at, bytes_of(buffer, n));
    }
    return 0;
}

int chunk_range_verify(const struct needle_read *r, const struct volume_gen *g, struct block_sums **out)
{
    uint32_t ends[S3_SUMS_MAX];
    bool do_match = false;

    *out = NULL;
    if (r->is_doubted || !s3_chunk_sums(g->version, &r->needle, ends))
        return 0;
    struct block_sums *sums = block_sums_from(ends, S3_SUM_BLOCK_BYTES, r->needle.data_bytes, r->data_crc);
    char *buffer = malloc(CHUNK_BYTES);
    int rc = sums != NULL && buffer != NULL ? compare_blocks(r, g, sums, buffer, &do_match) : DFS_ENOMEM;

    free(buffer);
    if (rc == 0 && do_match)
        *out = sums;
    else
        block_sums_unref(sums);
    return rc;
}
