/* On x86-64, long input is folded with PCLMULQDQ into 16 bytes that have the same remainder.  Tables do the rest. */
#include "gateway/s3/base/crc64.h"

#include <pthread.h>

#ifdef __x86_64__
#include <immintrin.h>
#endif

#define BLOCK_BYTES ((size_t)16)
#define STRIDE_BLOCKS 8u /* folded side by side, which hides the latency of the multiplication */
#define STRIDE_BYTES (STRIDE_BLOCKS * BLOCK_BYTES)

static pthread_once_t once = PTHREAD_ONCE_INIT;
static uint64_t tables[8][256];            /* [n][b]: the remainder of byte b followed by n zero bytes */
static uint64_t by_block[2], by_stride[2]; /* the factors that move both halves of a block forward by that distance */

static uint64_t times_x(uint64_t a, uint64_t polynomial)
{
    return a >> 1 ^ ((a & 1) != 0 ? polynomial : 0);
}

/* In the reflected form, the highest bit is the coefficient of x^0. */
static uint64_t multiply(uint64_t a, uint64_t b, uint64_t polynomial, unsigned width)
{
    uint64_t product = 0;

    for (uint64_t bit = UINT64_C(1) << (width - 1); bit != 0; bit >>= 1, b = times_x(b, polynomial))
        product ^= (a & bit) != 0 ? b : 0;
    return product;
}

uint64_t crc_shift(uint64_t value, uint64_t exponent, uint64_t polynomial, unsigned width)
{
    for (uint64_t power = UINT64_C(1) << (width - 2); exponent != 0; exponent >>= 1) {
        if ((exponent & 1) != 0)
            value = multiply(value, power, polynomial, width);
        power = multiply(power, power, polynomial, width);
    }
    return value;
}

/* The carry-less product of reflected numbers has one more factor x, so each exponent is one less than the distance. */
static void compute_factors(uint64_t out[2], uint64_t distance_bytes)
{
    const uint64_t one = UINT64_C(1) << 63;

    out[0] = crc_shift(one, 8 * distance_bytes + 64 - 1, CRC64_NVME_POLYNOMIAL, 64);
    out[1] = crc_shift(one, 8 * distance_bytes - 1, CRC64_NVME_POLYNOMIAL, 64);
}

static void compute_constants(void)
{
    for (unsigned byte = 0; byte < 256; byte++) {
        uint64_t remainder = byte;

        for (unsigned n = 0; n < 8; n++) {
            for (unsigned bit = 0; bit < 8; bit++)
                remainder = times_x(remainder, CRC64_NVME_POLYNOMIAL);
            tables[n][byte] = remainder;
        }
    }
    compute_factors(by_block, BLOCK_BYTES);
    compute_factors(by_stride, STRIDE_BYTES);
}

uint64_t crc64_nvme_portable(uint64_t crc, struct bytes in)
{
    uint64_t remainder = ~crc;
    size_t at = 0;

    pthread_once(&once, compute_constants);
    for (; at + 8 <= in.n; at += 8) {
        uint64_t word;

        memcpy(&word, in.p + at, 8);
        word ^= remainder;
        remainder = 0;
#pragma GCC unroll 8
        for (unsigned i = 0; i < 8; i++)
            remainder ^= tables[7 - i][word >> 8 * i & 0xff];
    }
    for (; at < in.n; at++)
        remainder = remainder >> 8 ^ tables[0][(remainder ^ (uint8_t)in.p[at]) & 0xff];
    return ~remainder;
}

#ifdef __x86_64__
static inline __m128i load_block(const void *p)
{
    return _mm_loadu_si128(p);
}

__attribute__((target("pclmul"))) static inline __m128i fold(__m128i block, __m128i factors, __m128i onto)
{
    return _mm_clmulepi64_si128(block, factors, 0x00) ^ _mm_clmulepi64_si128(block, factors, 0x11) ^ onto;
}

/* in.n is a multiple of STRIDE_BYTES, and not 0. */
__attribute__((target("pclmul"))) static uint64_t crc_of_strides(uint64_t crc, struct bytes in)
{
    const uint64_t remainder[2] = {~crc, 0};
    __m128i blocks[STRIDE_BLOCKS];

    pthread_once(&once, compute_constants);
    for (unsigned i = 0; i < STRIDE_BLOCKS; i++)
        blocks[i] = load_block(in.p + i * BLOCK_BYTES);
    blocks[0] ^= load_block(remainder);
    for (size_t at = STRIDE_BYTES; at < in.n; at += STRIDE_BYTES) {
#pragma GCC unroll 8
        for (unsigned i = 0; i < STRIDE_BLOCKS; i++)
            blocks[i] = fold(blocks[i], load_block(by_stride), load_block(in.p + at + i * BLOCK_BYTES));
    }
    __m128i last = blocks[0];
    for (unsigned i = 1; i < STRIDE_BLOCKS; i++)
        last = fold(last, load_block(by_block), blocks[i]);
    return crc64_nvme_portable(UINT64_MAX, bytes_of(&last, sizeof last)); /* the initial value is in `last` already */
}
#endif

uint64_t crc64_nvme(uint64_t crc, struct bytes in)
{
#ifdef __x86_64__
    size_t n = in.n - in.n % STRIDE_BYTES;

    if (n != 0 && __builtin_cpu_supports("pclmul")) {
        crc = crc_of_strides(crc, bytes_of(in.p, n));
        in = bytes_of(in.p + n, in.n - n);
    }
#endif
    return crc64_nvme_portable(crc, in);
}
