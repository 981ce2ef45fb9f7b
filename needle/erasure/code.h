/* Reed-Solomon codes with k data shards and m parity shards, of which any k determine the others.
 *
 * The generator is SeaweedFS's: the Vandermonde matrix over GF(2^8) with the polynomial 0x11d, made systematic.  Byte i of a shard
 * depends only on byte i of the other shards, so any range can be computed by itself.  Shards are numbered from 0, data first, and
 * a set of shards is a mask with bit i for shard i.  Pure; any thread. */
#ifndef DFS_NEEDLE_ERASURE_CODE_H
#define DFS_NEEDLE_ERASURE_CODE_H

#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"

#define ERASURE_DATA_MIN   2u
#define ERASURE_SHARDS_MAX 24u

/* All zero means no code. */
struct erasure_code {
    uint8_t data;   /* k */
    uint8_t parity; /* m */
};

/* DFS_EINVAL unless k >= 2, m >= 1 and k + m <= 24.  Use it for numbers from a disk or a socket. */
int erasure_code_make(uint64_t data, uint64_t parity, struct erasure_code *out);

static inline bool erasure_code_is_none(struct erasure_code code)
{
    return code.data == 0;
}

static inline bool erasure_code_eq(struct erasure_code a, struct erasure_code b)
{
    return a.data == b.data && a.parity == b.parity;
}

static inline unsigned erasure_code_shards(struct erasure_code code)
{
    return (unsigned)code.data + code.parity;
}

static inline uint32_t erasure_all_mask(struct erasure_code code)
{
    return (1u << erasure_code_shards(code)) - 1;
}

static inline uint32_t erasure_data_mask(struct erasure_code code)
{
    return (1u << code.data) - 1;
}

static inline uint32_t erasure_parity_mask(struct erasure_code code)
{
    return erasure_all_mask(code) & ~erasure_data_mask(code);
}

/* Computes some shards from k others.  It is about 5 KB, owns no memory, and may be shared by threads once it is initialized. */
struct erasure_coder {
    uint32_t sources; /* the k shards that it reads */
    uint32_t targets; /* the shards that it writes */

    /* private: isa-l needs 32 bytes for each pair of a source and a target */
    uint8_t tables[32 * (ERASURE_SHARDS_MAX / 2) * (ERASURE_SHARDS_MAX / 2)];
};

/* Prepares to compute the shards in `wanted` that are not in `available`, from the k lowest shards in `available`.  Bits beyond
 * the code's shards are ignored.  It takes a few microseconds.  DFS_EUNAVAILABLE: fewer than k shards are available. */
int erasure_coder_init(struct erasure_coder *coder, struct erasure_code code, uint32_t available, uint32_t wanted);
/* Prepares to compute all parity shards from the data shards. */
void erasure_coder_init_parity(struct erasure_coder *coder, struct erasure_code code);

/* Reads n bytes of each source and writes n bytes of each target.  `shards` is indexed by shard number, and its other entries are
 * not used.  The buffers need no alignment and must not overlap. */
void erasure_coder_run(const struct erasure_coder *coder, uint8_t *const shards[], size_t n);

#endif
