/* Encodes and decodes the saved digest state.  All fields are big endian:
 *   OFFSET SIZE MEANING
 *        0    8 "DFSLDG01"
 *        8   40 times: newest, closed, agreed, forgot, awaited
 *       48    8 live needles
 *       56   12 the successor .idx: bytes, CRC-32C
 *       68    4 CRC-32C of the end of the .dat
 *       72    4 flags: 1 = summed, 2 = awaiting, 4 = there is a successor, 8 = in order, 16 = converted
 *       76    4 marks in use
 *       80 1024 marks: time, entry number
 *     1104 4096 the digest's buckets
 *     5200   16 the gap of the metadata sums: from, to
 *     5216 1024 the metadata sums
 *     6240    8 the time before which records are inherited
 *     6248    4 CRC-32C of all before */
#include "volume/engine/digest/digest_file.h"

#include <string.h>

#include "needle/crc.h"
#include "needle/err.h"

#define MARKS_AT 80u
#define BUCKETS_AT (MARKS_AT + 16u * TIME_MARKS_MAX)
#define META_SUMS_AT   (BUCKETS_AT + 8u * DIGEST_BUCKETS)
#define INHERITED_AT (CRC_AT - 8u)
#define CRC_AT         (DIGEST_FILE_BYTES - 4u)
#define FLAG_SUMMED 1u
#define FLAG_AWAITING 2u
#define FLAG_SUCCESSOR 4u
#define FLAG_IN_ORDER 8u
#define FLAG_CONVERTED 16u

[[gnu::nonstring]] static const char magic[8] = "DFSLDG01";

void digest_file_encode(const struct digest_file *f, uint8_t out[DIGEST_FILE_BYTES])
{
    const struct digest_persistent *k = &f->kept;

    memset(out, 0, DIGEST_FILE_BYTES);
    memcpy(out, magic, sizeof magic);
    be64_put(out + 8, k->newest_ns);
    be64_put(out + 16, f->closed_ns);
    be64_put(out + 24, k->agreed_ns);
    be64_put(out + 32, k->forgot_ns);
    be64_put(out + 40, k->awaited_ns);
    be64_put(out + 48, f->live_count);
    be64_put(out + 56, f->successor.idx_bytes);
    be32_put(out + 64, f->successor.idx_crc);
    be32_put(out + 68, f->end_crc);
    be32_put(out + 72,
             (k->summed ? FLAG_SUMMED : 0) | (k->awaiting ? FLAG_AWAITING : 0) | (f->successor.named ? FLAG_SUCCESSOR : 0) |
                 (k->in_order ? FLAG_IN_ORDER : 0) | (k->converted ? FLAG_CONVERTED : 0));
    be32_put(out + 76, k->marks.count);
    for (size_t i = 0; i < k->marks.count; i++) {
        be64_put(out + MARKS_AT + 16 * i, k->marks.at[i].time_ns);
        be64_put(out + MARKS_AT + 16 * i + 8, k->marks.at[i].row);
    }
    for (size_t i = 0; i < DIGEST_BUCKETS; i++)
        be64_put(out + BUCKETS_AT + 8 * i, k->buckets[i]);
    be64_put(out + META_SUMS_AT, k->meta_sums.gap_from);
    be64_put(out + META_SUMS_AT + 8, k->meta_sums.gap_to);
    for (size_t i = 0; i < DIGEST_BUCKETS; i++)
        be16_put(out + META_SUMS_AT + 16 + 2 * i, k->meta_sums.sums[i]);
    be64_put(out + INHERITED_AT, k->inherited_ns);
    be32_put(out + CRC_AT, crc32c(0, out, CRC_AT));
}

static int decode_marks(const char *p, struct time_mark end, struct time_marks *m)
{
    if (m->count > TIME_MARKS_MAX)
        return DFS_ECORRUPT;
    for (size_t i = m->count; i-- > 0; end = m->at[i]) {
        m->at[i] = (struct time_mark){be64_get(p + 16 * i), be64_get(p + 16 * i + 8)};
        if (m->at[i].time_ns > end.time_ns || m->at[i].row > end.row)
            return DFS_ECORRUPT;
    }
    return 0;
}

int digest_file_decode(struct bytes in, uint64_t entry_count, struct digest_file *out)
{
    uint32_t flags;

    if (in.n != DIGEST_FILE_BYTES || memcmp(in.p, magic, sizeof magic) != 0 || be32_get(in.p + CRC_AT) != crc32c(0, in.p, CRC_AT))
        return DFS_ECORRUPT;
    flags = be32_get(in.p + 72);
    *out = (struct digest_file){
        .kept.newest_ns = be64_get(in.p + 8),
        .kept.agreed_ns = be64_get(in.p + 24),
        .kept.forgot_ns = be64_get(in.p + 32),
        .kept.awaited_ns = be64_get(in.p + 40),
        .kept.inherited_ns = be64_get(in.p + INHERITED_AT),
        .kept.summed = (flags & FLAG_SUMMED) != 0,
        .kept.awaiting = (flags & FLAG_AWAITING) != 0,
        .kept.in_order = (flags & FLAG_IN_ORDER) != 0,
        .kept.converted = (flags & FLAG_CONVERTED) != 0,
        .kept.marks.count = be32_get(in.p + 76),
        .kept.meta_sums = {.entry_count = entry_count,
                           .gap_from = be64_get(in.p + META_SUMS_AT),
                           .gap_to = be64_get(in.p + META_SUMS_AT + 8)},
        .closed_ns = be64_get(in.p + 16),
        .live_count = be64_get(in.p + 48),
        .successor = {.named = (flags & FLAG_SUCCESSOR) != 0, .idx_bytes = be64_get(in.p + 56), .idx_crc = be32_get(in.p + 64)},
        .end_crc = be32_get(in.p + 68),
    };
    for (size_t i = 0; i < DIGEST_BUCKETS; i++)
        out->kept.buckets[i] = be64_get(in.p + BUCKETS_AT + 8 * i);
    for (size_t i = 0; i < DIGEST_BUCKETS; i++)
        out->kept.meta_sums.sums[i] = be16_get(in.p + META_SUMS_AT + 16 + 2 * i);
    return decode_marks(in.p + MARKS_AT, (struct time_mark){out->kept.newest_ns, entry_count}, &out->kept.marks);
}
