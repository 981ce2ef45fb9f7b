/* The first bytes of a .dat file: version, replica placement, ttl, compaction revision.
 *
 * OFFSET SIZE MEANING (big endian)
 *      0    1 version: 1, 2 or 3; 0x83 for a coded volume, whose records are of version 3
 *      1    1 replica placement
 *      2    2 ttl
 *      4    2 compaction revision
 *      6    2 length E of the extra block (versions 2 and 3; else ignored)
 *      8    E extra block, kept as it is
 *
 * The extra block of a coded volume has 24 bytes, and the table of stubs follows it:
 *      8    8 id of the shard set
 *     16    8 length of the table
 *     24    4 zeros
 *     28    4 CRC-32C of bytes 8 to 27, so that the first eight bytes can be rewritten as in any other volume
 * Pure; any thread. */
#ifndef DFS_NEEDLE_SUPERBLOCK_H
#define DFS_NEEDLE_SUPERBLOCK_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"

#define SUPERBLOCK_BYTES 8u
#define SUPERBLOCK_BYTES_MAX (SUPERBLOCK_BYTES + 65535u)
#define SUPERBLOCK_CODED_BYTES 32u
#define SUPERBLOCK_STUB_BYTES 56u

enum needle_version { NEEDLE_V1 = 1, NEEDLE_V2 = 2, NEEDLE_V3 = 3 };

struct superblock {
    uint8_t version; /* of the records: NEEDLE_V3 in a coded volume */
    struct replica_placement placement;
    struct ttl ttl;
    uint16_t compact_revision;
    uint16_t extra_bytes;
    uint64_t shard_set_id; /* 0 = the volume is not coded */
    uint64_t table_bytes;  /* of the stubs, which begin at SUPERBLOCK_CODED_BYTES */
};

static inline bool superblock_is_coded(const struct superblock *sb)
{
    return sb->shard_set_id != 0;
}

/* Makes a version 3 superblock that of a coded volume, or that of an ordinary one if both numbers are 0.  Any other extra block is
 * dropped. */
void superblock_set_coded(struct superblock *sb, uint64_t shard_set_id, uint64_t table_bytes);

/* DFS_ESHORT when buf has fewer than 8 bytes, DFS_EVERSION for an unknown version, DFS_ECORRUPT for a placement byte that
 * is none.  The extra block need not be in buf, except that of a coded volume: DFS_ESHORT when buf has fewer than
 * SUPERBLOCK_CODED_BYTES, DFS_ECORRUPT when the block is invalid. */
int superblock_decode(struct bytes buf, struct superblock *out);

/* The eight fixed bytes. */
void superblock_encode(const struct superblock *sb, uint8_t out[SUPERBLOCK_BYTES]);

/* The whole superblock of a coded volume. */
void superblock_encode_coded(const struct superblock *sb, uint8_t out[SUPERBLOCK_CODED_BYTES]);

/* Where the first needle stands: 8 + extra, rounded up to 8.  In a coded volume this is the end of the table of stubs. */
uint64_t superblock_end(const struct superblock *sb);

#endif
