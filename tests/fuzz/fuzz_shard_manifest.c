/* Manifests and the names of shard files: what decodes encodes back to the same bytes. */
#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/erasure/manifest.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_as_manifest(const uint8_t *data, size_t size)
{
    struct shard_manifest m;
    uint8_t *again;

    if (shard_manifest_decode_footer(bytes_of(data, size), &m) != 0)
        return;
    CHECK(m.table == NULL && m.shard < erasure_code_shards(m.geometry.code) && strchr(m.collection, '/') == NULL);
    CHECK(m.geometry.shard_bytes <= SHARD_CONTENT_MAX);
    CHECK(shard_content_bytes(&m.geometry) <= m.geometry.code.data * m.geometry.shard_bytes);
    if (shard_manifest_decode(bytes_of(data, size), &m) != 0)
        return;
    again = malloc(size);
    CHECK(again != NULL && shard_manifest_bytes(&m.geometry) == size);
    shard_manifest_encode(&m, m.shard, again);
    CHECK(memcmp(again, data, size) == 0);
    free(again);
    shard_manifest_release(&m);
}

/* Without this the fuzzer would never reach the checks behind the CRCs. */
static void try_with_correct_crcs(const uint8_t *data, size_t size)
{
    uint8_t *copy = malloc(size);
    size_t table_bytes = size - SHARD_FOOTER_BYTES;

    CHECK(copy != NULL);
    memcpy(copy, data, size);
    be32_put(copy + size - 8, crc32c(0, copy, table_bytes));
    be32_put(copy + size - 4, crc32c(0, copy + table_bytes, SHARD_FOOTER_BYTES - 4));
    try_as_manifest(copy, size);
    free(copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = bytes_of(data, size);
    char text[SHARD_NAME_MAX];
    unsigned shard;
    uint64_t id;

    try_as_manifest(data, size);
    if (size >= SHARD_FOOTER_BYTES)
        try_with_correct_crcs(data, size);
    if (shard_name_parse(input, &id, &shard) == 0)
        CHECK(bytes_eq(input, bytes_str(shard_name_format(id, shard, text))));
    return 0;
}
