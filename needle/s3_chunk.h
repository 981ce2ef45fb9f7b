/* What the needle of an S3 chunk has besides its data: a constant date, and the checksums of its blocks (FORMAT.md, "Chunks of S3
 * objects").  The checksums let a volume server verify a range without reading the rest.  Their writer sends them as a header,
 * which every release stores as a pair, so the data stay as they are for all readers.  Pure; any thread. */
#ifndef DFS_NEEDLE_S3_CHUNK_H
#define DFS_NEEDLE_S3_CHUNK_H

#include <stdint.h>

#include "needle/needle.h"

#define S3_CHUNK_DATE_S 0x533343u /* the modification time of every chunk's needle, which tells it from a user's file */

/* With smaller blocks, the checksums of a full chunk would not fit into the end of a record that a hole spares (hole.h). */
#define S3_SUM_BLOCK_BYTES  (32u << 10)
/* Only data of these lengths have checksums.  A volume server reads a shorter record whole in any case. */
#define S3_SUMMED_BYTES_MIN (255u << 10)
#define S3_SUMMED_BYTES_MAX ((4u << 20) + S3_SUM_BLOCK_BYTES)
/* The last block needs no checksum, because that of the record is its own. */
#define S3_SUMS_MAX         (S3_SUMMED_BYTES_MAX / S3_SUM_BLOCK_BYTES - 1)
#define S3_SUM_DIGITS       6u
#define S3_SUMS_KEY         "Dfs-Sums"
#define S3_SUMS_LINE_START  "Seaweed-" S3_SUMS_KEY ": "

/* ---- writing ---- */

/* The checksums of the data so far. */
struct s3_block_sums {
    uint32_t crc; /* CRC-32C of all of them */

    /* private */
    uint64_t bytes;
    char line[sizeof S3_SUMS_LINE_START "\r\n" + (size_t)S3_SUMS_MAX * S3_SUM_DIGITS];
};

/* Begins a chunk. */
void s3_block_sums_init(struct s3_block_sums *s);
/* Continues it with its next bytes, as they will be stored. */
void s3_block_sums_add(struct s3_block_sums *s, struct bytes data);
/* Returns the header line for the write of these data, with its CRLF, or nothing if their length gets no checksums.  It is valid
 * until s changes. */
struct bytes s3_block_sums_header(struct s3_block_sums *s);

/* ---- reading ---- */

/* Whether the needle has the date of a chunk, and pairs that are long enough for its checksums.  It may come from a stub. */
bool s3_chunk_has_sums(uint8_t version, const struct needle *n);
/* Stores the CRC of the data up to the end of each block but the last.  Returns false, with junk in `ends`, if the needle has no
 * well-formed checksums. */
bool s3_chunk_sums(uint8_t version, const struct needle *n, uint32_t ends[S3_SUMS_MAX]);

#endif
