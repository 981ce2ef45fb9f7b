/* The geometry of a shard set, the manifest that ends each of its shard files, and the names of those files.
 *
 * The content of a shard set is its records in ascending order of their keys, without gaps, and then the catalog, which is their
 * stubs in the same order (stub.h).  The content is padded with zeros and cut into k contiguous data shards.  Every shard consists
 * of the same number of whole blocks.
 *
 *   shard file:  | shard | block CRCs of shard 0 | ... | block CRCs of shard k+m-1 | footer |
 *                        |<------------------------- manifest ---------------------------->|
 *
 * The footer has a fixed length and its own CRC, so it can be read and trusted without the block CRCs.  The manifests of one shard
 * set differ only in the shard number.  needle/FORMAT.md has the byte layout.  Pure; any thread. */
#ifndef DFS_NEEDLE_ERASURE_MANIFEST_H
#define DFS_NEEDLE_ERASURE_MANIFEST_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/collection.h"
#include "needle/erasure/code.h"
#include "needle/ttl.h"

#define SHARD_BLOCK_BYTES     (64u << 10)
/* The longest content, which is that of the largest volume.  It bounds every length that is derived from a geometry. */
#define SHARD_CONTENT_MAX     ((uint64_t)1 << 43)
#define SHARD_DIRECTORY       "dfs.shards"
#define SHARD_SET_ID_TEXT_MAX 17u
#define SHARD_NAME_MAX        20u

#define SHARD_FOOTER_BYTES   336u
#define SHARD_CLUSTER_ID_MAX 36u

/* ---- geometry ---- */

struct shard_geometry {
    struct erasure_code code;
    uint64_t records_bytes; /* also the offset of the catalog in the content */
    uint64_t stub_count;
    uint64_t shard_bytes; /* derived: a multiple of SHARD_BLOCK_BYTES, and never 0 */
};

/* Checks the numbers, which may come from a disk or a socket, and derives shard_bytes.  DFS_EINVAL: the code is invalid, or that
 * many records cannot have that length; DFS_ETOOBIG: the content exceeds SHARD_CONTENT_MAX. */
int shard_geometry_make(struct erasure_code code, uint64_t records_bytes, uint64_t stub_count, struct shard_geometry *out);

/* The length of the records and the catalog, without the padding. */
uint64_t shard_content_bytes(const struct shard_geometry *g);
/* The number of blocks in each shard. */
uint64_t shard_block_count(const struct shard_geometry *g);
/* The length of a manifest, including its footer. */
uint64_t shard_manifest_bytes(const struct shard_geometry *g);
/* The length of a shard file. */
uint64_t shard_file_bytes(const struct shard_geometry *g);
/* The position in any shard file of the 4-byte, big-endian CRC-32C of a block.  The CRCs of one shard are adjacent. */
uint64_t shard_block_crc_pos(const struct shard_geometry *g, unsigned shard, uint64_t block);

/* A range of bytes within one shard. */
struct shard_extent {
    unsigned shard;
    uint64_t offset, bytes;
};

/* Finds the longest prefix of a range of the content that lies in one data shard.  Call it again for the rest.  It needs only k and
 * shard_bytes.  DFS_EINVAL: the range is empty, or exceeds the data shards. */
int shard_locate(const struct shard_geometry *g, uint64_t content_offset, uint64_t bytes, struct shard_extent *out);

/* ---- manifest ---- */

struct shard_manifest {
    char cluster_id[SHARD_CLUSTER_ID_MAX + 1];
    uint64_t set_id; /* never 0 */
    uint32_t volume_id;
    char collection[COLLECTION_NAME_MAX + 1];
    struct ttl ttl; /* of the volume */
    struct shard_geometry geometry;
    unsigned shard;     /* the number of the shard that this manifest follows */
    uint32_t table_crc; /* of all block CRCs, so it identifies the bytes of the whole shard set */
    uint8_t *table;     /* the block CRCs as they are stored; owned; NULL if only the footer was decoded */
};

/* Allocates a table of zeros for m->geometry: 4 bytes for each block of each shard.  DFS_ENOMEM. */
int shard_manifest_alloc_table(struct shard_manifest *m);
/* Frees the table.  The other fields stay valid. */
void shard_manifest_release(struct shard_manifest *m);

/* These need the table.  The shard and the block must exist. */
uint32_t shard_manifest_block_crc(const struct shard_manifest *m, unsigned shard, uint64_t block);
void shard_manifest_set_block_crc(struct shard_manifest *m, unsigned shard, uint64_t block, uint32_t crc);
/* Whether the SHARD_BLOCK_BYTES at `data` are that block. */
bool shard_manifest_block_matches(const struct shard_manifest *m, unsigned shard, uint64_t block, const void *data);
/* The stored form of the table, which the footer follows.  Valid until shard_manifest_release(). */
struct bytes shard_manifest_table(const struct shard_manifest *m);
/* Sets table_crc.  Call it after the last shard_manifest_set_block_crc() and before encoding. */
void shard_manifest_seal(struct shard_manifest *m);

/* Writes the footer for the file of `shard`; m->shard is not used. */
void shard_manifest_encode_footer(const struct shard_manifest *m, unsigned shard, uint8_t out[SHARD_FOOTER_BYTES]);
/* Writes the table and that footer, which are shard_manifest_bytes() long. */
void shard_manifest_encode(const struct shard_manifest *m, unsigned shard, uint8_t *out);

/* Decodes the footer with which `tail` ends, and allocates nothing.  Compare shard_file_bytes() with the length of the file before
 * reading more.  DFS_ESHORT; DFS_ECORRUPT; DFS_EVERSION: the footer is intact, but of a later format. */
int shard_manifest_decode_footer(struct bytes tail, struct shard_manifest *out);
/* Decodes exactly one whole manifest, and copies its table.  Release the result.  The same errors, and DFS_ENOMEM. */
int shard_manifest_decode(struct bytes whole, struct shard_manifest *out);

/* Whether two manifests describe the same encoding: all fields but the shard number are equal.  It needs no table. */
bool shard_manifest_same_set(const struct shard_manifest *a, const struct shard_manifest *b);

/* ---- names ---- */

/* Writes the id as 16 hexadecimal digits.  Returns `out`. */
const char *shard_set_id_format(uint64_t set_id, char out[SHARD_SET_ID_TEXT_MAX]);
/* The reverse.  DFS_EINVAL for any other spelling, and for the id 0. */
int shard_set_id_parse(struct bytes text, uint64_t *out);

/* Writes the name of a shard file, such as "00000000000004d2.03".  Returns `out`. */
const char *shard_name_format(uint64_t set_id, unsigned shard, char out[SHARD_NAME_MAX]);
/* The reverse.  DFS_EINVAL for any other name. */
int shard_name_parse(struct bytes name, uint64_t *set_id, unsigned *shard);

#endif
