/* Stubs: the input is decoded as one, and is given to the builder as a record.  What either accepts encodes and decodes back. */
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/erasure/manifest.h"
#include "needle/erasure/stub.h"

#define SET_ID 1u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_round_trip(const struct stub *s)
{
    uint8_t first[STUB_BYTES], second[STUB_BYTES];
    struct stub again;

    CHECK(s->data_bytes < s->body_bytes && stub_record_bytes(s) > STUB_WHOLE_RECORD_MAX);
    CHECK(s->content_offset < SHARD_CONTENT_MAX && s->content_offset + stub_record_bytes(s) <= SHARD_CONTENT_MAX);
    stub_encode(s, SET_ID, first);
    CHECK(stub_decode(first, SET_ID, &again) == 0);
    stub_encode(&again, SET_ID, second);
    CHECK(memcmp(first, second, STUB_BYTES) == 0);
}

/* The CRC is corrected, or the fuzzer would never reach the checks behind it. */
static void try_as_stub(const uint8_t *data)
{
    uint8_t b[STUB_BYTES + 4];
    struct stub s;

    memcpy(b, data, STUB_BYTES - 4);
    be64_put(b + STUB_BYTES - 4, SET_ID);
    be32_put(b + STUB_BYTES - 4, crc32c(0, b, sizeof b));
    if (stub_decode(b, SET_ID, &s) == 0)
        check_round_trip(&s);
}

static void try_as_record(const uint8_t *data, size_t size)
{
    static struct stub_builder builder;
    size_t step = 1u + data[0];
    struct bytes content;
    struct needle n;
    struct stub s;

    stub_builder_begin(&builder, be32_get(data + 12));
    for (size_t at = 0; at < size; at += step)
        stub_builder_add(&builder, bytes_of(data + at, min_u64(step, size - at)));
    if (stub_builder_end(&builder, 0, &s) != 0)
        return;
    CHECK(needle_decode(NEEDLE_V3, bytes_of(data, size), &n, &content) == 0 && needle_verify(&n, content) == 0);
    CHECK(stub_matches_record(&s, bytes_of(data, size)) && stub_data_crc(&s) == crc32c(0, content.p, content.n));
    check_round_trip(&s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size >= STUB_BYTES)
        try_as_stub(data);
    if (size >= NEEDLE_HEADER_BYTES)
        try_as_record(data, size);
    return 0;
}
