/* Reed-Solomon coding.  This file derives the coefficients, and isa-l does the arithmetic.
 *
 * A systematic Vandermonde code treats the k data bytes as the values of a polynomial of degree below k at the points 0 to k - 1,
 * and shard i holds the value at the point i.  So Lagrange interpolation gives any shard from any k others, and no matrix has to be
 * inverted. */
#include "needle/erasure/code.h"

#include <isa-l/erasure_code.h>

#include "needle/check.h"
#include "needle/err.h"

/* isa-l takes a length as an int. */
#define PIECE_MAX ((size_t)1 << 30)

int erasure_code_make(uint64_t data, uint64_t parity, struct erasure_code *out)
{
    if (data < ERASURE_DATA_MIN || data >= ERASURE_SHARDS_MAX || parity < 1 || parity > ERASURE_SHARDS_MAX - data)
        return DFS_EINVAL;
    *out = (struct erasure_code){(uint8_t)data, (uint8_t)parity};
    return 0;
}

/* Lists the shards of a mask in ascending order, and returns their number. */
static unsigned list_shards(uint32_t mask, uint8_t out[ERASURE_SHARDS_MAX])
{
    unsigned count = 0;

    for (; mask != 0; mask &= mask - 1)
        out[count++] = (uint8_t)__builtin_ctz(mask);
    return count;
}

/* The product of x - p over all points p other than x.  Subtraction in GF(2^8) is exclusive or. */
static uint8_t product_of_differences(uint8_t x, const uint8_t *points, unsigned count)
{
    uint8_t product = 1;

    for (unsigned i = 0; i < count; i++)
        if (points[i] != x)
            product = gf_mul(product, x ^ points[i]);
    return product;
}

int erasure_coder_init(struct erasure_coder *coder, struct erasure_code code, uint32_t available, uint32_t wanted)
{
    uint8_t sources[ERASURE_SHARDS_MAX], targets[ERASURE_SHARDS_MAX], weights[ERASURE_SHARDS_MAX];
    uint8_t matrix[sizeof coder->tables / 32];
    unsigned k = code.data, target_count;

    CHECK(erasure_code_make(code.data, code.parity, &code) == 0);
    if (list_shards(available & erasure_all_mask(code), sources) < k)
        return DFS_EUNAVAILABLE;
    coder->sources = available & ((2u << sources[k - 1]) - 1);
    coder->targets = wanted & ~available & erasure_all_mask(code);
    target_count = list_shards(coder->targets, targets);
    if (target_count == 0)
        return 0;
    for (unsigned s = 0; s < k; s++)
        weights[s] = product_of_differences(sources[s], sources, k);
    for (unsigned t = 0; t < target_count; t++) {
        uint8_t numerator = product_of_differences(targets[t], sources, k);

        for (unsigned s = 0; s < k; s++)
            matrix[t * k + s] = gf_mul(numerator, gf_inv(gf_mul(weights[s], targets[t] ^ sources[s])));
    }
    ec_init_tables((int)k, (int)target_count, matrix, coder->tables);
    return 0;
}

void erasure_coder_init_parity(struct erasure_coder *coder, struct erasure_code code)
{
    CHECK(erasure_coder_init(coder, code, erasure_data_mask(code), erasure_parity_mask(code)) == 0);
}

/* Lists the buffers of the shards in a mask, each advanced by `offset`, and returns their number. */
static int list_buffers(uint32_t mask, uint8_t *const shards[], size_t offset, uint8_t *out[ERASURE_SHARDS_MAX])
{
    int count = 0;

    for (; mask != 0; mask &= mask - 1)
        out[count++] = shards[__builtin_ctz(mask)] + offset;
    return count;
}

void erasure_coder_run(const struct erasure_coder *coder, uint8_t *const shards[], size_t n)
{
    uint8_t *tables = (uint8_t *)(uintptr_t)coder->tables; /* isa-l only reads them */
    uint8_t *sources[ERASURE_SHARDS_MAX], *targets[ERASURE_SHARDS_MAX];

    for (size_t done = 0; done < n && coder->targets != 0; done += PIECE_MAX) {
        int source_count = list_buffers(coder->sources, shards, done, sources);
        int target_count = list_buffers(coder->targets, shards, done, targets);

        ec_encode_data((int)min_u64(n - done, PIECE_MAX), source_count, target_count, tables, sources, targets);
    }
}
