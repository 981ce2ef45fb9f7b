/* Checksums of the blocks of large records, so that a read can verify a range without reading the whole record.
 *
 * A record stores one CRC of all its data.  Whoever computes that CRC, on an upload or in a verification, also notes its value at
 * the end of each block, which costs no second pass.  A block is intact if it continues the CRC from the value before it to the
 * value after it.
 *
 * One cache for the whole process keeps the sums that were used last.  Only records with the data of S3 objects also store their
 * sums on the disk (chunk_range.h).  Any other record without cached sums is verified in full before any of it is sent.  Any
 * thread. */
#ifndef DFS_VOLUME_ENGINE_CACHE_BLOCK_SUMS_H
#define DFS_VOLUME_ENGINE_CACHE_BLOCK_SUMS_H

#include <stdint.h>
#include <sys/queue.h>

#include "needle/bytes.h"

#define SUM_BLOCK_BYTES (16u * 1024u) /* the block size of the sums that struct running_crc computes */

/* ---- computing ---- */

/* A CRC in progress, which also notes its value at the end of each block.  A zeroed struct has seen no data.  One thread at a
 * time. */
struct running_crc {
    uint32_t crc; /* the plain CRC-32C of all bytes so far, without the mask that records store */
    uint64_t bytes;

    /* private */
    uint32_t *ends; /* the CRC at the end of each whole block */
    uint32_t count, cap;
};

/* Adds data to the CRC.  If memory runs out, the CRC stays right, and only block_sums_new() fails. */
void running_crc_add(struct running_crc *c, struct bytes data);
/* Frees the memory of c, and leaves it zeroed. */
void running_crc_release(struct running_crc *c);

/* ---- verifying ---- */

/* The *sums* of one record: its CRC at the end of each block.  They are immutable and reference-counted. */
struct block_sums;

/* Returns the sums of the data that c has seen, or NULL if memory is exhausted. */
struct block_sums *block_sums_new(const struct running_crc *c);
/* Builds sums from the CRC at the end of each block but the last, and the CRC of all data.  block_bytes is a power of two.  Returns
 * NULL if memory is exhausted. */
struct block_sums *block_sums_from(const uint32_t *ends, uint32_t block_bytes, uint64_t data_bytes, uint32_t crc);
struct block_sums *block_sums_ref(struct block_sums *s);
/* Drops a reference.  NULL is allowed. */
void block_sums_unref(struct block_sums *s);
uint64_t block_sums_data_bytes(const struct block_sums *s);
uint32_t block_sums_block_bytes(const struct block_sums *s);
/* Returns the CRC of the data before `off`, which must be the start of a block or the end of the data. */
uint32_t block_sums_crc_before(const struct block_sums *s, uint64_t off);
/* Returns whether `data` has the right bytes for the offset `off`.  It must consist of whole blocks, of which the record's last may
 * be short. */
bool block_sums_match(const struct block_sums *s, uint64_t off, struct bytes data);

/* ---- the cache ---- */

/* The cached sums of one data file, by the position of their records.  A zeroed struct has none.  Its address must not change. */
struct file_sums {
    LIST_HEAD(, block_sums) list; /* private, as is memory_bytes */
    uint64_t memory_bytes;
};

/* Caches s for the record at `pos`, with a reference of the cache's own.  s must not have been cached before.  The least recently
 * used sums of any file, except s, are dropped until the cache is no larger than limit_bytes. */
void file_sums_put(struct file_sums *f, uint64_t pos, struct block_sums *s, uint64_t limit_bytes);
/* Returns a reference to the cached sums of the record at `pos`, or NULL. */
struct block_sums *file_sums_get(const struct file_sums *f, uint64_t pos);
/* Drops the sums of a record that was found damaged, so that its next read verifies all of it first. */
void file_sums_forget(const struct file_sums *f, uint64_t pos);
/* Drops all sums of the file. */
void file_sums_release(struct file_sums *f);
uint64_t file_sums_memory_bytes(const struct file_sums *f);

#endif
