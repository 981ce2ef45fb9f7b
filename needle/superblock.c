/* The superblock of a .dat file. */
#include "needle/superblock.h"

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"

#define VERSION_CODED 0x83u
#define CODED_EXTRA_BYTES (SUPERBLOCK_CODED_BYTES - SUPERBLOCK_BYTES)
/* No index entry can address more. */
#define TABLE_BYTES_MAX ((uint64_t)1 << 43)

/* The offsets of the fields in the extra block of a coded volume. */
enum { AT_SHARD_SET_ID = 8, AT_TABLE_BYTES = 16, AT_RESERVED = 24, AT_CRC = 28 };

static uint32_t extra_crc(const uint8_t *b)
{
    return crc32c(0, b + SUPERBLOCK_BYTES, AT_CRC - SUPERBLOCK_BYTES);
}

static bool has_coded_extra(struct bytes buf)
{
    const uint8_t *b = (const uint8_t *)buf.p;

    return buf.n >= SUPERBLOCK_CODED_BYTES && be16_get(b + 6) == CODED_EXTRA_BYTES && be32_get(b + AT_CRC) == extra_crc(b);
}

static int decode_coded(struct bytes buf, struct superblock *sb)
{
    const uint8_t *b = (const uint8_t *)buf.p;

    if (buf.n < SUPERBLOCK_CODED_BYTES)
        return DFS_ESHORT;
    sb->version = NEEDLE_V3;
    sb->shard_set_id = be64_get(b + AT_SHARD_SET_ID);
    sb->table_bytes = be64_get(b + AT_TABLE_BYTES);
    if (!has_coded_extra(buf) || be32_get(b + AT_RESERVED) != 0 || sb->shard_set_id == 0 ||
        sb->table_bytes % SUPERBLOCK_STUB_BYTES != 0 || sb->table_bytes > TABLE_BYTES_MAX)
        return DFS_ECORRUPT;
    return 0;
}

void superblock_set_coded(struct superblock *sb, uint64_t shard_set_id, uint64_t table_bytes)
{
    CHECK(sb->version == NEEDLE_V3 && table_bytes % SUPERBLOCK_STUB_BYTES == 0 && (shard_set_id != 0 || table_bytes == 0));
    sb->extra_bytes = shard_set_id != 0 ? CODED_EXTRA_BYTES : 0;
    sb->shard_set_id = shard_set_id;
    sb->table_bytes = table_bytes;
}

int superblock_decode(struct bytes buf, struct superblock *out)
{
    const uint8_t *b = (const uint8_t *)buf.p;
    struct superblock sb = {0};
    int rc;

    if (buf.n < SUPERBLOCK_BYTES)
        return DFS_ESHORT;
    sb.version = b[0];
    if (sb.version == VERSION_CODED && be16_get(b + 6) == CODED_EXTRA_BYTES) {
        rc = decode_coded(buf, &sb);
        if (rc != 0)
            return rc;
    } else if (has_coded_extra(buf)) {
        return DFS_ECORRUPT; /* the version byte is damaged, and the stubs must not be taken for records */
    }
    if (sb.version < NEEDLE_V1 || sb.version > NEEDLE_V3)
        return DFS_EVERSION;
    rc = replica_placement_from_byte(b[1], &sb.placement);
    if (rc != 0)
        return DFS_ECORRUPT;
    sb.ttl = ttl_from_bytes(b + 2);
    sb.compact_revision = be16_get(b + 4);
    sb.extra_bytes = sb.version == NEEDLE_V1 ? 0 : be16_get(b + 6);
    *out = sb;
    return 0;
}

void superblock_encode(const struct superblock *sb, uint8_t out[SUPERBLOCK_BYTES])
{
    out[0] = superblock_is_coded(sb) ? VERSION_CODED : sb->version;
    out[1] = replica_placement_to_byte(sb->placement);
    ttl_to_bytes(sb->ttl, out + 2);
    be16_put(out + 4, sb->compact_revision);
    be16_put(out + 6, sb->version == NEEDLE_V1 ? 0 : sb->extra_bytes);
}

void superblock_encode_coded(const struct superblock *sb, uint8_t out[SUPERBLOCK_CODED_BYTES])
{
    CHECK(superblock_is_coded(sb) && sb->extra_bytes == CODED_EXTRA_BYTES);
    superblock_encode(sb, out);
    be64_put(out + AT_SHARD_SET_ID, sb->shard_set_id);
    be64_put(out + AT_TABLE_BYTES, sb->table_bytes);
    be32_put(out + AT_RESERVED, 0);
    be32_put(out + AT_CRC, extra_crc(out));
}

uint64_t superblock_end(const struct superblock *sb)
{
    return align8_up((uint64_t)SUPERBLOCK_BYTES + (sb->version == NEEDLE_V1 ? 0 : sb->extra_bytes)) + sb->table_bytes;
}
