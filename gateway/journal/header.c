/* Encodes and verifies the header of a journal's needles. */
#include "gateway/journal/header.h"

#include "needle/crc.h"
#include "needle/err.h"

#define MAGIC 0x4446534au /* "DFSJ" */
#define FORMAT_VERSION 1u
#define FLAG_FS_ROOT   1u
#define FLAG_COLLECTION 2u
#define FLAG_PLANS      4u
#define CRC_OFFSET 44u

void journal_header_encode(const struct journal_header *h, const struct bytes *pieces, uint32_t count,
                           char out[JOURNAL_HEADER_BYTES])
{
    uint32_t payload_bytes = 0;

    for (uint32_t i = 0; i < count; i++)
        payload_bytes += (uint32_t)pieces[i].n;
    be32_put(out, MAGIC);
    out[4] = FORMAT_VERSION;
    out[5] = (char)h->kind;
    be16_put(out + 6,
             (h->is_fs_root ? FLAG_FS_ROOT : 0) | (h->has_collection ? FLAG_COLLECTION : 0) | (h->has_plans ? FLAG_PLANS : 0));
    be64_put(out + 8, h->journal_id);
    be64_put(out + 16, h->epoch);
    be64_put(out + 24, h->number);
    be64_put(out + 32, h->last_failed);
    be32_put(out + 40, payload_bytes);

    uint32_t crc = crc32c(0, out, CRC_OFFSET);
    for (uint32_t i = 0; i < count; i++)
        if (pieces[i].n > 0)
            crc = crc32c(crc, pieces[i].p, pieces[i].n);
    be32_put(out + CRC_OFFSET, crc);
}

int journal_header_peek(struct bytes start, struct journal_header *out)
{
    if (start.n < JOURNAL_HEADER_BYTES || be32_get(start.p) != MAGIC)
        return DFS_ECORRUPT;
    uint8_t version = (uint8_t)start.p[4], kind = (uint8_t)start.p[5];
    uint16_t flags = be16_get(start.p + 6);
    bool has_plans = kind == JOURNAL_ROOT && (flags & FLAG_PLANS) != 0;
    if (has_plans)
        flags &= (uint16_t)~FLAG_PLANS;
    bool has_known_flags = flags == 0 || (kind == JOURNAL_ROOT && (flags == FLAG_FS_ROOT || flags == FLAG_COLLECTION));
    if (version != FORMAT_VERSION || kind < JOURNAL_RECORD || kind > JOURNAL_PROBE || !has_known_flags)
        return DFS_EVERSION;
    *out = (struct journal_header){
        .kind = kind,
        .journal_id = be64_get(start.p + 8),
        .epoch = be64_get(start.p + 16),
        .number = be64_get(start.p + 24),
        .last_failed = be64_get(start.p + 32),
        .payload_bytes = be32_get(start.p + 40),
        .is_fs_root = flags == FLAG_FS_ROOT,
        .has_collection = flags == FLAG_COLLECTION,
        .has_plans = has_plans,
    };
    return 0;
}

int journal_header_decode(struct bytes needle, struct journal_header *out, struct bytes *payload)
{
    int rc = journal_header_peek(needle, out);

    if (rc != 0)
        return rc;
    *payload = bytes_of(needle.p + JOURNAL_HEADER_BYTES, needle.n - JOURNAL_HEADER_BYTES);
    if (payload->n != out->payload_bytes)
        return DFS_ECORRUPT;
    return crc32c(crc32c(0, needle.p, CRC_OFFSET), payload->p, payload->n) == be32_get(needle.p + CRC_OFFSET) ? 0 : DFS_ECORRUPT;
}
