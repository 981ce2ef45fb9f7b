/* Makes, encodes and decodes stubs. */
#include "needle/erasure/stub.h"

#include "needle/crc.h"
#include "needle/erasure/manifest.h"
#include "needle/err.h"

/* Records do not use this bit of their flags. */
#define FLAG_MASKED 0x40u
#define HEAD_BYTES  (NEEDLE_HEADER_BYTES + 4u)

/* The offsets of the fields.  The first four are as in the head of a record. */
enum {
    AT_COOKIE = 0,
    AT_KEY = 4,
    AT_BODY_BYTES = 12,
    AT_DATA_BYTES = 16,
    AT_CHECKSUM = 20,
    AT_APPEND_TIME = 24,
    AT_FLAGS = 32,
    AT_LAST_MODIFIED = 33,
    AT_TTL = 38,
    AT_CONTENT_OFFSET = 40,
    AT_RECORD_CRC = 48,
    AT_STUB_CRC = 52,
};

bool stub_size_is_eligible(uint32_t body_bytes)
{
    return body_bytes <= NEEDLE_BODY_MAX && needle_record_bytes(NEEDLE_V3, body_bytes) > STUB_WHOLE_RECORD_MAX;
}

bool stub_is_eligible(const struct needle *n)
{
    return stub_size_is_eligible(n->body_bytes) && (n->flags & NEEDLE_CHUNK_MANIFEST) == 0 &&
           !needle_is_filler(&(struct needle_header){n->cookie, n->key, n->body_bytes});
}

static uint32_t own_crc(const uint8_t *encoded, uint64_t set_id)
{
    uint8_t covered[AT_STUB_CRC + sizeof set_id];

    memcpy(covered, encoded, AT_STUB_CRC);
    be64_put(covered + AT_STUB_CRC, set_id);
    return crc32c(0, covered, sizeof covered);
}

void stub_encode(const struct stub *s, uint64_t set_id, uint8_t out[STUB_BYTES])
{
    be32_put(out + AT_COOKIE, s->cookie);
    be64_put(out + AT_KEY, s->key);
    be32_put(out + AT_BODY_BYTES, s->body_bytes);
    be32_put(out + AT_DATA_BYTES, s->data_bytes);
    be32_put(out + AT_CHECKSUM, s->checksum);
    be64_put(out + AT_APPEND_TIME, s->append_at_ns);
    out[AT_FLAGS] = (uint8_t)((s->flags & ~FLAG_MASKED) | (s->masked ? FLAG_MASKED : 0));
    out[AT_LAST_MODIFIED] = (uint8_t)(s->last_modified_s >> 32);
    be32_put(out + AT_LAST_MODIFIED + 1, (uint32_t)s->last_modified_s);
    ttl_to_bytes(s->ttl, out + AT_TTL);
    be64_put(out + AT_CONTENT_OFFSET, s->content_offset);
    be32_put(out + AT_RECORD_CRC, s->record_crc);
    be32_put(out + AT_STUB_CRC, own_crc(out, set_id));
}

int stub_decode(const uint8_t in[STUB_BYTES], uint64_t set_id, struct stub *out)
{
    struct stub s = {
        .key = be64_get(in + AT_KEY),
        .cookie = be32_get(in + AT_COOKIE),
        .body_bytes = be32_get(in + AT_BODY_BYTES),
        .checksum = be32_get(in + AT_CHECKSUM),
        .masked = (in[AT_FLAGS] & FLAG_MASKED) != 0,
        .flags = (uint8_t)(in[AT_FLAGS] & ~FLAG_MASKED),
        .ttl = ttl_from_bytes(in + AT_TTL),
        .append_at_ns = be64_get(in + AT_APPEND_TIME),
        .last_modified_s = (uint64_t)in[AT_LAST_MODIFIED] << 32 | be32_get(in + AT_LAST_MODIFIED + 1),
        .content_offset = be64_get(in + AT_CONTENT_OFFSET),
        .record_crc = be32_get(in + AT_RECORD_CRC),
    };
    struct needle n = stub_needle(&s);

    if (be32_get(in + AT_STUB_CRC) != own_crc(in, set_id) || !stub_is_eligible(&n) ||
        needle_data_bytes(NEEDLE_V3, bytes_of(in, HEAD_BYTES), &s.data_bytes) != 0 || s.content_offset % NEEDLE_ALIGN != 0 ||
        s.content_offset > SHARD_CONTENT_MAX - stub_record_bytes(&s))
        return DFS_ECORRUPT;
    *out = s;
    return 0;
}

uint64_t stub_record_bytes(const struct stub *s)
{
    return needle_record_bytes(NEEDLE_V3, s->body_bytes);
}

uint32_t stub_data_crc(const struct stub *s)
{
    return s->masked ? crc32c_unmask(s->checksum) : s->checksum;
}

struct needle stub_needle(const struct stub *s)
{
    return (struct needle){
        .cookie = s->cookie,
        .key = s->key,
        .body_bytes = s->body_bytes,
        .data_bytes = s->data_bytes,
        .flags = s->flags,
        .ttl = s->ttl,
        .last_modified_s = s->last_modified_s,
        .checksum = s->checksum,
        .append_at_ns = s->append_at_ns,
    };
}

bool stub_matches_record(const struct stub *s, struct bytes record)
{
    return record.n == stub_record_bytes(s) && be64_get(record.p + AT_KEY) == s->key &&
           crc32c(0, record.p, record.n) == s->record_crc;
}

/* ---- making a stub ---- */

void stub_builder_begin(struct stub_builder *b, uint32_t body_bytes)
{
    b->seen_bytes = 0;
    b->record_bytes = needle_record_bytes(NEEDLE_V3, body_bytes);
    b->body_bytes = body_bytes;
    b->trail_offset = 0;
    b->record_crc = b->data_crc = 0;
    b->rc = 0;
}

/* Removes from `piece` and returns the bytes that lie before the position `end` of the record. */
static struct bytes take_until(struct stub_builder *b, struct bytes *piece, uint64_t end)
{
    struct bytes taken = bytes_of(piece->p, (size_t)min_u64(piece->n, end - b->seen_bytes));

    piece->p += taken.n;
    piece->n -= taken.n;
    b->seen_bytes += taken.n;
    return taken;
}

/* Finds where the data ends.  needle_data_bytes() guarantees that the rest of the record fits into b->trail. */
static int decode_head(struct stub_builder *b)
{
    uint32_t data_bytes;

    if (be32_get(b->head + AT_BODY_BYTES) != b->body_bytes ||
        needle_data_bytes(NEEDLE_V3, bytes_of(b->head, HEAD_BYTES), &data_bytes) != 0)
        return DFS_ECORRUPT;
    b->trail_offset = HEAD_BYTES + data_bytes;
    return 0;
}

void stub_builder_add(struct stub_builder *b, struct bytes piece)
{
    if (piece.n > b->record_bytes - b->seen_bytes)
        b->rc = DFS_ECORRUPT;
    b->record_crc = crc32c(b->record_crc, piece.p, piece.n);
    while (b->rc == 0 && piece.n > 0) {
        uint64_t at = b->seen_bytes;
        struct bytes part;

        if (at < HEAD_BYTES) {
            part = take_until(b, &piece, HEAD_BYTES);
            memcpy(b->head + at, part.p, part.n);
            if (b->seen_bytes == HEAD_BYTES)
                b->rc = decode_head(b);
        } else if (at < b->trail_offset) {
            part = take_until(b, &piece, b->trail_offset);
            b->data_crc = crc32c(b->data_crc, part.p, part.n);
        } else {
            part = take_until(b, &piece, b->record_bytes);
            memcpy(b->trail + (at - b->trail_offset), part.p, part.n);
        }
    }
}

int stub_builder_needle(const struct stub_builder *b, struct needle *out)
{
    if (b->rc != 0 || b->seen_bytes != b->record_bytes)
        return DFS_ECORRUPT;
    if (b->body_bytes == 0)
        return DFS_EUNSUPPORTED;
    struct bytes trail = bytes_of(b->trail, b->record_bytes - b->trail_offset);

    if (needle_decode_split(NEEDLE_V3, bytes_of(b->head, HEAD_BYTES), trail, out) != 0)
        return DFS_ECORRUPT;
    return crc32c_matches(out->checksum, b->data_crc) ? 0 : DFS_ECORRUPT;
}

int stub_builder_end(const struct stub_builder *b, uint64_t content_offset, struct stub *out)
{
    struct needle n;
    int rc = stub_builder_needle(b, &n);

    if (rc != 0)
        return rc;
    if (!stub_is_eligible(&n))
        return DFS_EUNSUPPORTED;
    *out = (struct stub){
        .key = n.key,
        .cookie = n.cookie,
        .body_bytes = n.body_bytes,
        .data_bytes = n.data_bytes,
        .checksum = n.checksum,
        .masked = n.checksum != b->data_crc,
        .flags = (uint8_t)(n.flags & ~FLAG_MASKED),
        .ttl = n.ttl,
        .append_at_ns = n.append_at_ns,
        .last_modified_s = n.last_modified_s,
        .content_offset = content_offset,
        .record_crc = b->record_crc,
    };
    return 0;
}
