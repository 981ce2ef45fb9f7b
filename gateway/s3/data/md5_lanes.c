/* The compression function of RFC 1321 on vectors.  It works on the state of libcrypto's MD5, which handles incomplete blocks. */
#include "gateway/s3/data/md5_lanes.h"

#include "needle/check.h"

#ifdef __x86_64__
#include <immintrin.h>

#define AVX2 __attribute__((target("avx2")))
#define AVX512 __attribute__((target("avx2,avx512f,avx512vl")))
#define AVX2_INLINE __attribute__((target("avx2"), always_inline)) inline

typedef uint32_t lanes __attribute__((vector_size(4 * MD5_LANES)));

static const uint32_t sines[64] = {
    0xd76aa478, 0xe8c7b756, 0x242070db, 0xc1bdceee, 0xf57c0faf, 0x4787c62a, 0xa8304613, 0xfd469501,
    0x698098d8, 0x8b44f7af, 0xffff5bb1, 0x895cd7be, 0x6b901122, 0xfd987193, 0xa679438e, 0x49b40821,
    0xf61e2562, 0xc040b340, 0x265e5a51, 0xe9b6c7aa, 0xd62f105d, 0x02441453, 0xd8a1e681, 0xe7d3fbc8,
    0x21e1cde6, 0xc33707d6, 0xf4d50d87, 0x455a14ed, 0xa9e3e905, 0xfcefa3f8, 0x676f02d9, 0x8d2a4c8a,
    0xfffa3942, 0x8771f681, 0x6d9d6122, 0xfde5380c, 0xa4beea44, 0x4bdecfa9, 0xf6bb4b60, 0xbebfbc70,
    0x289b7ec6, 0xeaa127fa, 0xd4ef3085, 0x04881d05, 0xd9d4d039, 0xe6db99e5, 0x1fa27cf8, 0xc4ac5665,
    0xf4292244, 0x432aff97, 0xab9423a7, 0xfc93a039, 0x655b59c3, 0x8f0ccc92, 0xffeff47d, 0x85845dd1,
    0x6fa87e4f, 0xfe2ce6e0, 0xa3014314, 0x4e0811a1, 0xf7537e82, 0xbd3af235, 0x2ad7d2bb, 0xeb86d391,
};
static const uint8_t rotations[4][4] = {{7, 12, 17, 22}, {5, 9, 14, 20}, {4, 11, 16, 23}, {6, 10, 15, 21}};

/* Loads eight words from each stream, and transposes them: out[w] has word w of all streams. */
static AVX2_INLINE void load_words(lanes out[8], const char *const in[MD5_LANES], size_t at)
{
    __m256i pairs[8], quads[8];

#pragma GCC unroll 4
    for (unsigned i = 0; i < 8; i += 2) {
        __m256i a = _mm256_loadu_si256((const void *)(in[i] + at)), b = _mm256_loadu_si256((const void *)(in[i + 1] + at));

        pairs[i] = _mm256_unpacklo_epi32(a, b);
        pairs[i + 1] = _mm256_unpackhi_epi32(a, b);
    }
#pragma GCC unroll 4
    for (unsigned i = 0; i < 8; i += 2) {
        unsigned from = i / 4 * 4 + i / 2 % 2;

        quads[i] = _mm256_unpacklo_epi64(pairs[from], pairs[from + 2]);
        quads[i + 1] = _mm256_unpackhi_epi64(pairs[from], pairs[from + 2]);
    }
#pragma GCC unroll 4
    for (unsigned i = 0; i < 4; i++) {
        out[i] = (lanes)_mm256_permute2x128_si256(quads[i], quads[i + 4], 0x20);
        out[i + 4] = (lanes)_mm256_permute2x128_si256(quads[i], quads[i + 4], 0x31);
    }
}

static AVX2_INLINE void compress(lanes state[4], const lanes words[16])
{
    lanes a = state[0], b = state[1], c = state[2], d = state[3];

#pragma GCC unroll 64
    for (unsigned i = 0; i < 64; i++) {
        unsigned rotation = rotations[i / 16][i % 4];
        unsigned word = (i < 16 ? i : i < 32 ? 5 * i + 1 : i < 48 ? 3 * i + 5 : 7 * i) % 16;
        lanes sum = a + sines[i] + words[word];

        __asm__("" : "+x"(sum)); /* keeps the compiler from moving these additions behind the one that has to wait for b */
        sum += i < 16 ? d ^ (b & (c ^ d)) : i < 32 ? (d & b) | (~d & c) : i < 48 ? b ^ (c ^ d) : c ^ (b | ~d);
        a = d;
        d = c;
        c = b;
        b += sum << rotation | sum >> (32 - rotation);
    }
    state[0] += a;
    state[1] += b;
    state[2] += c;
    state[3] += d;
}

/* The streams are at the border of a block, and n is a multiple of its size.  Unused lanes repeat the first stream. */
static AVX2_INLINE void hash_blocks(struct md5 *const *states, const char *const *in, uint32_t count, size_t n)
{
    const char *streams[MD5_LANES];
    lanes state[4] = {0}, words[16];

    for (uint32_t i = 0; i < MD5_LANES; i++) {
        const MD5_CTX *c = &states[i < count ? i : 0]->state;

        streams[i] = in[i < count ? i : 0];
        state[0][i] = c->A;
        state[1][i] = c->B;
        state[2][i] = c->C;
        state[3][i] = c->D;
    }
    for (size_t at = 0; at < n; at += MD5_CBLOCK) {
        load_words(words, streams, at);
        load_words(words + 8, streams, at + MD5_CBLOCK / 2);
        compress(state, words);
    }
    for (uint32_t i = 0; i < count; i++) {
        MD5_CTX *c = &states[i]->state;
        uint64_t bits = ((uint64_t)c->Nh << 32 | c->Nl) + 8 * (uint64_t)n;

        c->A = state[0][i];
        c->B = state[1][i];
        c->C = state[2][i];
        c->D = state[3][i];
        c->Nl = (uint32_t)bits;
        c->Nh = (uint32_t)(bits >> 32);
    }
}

AVX2 static void hash_with_avx2(struct md5 *const *states, const char *const *in, uint32_t count, size_t n)
{
    hash_blocks(states, in, count, n);
}

/* The registers are as wide as before, but a rotation and a function of three words are one instruction each. */
AVX512 static void hash_with_avx512(struct md5 *const *states, const char *const *in, uint32_t count, size_t n)
{
    hash_blocks(states, in, count, n);
}
#endif

bool md5_has_lanes(void)
{
#ifdef __x86_64__
    return __builtin_cpu_supports("avx2");
#else
    return false;
#endif
}

void md5_update_lanes(struct md5 *const *states, const char *const *in, uint32_t count, size_t n)
{
    size_t done[MD5_LANES] = {0};

    CHECK(count <= MD5_LANES);
#ifdef __x86_64__
    if (count >= MD5_LANES_MIN && n / MD5_CBLOCK >= 2 && md5_has_lanes()) {
        size_t blocks_bytes = (n / MD5_CBLOCK - 1) * MD5_CBLOCK; /* what every stream has after it has completed its block */
        const char *blocks[MD5_LANES];

        for (uint32_t i = 0; i < count; i++) {
            size_t missing = (MD5_CBLOCK - states[i]->state.num) % MD5_CBLOCK;

            md5_update(states[i], bytes_of(in[i], missing));
            blocks[i] = in[i] + missing;
            done[i] = missing + blocks_bytes;
        }
        (__builtin_cpu_supports("avx512vl") ? hash_with_avx512 : hash_with_avx2)(states, blocks, count, blocks_bytes);
    }
#endif
    for (uint32_t i = 0; i < count; i++)
        md5_update(states[i], bytes_of(in[i] + done[i], n - done[i]));
}
