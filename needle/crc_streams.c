/* Interleaves the runs with the CRC instruction of x86-64, and computes them one after the other elsewhere. */
#include "needle/crc_streams.h"

#include <string.h>

#include "needle/crc.h"

#ifdef __x86_64__

#include <nmmintrin.h>

#define LINE_BYTES        64u
#define PREFETCH_BYTES    2048u
/* Into the second-level cache, which can have more reads in flight than the first. */
#define PREFETCH_LOCALITY 2

static uint64_t word_at(const char *p)
{
    uint64_t word;

    memcpy(&word, p, sizeof word);
    return word;
}

__attribute__((target("sse4.2"))) static void interleave(uint32_t crcs[CRC_STREAMS], const char *p, size_t run_bytes, size_t bytes)
{
    uint64_t state[CRC_STREAMS];

    for (size_t i = 0; i < CRC_STREAMS; i++)
        state[i] = ~crcs[i];
    for (size_t line = 0; line < bytes; line += LINE_BYTES) {
        size_t ahead = line + PREFETCH_BYTES < bytes ? line + PREFETCH_BYTES : line;

#pragma GCC unroll 4
        for (size_t i = 0; i < CRC_STREAMS; i++) {
            const char *run = p + i * run_bytes;

            __builtin_prefetch(run + ahead, 0, PREFETCH_LOCALITY);
#pragma GCC unroll 8
            for (size_t at = 0; at < LINE_BYTES; at += sizeof(uint64_t))
                state[i] = _mm_crc32_u64(state[i], word_at(run + line + at));
        }
    }
    for (size_t i = 0; i < CRC_STREAMS; i++)
        crcs[i] = ~(uint32_t)state[i];
}

#endif

void crc32c_streams(uint32_t crcs[CRC_STREAMS], const char *p, size_t run_bytes)
{
    size_t done = 0;

#ifdef __x86_64__
    if (__builtin_cpu_supports("sse4.2")) {
        done = run_bytes - run_bytes % LINE_BYTES;
        interleave(crcs, p, run_bytes, done);
    }
#endif
    for (size_t i = 0; i < CRC_STREAMS; i++)
        crcs[i] = crc32c(crcs[i], p + i * run_bytes + done, run_bytes - done);
}
