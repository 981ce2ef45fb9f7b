#include "net/auth/hmac.h"

#include <sodium.h>
#include <stdatomic.h>
#include <string.h>

#ifdef __x86_64__
#include <cpuid.h>
#include <immintrin.h>

#define BLOCK_BYTES 64u
#define STACK_BYTES 2048u /* in which hash_on() may have left words as secret as the key; it takes 1,100 without optimisation */
#define BY_PROCESSOR __attribute__((target("sha,sse4.1")))

/* FIPS 180-4, 4.2.2. */
static const uint32_t round_constants[64] = {
    0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
    0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
    0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
    0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
    0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
    0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
    0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
    0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
};

/* The eight words of SHA-256, as the instructions want them: the first letter in the highest lane. */
struct words {
    __m128i abef, cdgh;
};

static __m128i load(const void *p)
{
    return _mm_loadu_si128(p);
}

BY_PROCESSOR static __m128i big_endian(__m128i four_words)
{
    return _mm_shuffle_epi8(four_words, _mm_setr_epi8(3, 2, 1, 0, 7, 6, 5, 4, 11, 10, 9, 8, 15, 14, 13, 12));
}

BY_PROCESSOR static struct words add_block(struct words before, const char *block)
{
    struct words s = before;
    __m128i w[4]; /* the last sixteen words of the schedule */

#pragma GCC unroll 16
    for (size_t i = 0; i < 16; i++) {
        if (i < 4) {
            w[i] = big_endian(load(block + 16 * i));
        } else {
            __m128i last = w[(i + 3) % 4], seven_back = _mm_alignr_epi8(last, w[(i + 2) % 4], 4);

            w[i % 4] = _mm_sha256msg2_epu32(_mm_add_epi32(_mm_sha256msg1_epu32(w[i % 4], w[(i + 1) % 4]), seven_back), last);
        }
        __m128i sums = _mm_add_epi32(w[i % 4], load(round_constants + 4 * i));

        /* Two rounds turn abef into cdgh, so the two change places, and change back. */
        s.cdgh = _mm_sha256rnds2_epu32(s.cdgh, s.abef, sums);
        s.abef = _mm_sha256rnds2_epu32(s.abef, s.cdgh, _mm_unpackhi_epi64(sums, sums));
    }
    return (struct words){_mm_add_epi32(s.abef, before.abef), _mm_add_epi32(s.cdgh, before.cdgh)};
}

/* The hash of the key's block, which `keyed` has taken, and the text. */
BY_PROCESSOR static void hash_on(const crypto_hash_sha256_state *keyed, struct bytes text, uint8_t out[HMAC_BYTES])
{
    __m128i abcd = load(keyed->state), efgh = load(keyed->state + 4);
    struct words s = {_mm_shuffle_epi32(_mm_unpacklo_epi64(efgh, abcd), 0xb1),
                      _mm_shuffle_epi32(_mm_unpackhi_epi64(efgh, abcd), 0xb1)};
    size_t left = text.n % BLOCK_BYTES, end_bytes = left + 9 <= BLOCK_BYTES ? BLOCK_BYTES : 2 * BLOCK_BYTES;
    char end[2 * BLOCK_BYTES] = {0};

    for (size_t at = 0; at < text.n - left; at += BLOCK_BYTES)
        s = add_block(s, text.p + at);
    if (left > 0)
        memcpy(end, text.p + text.n - left, left);
    end[left] = (char)0x80;
    be64_put(end + end_bytes - 8, 8 * (BLOCK_BYTES + (uint64_t)text.n));
    for (size_t at = 0; at < end_bytes; at += BLOCK_BYTES)
        s = add_block(s, end + at);
    s = (struct words){_mm_shuffle_epi32(s.abef, 0xb1), _mm_shuffle_epi32(s.cdgh, 0xb1)};
    _mm_storeu_si128((void *)out, big_endian(_mm_unpackhi_epi64(s.abef, s.cdgh)));
    _mm_storeu_si128((void *)(out + 16), big_endian(_mm_unpacklo_epi64(s.abef, s.cdgh)));
}

/* Asked once: in a virtual machine the question goes to the host. */
static bool processor_has_sha(void)
{
    static atomic_int known; /* 0: not yet */
    int answer = atomic_load_explicit(&known, memory_order_relaxed);

    if (answer == 0) {
        unsigned a, b, c, d;

        answer = __builtin_cpu_supports("sse4.1") && __get_cpuid_count(7, 0, &a, &b, &c, &d) && (b & bit_SHA) != 0 ? 1 : -1;
        atomic_store_explicit(&known, answer, memory_order_relaxed);
    }
    return answer > 0;
}
#endif

void hmac_of(const crypto_auth_hmacsha256_state *keyed, struct bytes text, uint8_t mac[HMAC_BYTES])
{
#ifdef __x86_64__
    if (processor_has_sha()) {
        uint8_t inner[HMAC_BYTES];

        hash_on(&keyed->ictx, text, inner);
        hash_on(&keyed->octx, bytes_of(inner, sizeof inner), mac);
        sodium_stackzero(STACK_BYTES);
        return;
    }
#endif
    crypto_auth_hmacsha256_state state = *keyed;

    crypto_auth_hmacsha256_update(&state, (const uint8_t *)text.p, text.n);
    crypto_auth_hmacsha256_final(&state, mac); /* wipes the state */
}
