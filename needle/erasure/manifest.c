/* The geometry of a shard set, and the codec for its manifest and its file names. */
#include "needle/erasure/manifest.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/erasure/stub.h"
#include "needle/err.h"

#define MAGIC          "dfsshard"
#define FORMAT_VERSION 1u
#define CRC_BYTES      4u
#define SET_ID_DIGITS  (SHARD_SET_ID_TEXT_MAX - 1)

/* The offsets of the footer's fields. */
enum {
    AT_MAGIC = 0,
    AT_VERSION = 8,
    AT_DATA = 9,
    AT_PARITY = 10,
    AT_SHARD = 11,
    AT_VOLUME_ID = 12,
    AT_SET_ID = 16,
    AT_RECORDS_BYTES = 24,
    AT_STUB_COUNT = 32,
    AT_CLUSTER_ID = 40,
    AT_TTL = AT_CLUSTER_ID + SHARD_CLUSTER_ID_MAX,
    AT_COLLECTION = AT_TTL + 2,
    AT_TABLE_CRC = AT_COLLECTION + COLLECTION_NAME_MAX + 1,
    AT_FOOTER_CRC = AT_TABLE_CRC + CRC_BYTES,
};

static_assert(AT_FOOTER_CRC + CRC_BYTES == SHARD_FOOTER_BYTES, "the fields fill the footer");

/* ---- geometry ---- */

int shard_geometry_make(struct erasure_code code, uint64_t records_bytes, uint64_t stub_count, struct shard_geometry *out)
{
    struct shard_geometry g = {.records_bytes = records_bytes, .stub_count = stub_count};
    uint64_t stripe_bytes = (uint64_t)code.data * SHARD_BLOCK_BYTES;

    if (erasure_code_make(code.data, code.parity, &g.code) != 0 || records_bytes % NEEDLE_ALIGN != 0 ||
        stub_count > records_bytes / STUB_WHOLE_RECORD_MAX || (stub_count == 0 && records_bytes != 0))
        return DFS_EINVAL;
    if (records_bytes > SHARD_CONTENT_MAX || shard_content_bytes(&g) > SHARD_CONTENT_MAX)
        return DFS_ETOOBIG;
    g.shard_bytes = max_u64(1, (shard_content_bytes(&g) + stripe_bytes - 1) / stripe_bytes) * SHARD_BLOCK_BYTES;
    *out = g;
    return 0;
}

uint64_t shard_content_bytes(const struct shard_geometry *g)
{
    return g->records_bytes + g->stub_count * STUB_BYTES;
}

uint64_t shard_block_count(const struct shard_geometry *g)
{
    return g->shard_bytes / SHARD_BLOCK_BYTES;
}

static uint64_t table_bytes(const struct shard_geometry *g)
{
    return erasure_code_shards(g->code) * shard_block_count(g) * CRC_BYTES;
}

static uint64_t table_offset(const struct shard_geometry *g, unsigned shard, uint64_t block)
{
    CHECK(shard < erasure_code_shards(g->code) && block < shard_block_count(g));
    return (shard * shard_block_count(g) + block) * CRC_BYTES;
}

uint64_t shard_manifest_bytes(const struct shard_geometry *g)
{
    return table_bytes(g) + SHARD_FOOTER_BYTES;
}

uint64_t shard_file_bytes(const struct shard_geometry *g)
{
    return g->shard_bytes + shard_manifest_bytes(g);
}

uint64_t shard_block_crc_pos(const struct shard_geometry *g, unsigned shard, uint64_t block)
{
    return g->shard_bytes + table_offset(g, shard, block);
}

int shard_locate(const struct shard_geometry *g, uint64_t content_offset, uint64_t bytes, struct shard_extent *out)
{
    uint64_t end = g->code.data * g->shard_bytes;

    if (bytes == 0 || content_offset >= end || bytes > end - content_offset)
        return DFS_EINVAL;
    out->shard = (unsigned)(content_offset / g->shard_bytes);
    out->offset = content_offset % g->shard_bytes;
    out->bytes = min_u64(bytes, g->shard_bytes - out->offset);
    return 0;
}

/* ---- block CRCs ---- */

int shard_manifest_alloc_table(struct shard_manifest *m)
{
    m->table = calloc(1, table_bytes(&m->geometry));
    return m->table != NULL ? 0 : DFS_ENOMEM;
}

void shard_manifest_release(struct shard_manifest *m)
{
    free(m->table);
    m->table = NULL;
}

uint32_t shard_manifest_block_crc(const struct shard_manifest *m, unsigned shard, uint64_t block)
{
    return be32_get(m->table + table_offset(&m->geometry, shard, block));
}

void shard_manifest_set_block_crc(struct shard_manifest *m, unsigned shard, uint64_t block, uint32_t crc)
{
    be32_put(m->table + table_offset(&m->geometry, shard, block), crc);
}

bool shard_manifest_block_matches(const struct shard_manifest *m, unsigned shard, uint64_t block, const void *data)
{
    return crc32c(0, data, SHARD_BLOCK_BYTES) == shard_manifest_block_crc(m, shard, block);
}

struct bytes shard_manifest_table(const struct shard_manifest *m)
{
    return bytes_of(m->table, table_bytes(&m->geometry));
}

void shard_manifest_seal(struct shard_manifest *m)
{
    m->table_crc = crc32c(0, m->table, table_bytes(&m->geometry));
}

/* ---- codec ---- */

void shard_manifest_encode_footer(const struct shard_manifest *m, unsigned shard, uint8_t out[SHARD_FOOTER_BYTES])
{
    CHECK(shard < erasure_code_shards(m->geometry.code));
    memset(out, 0, SHARD_FOOTER_BYTES);
    memcpy(out + AT_MAGIC, MAGIC, sizeof MAGIC - 1);
    out[AT_VERSION] = FORMAT_VERSION;
    out[AT_DATA] = m->geometry.code.data;
    out[AT_PARITY] = m->geometry.code.parity;
    out[AT_SHARD] = (uint8_t)shard;
    be32_put(out + AT_VOLUME_ID, m->volume_id);
    be64_put(out + AT_SET_ID, m->set_id);
    be64_put(out + AT_RECORDS_BYTES, m->geometry.records_bytes);
    be64_put(out + AT_STUB_COUNT, m->geometry.stub_count);
    memcpy(out + AT_CLUSTER_ID, m->cluster_id, strnlen(m->cluster_id, SHARD_CLUSTER_ID_MAX));
    ttl_to_bytes(m->ttl, out + AT_TTL);
    memcpy(out + AT_COLLECTION, m->collection, strnlen(m->collection, COLLECTION_NAME_MAX));
    be32_put(out + AT_TABLE_CRC, m->table_crc);
    be32_put(out + AT_FOOTER_CRC, crc32c(0, out, AT_FOOTER_CRC));
}

void shard_manifest_encode(const struct shard_manifest *m, unsigned shard, uint8_t *out)
{
    memcpy(out, m->table, table_bytes(&m->geometry));
    shard_manifest_encode_footer(m, shard, out + table_bytes(&m->geometry));
}

/* The names appear in messages and file names, so they must be printable and contain no '/'. */
static bool decode_names(const uint8_t *footer, struct shard_manifest *m)
{
    const char *collection = (const char *)footer + AT_COLLECTION, *cluster_id = (const char *)footer + AT_CLUSTER_ID;

    for (size_t i = 0; i < SHARD_CLUSTER_ID_MAX && cluster_id[i] != '\0'; i++) {
        if (cluster_id[i] <= ' ' || cluster_id[i] > '~' || cluster_id[i] == '/')
            return false;
        m->cluster_id[i] = cluster_id[i];
    }
    return collection_name_text(bytes_of(collection, strnlen(collection, COLLECTION_NAME_MAX)), m->collection) == 0;
}

int shard_manifest_decode_footer(struct bytes tail, struct shard_manifest *out)
{
    uint8_t canonical[SHARD_FOOTER_BYTES];
    struct shard_manifest m = {0};
    struct erasure_code code;
    const uint8_t *b;

    if (tail.n < SHARD_FOOTER_BYTES)
        return DFS_ESHORT;
    b = (const uint8_t *)tail.p + tail.n - SHARD_FOOTER_BYTES;
    if (memcmp(b + AT_MAGIC, MAGIC, sizeof MAGIC - 1) != 0 || be32_get(b + AT_FOOTER_CRC) != crc32c(0, b, AT_FOOTER_CRC))
        return DFS_ECORRUPT;
    if (b[AT_VERSION] != FORMAT_VERSION)
        return DFS_EVERSION;
    code = (struct erasure_code){b[AT_DATA], b[AT_PARITY]};
    m.shard = b[AT_SHARD];
    m.volume_id = be32_get(b + AT_VOLUME_ID);
    m.set_id = be64_get(b + AT_SET_ID);
    m.ttl = ttl_from_bytes(b + AT_TTL);
    m.table_crc = be32_get(b + AT_TABLE_CRC);
    if (shard_geometry_make(code, be64_get(b + AT_RECORDS_BYTES), be64_get(b + AT_STUB_COUNT), &m.geometry) != 0 ||
        m.shard >= erasure_code_shards(code) || m.set_id == 0 || !decode_names(b, &m))
        return DFS_ECORRUPT;
    shard_manifest_encode_footer(&m, m.shard, canonical);
    if (memcmp(canonical, b, sizeof canonical) != 0)
        return DFS_ECORRUPT;
    *out = m;
    return 0;
}

int shard_manifest_decode(struct bytes whole, struct shard_manifest *out)
{
    struct shard_manifest m;
    int rc = shard_manifest_decode_footer(whole, &m);

    if (rc != 0)
        return rc;
    if (whole.n != shard_manifest_bytes(&m.geometry) || crc32c(0, whole.p, table_bytes(&m.geometry)) != m.table_crc)
        return DFS_ECORRUPT;
    rc = shard_manifest_alloc_table(&m);
    if (rc != 0)
        return rc;
    memcpy(m.table, whole.p, table_bytes(&m.geometry));
    *out = m;
    return 0;
}

bool shard_manifest_same_set(const struct shard_manifest *a, const struct shard_manifest *b)
{
    uint8_t footer_a[SHARD_FOOTER_BYTES], footer_b[SHARD_FOOTER_BYTES];

    shard_manifest_encode_footer(a, 0, footer_a);
    shard_manifest_encode_footer(b, 0, footer_b);
    return memcmp(footer_a, footer_b, sizeof footer_a) == 0;
}

/* ---- names ---- */

const char *shard_set_id_format(uint64_t set_id, char out[SHARD_SET_ID_TEXT_MAX])
{
    snprintf(out, SHARD_SET_ID_TEXT_MAX, "%016" PRIx64, set_id);
    return out;
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

int shard_set_id_parse(struct bytes text, uint64_t *out)
{
    uint64_t id = 0;

    if (text.n != SET_ID_DIGITS)
        return DFS_EINVAL;
    for (size_t i = 0; i < text.n; i++) {
        char c = text.p[i];

        if (!is_digit(c) && (c < 'a' || c > 'f'))
            return DFS_EINVAL;
        id = id << 4 | (uint64_t)(is_digit(c) ? c - '0' : c - 'a' + 10);
    }
    if (id == 0)
        return DFS_EINVAL;
    *out = id;
    return 0;
}

const char *shard_name_format(uint64_t set_id, unsigned shard, char out[SHARD_NAME_MAX])
{
    CHECK(shard < ERASURE_SHARDS_MAX);
    snprintf(out, SHARD_NAME_MAX, "%016" PRIx64 ".%02u", set_id, shard);
    return out;
}

int shard_name_parse(struct bytes name, uint64_t *set_id, unsigned *shard)
{
    const char *suffix;
    unsigned number;

    if (name.n != SHARD_NAME_MAX - 1)
        return DFS_EINVAL;
    suffix = name.p + SET_ID_DIGITS;
    if (suffix[0] != '.' || !is_digit(suffix[1]) || !is_digit(suffix[2]))
        return DFS_EINVAL;
    number = (unsigned)(suffix[1] - '0') * 10 + (unsigned)(suffix[2] - '0');
    if (number >= ERASURE_SHARDS_MAX || shard_set_id_parse(bytes_of(name.p, SET_ID_DIGITS), set_id) != 0)
        return DFS_EINVAL;
    *shard = number;
    return 0;
}
