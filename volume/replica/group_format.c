/* Encodes and decodes a *group*, a request with several small puts (writes of a file), and its response.  group_format.h has the
 * layout: the body is a table with an entry for each put, followed by their data. */
#include "volume/replica/group_format.h"

#include <sodium.h>
#include <string.h>

#include "needle/fid.h"
#include "volume/base/stamps.h"

#define ENTRY_BYTES  38u
#define RESULT_BYTES 21u
#define KNOWN_FLAGS                                                                                                                \
    (NEEDLE_COMPRESSED | NEEDLE_HAS_NAME | NEEDLE_HAS_MIME | NEEDLE_HAS_LAST_MODIFIED | NEEDLE_HAS_TTL | NEEDLE_HAS_PAIRS |        \
     NEEDLE_CHUNK_MANIFEST)

static char *append(char *out, struct bytes b)
{
    return b.n > 0 ? mempcpy(out, b.p, b.n) : out;
}

/* Moves the first n bytes of *rest to *out.  Returns false if there are fewer. */
static bool take(struct bytes *rest, size_t n, struct bytes *out)
{
    if (rest->n < n)
        return false;
    *out = bytes_of(rest->p, n);
    *rest = bytes_of(rest->p + n, rest->n - n);
    return true;
}

size_t group_entry_bytes(const struct needle *meta)
{
    return ENTRY_BYTES + meta->name.n + meta->mime.n + meta->pairs.n;
}

size_t group_table_encode(const struct group_put *puts, uint32_t count, char *out)
{
    char *end = out + 1;

    out[0] = (char)count;
    for (const struct group_put *put = puts; put < puts + count; put++) {
        const struct needle *meta = &put->meta;
        uint8_t *p = (uint8_t *)end;

        be64_put(p, put->key);
        be32_put(p + 8, put->cookie);
        be64_put(p + 12, put->stamp_ns);
        be64_put(p + 20, meta->last_modified_s);
        be16_put(p + 28, (uint16_t)put->data.n);
        be16_put(p + 30, (uint16_t)meta->pairs.n);
        p[32] = (uint8_t)meta->name.n;
        p[33] = (uint8_t)meta->mime.n;
        ttl_to_bytes(meta->ttl, p + 34);
        p[36] = meta->flags;
        p[37] = put->explicit_ts;
        end = append(append(append(end + ENTRY_BYTES, meta->name), meta->mime), meta->pairs);
    }
    return (size_t)(end - out);
}

void group_table_digest(struct bytes table, char out[GROUP_DIGEST_TEXT])
{
    uint8_t digest[GROUP_DIGEST_TEXT / 2];

    crypto_generichash(digest, sizeof digest, (const uint8_t *)table.p, table.n, NULL, 0);
    sodium_bin2hex(out, GROUP_DIGEST_TEXT, digest, sizeof digest);
}

/* Whether a decoded put is within the limits, and has the flag for each of its fields.  A field without its flag would be lost. */
static bool is_valid(const struct group_put *put)
{
    const struct needle *meta = &put->meta;
    unsigned needed = (meta->name.n > 0 ? NEEDLE_HAS_NAME : 0u) | (meta->mime.n > 0 ? NEEDLE_HAS_MIME : 0u) |
                      (meta->pairs.n > 0 ? NEEDLE_HAS_PAIRS : 0u) | (ttl_is_none(meta->ttl) ? 0u : NEEDLE_HAS_TTL);

    return (needed & ~meta->flags) == 0 && (meta->flags & ~KNOWN_FLAGS) == 0 && meta->last_modified_s >> 40 == 0 &&
           put->stamp_ns != 0 && put->stamp_ns <= STAMP_MAX_NS && put->data.n <= GROUP_PUT_BYTES_MAX;
}

static bool decode_entry(struct bytes *rest, struct group_put *put)
{
    struct bytes entry;

    if (!take(rest, ENTRY_BYTES, &entry))
        return false;
    const uint8_t *p = (const uint8_t *)entry.p;

    *put = (struct group_put){
        .key = be64_get(p),
        .cookie = be32_get(p + 8),
        .stamp_ns = be64_get(p + 12),
        .explicit_ts = p[37] != 0,
        .meta = {.last_modified_s = be64_get(p + 20), .ttl = ttl_from_bytes(p + 34), .flags = p[36]},
        .data.n = be16_get(p + 28),
    };
    return take(rest, p[32], &put->meta.name) && take(rest, p[33], &put->meta.mime) &&
           take(rest, be16_get(p + 30), &put->meta.pairs) && is_valid(put);
}

uint32_t group_decode(struct bytes body, struct group_put puts[GROUP_PUTS_MAX], struct bytes *table)
{
    struct bytes rest = body, first;

    if (body.n > GROUP_BYTES_MAX || !take(&rest, 1, &first) || (uint8_t)first.p[0] > GROUP_PUTS_MAX)
        return 0;
    uint32_t count = (uint8_t)first.p[0];

    for (uint32_t i = 0; i < count; i++)
        if (!decode_entry(&rest, &puts[i]))
            return 0;
    *table = bytes_of(body.p, body.n - rest.n);
    for (uint32_t i = 0; i < count; i++)
        if (!take(&rest, puts[i].data.n, &puts[i].data))
            return 0;
    return rest.n == 0 ? count : 0;
}

char *group_result_encode(const struct group_result *r, char *out)
{
    uint8_t *p = (uint8_t *)out;

    be16_put(p, (uint16_t)r->status);
    be64_put(p + 2, r->last_ns);
    be32_put(p + 10, r->bytes);
    be32_put(p + 14, r->crc);
    p[18] = r->replaced;
    p[19] = (uint8_t)min_u64(r->reason.n, UINT8_MAX);
    p[20] = (uint8_t)min_u64(r->text.n, UINT8_MAX);
    return append(append(out + RESULT_BYTES, bytes_of(r->reason.p, p[19])), bytes_of(r->text.p, p[20]));
}

bool group_results_decode(struct bytes body, struct group_result *results, uint32_t count)
{
    for (struct group_result *r = results; r < results + count; r++) {
        struct bytes fixed;

        if (!take(&body, RESULT_BYTES, &fixed))
            return false;
        const uint8_t *p = (const uint8_t *)fixed.p;

        *r = (struct group_result){.status = be16_get(p),
                                   .last_ns = be64_get(p + 2),
                                   .bytes = be32_get(p + 10),
                                   .crc = be32_get(p + 14),
                                   .replaced = p[18] != 0};
        if (!take(&body, p[19], &r->reason) || !take(&body, p[20], &r->text))
            return false;
        if (r->status != 201 && (r->status < 400 || r->status > 599))
            return false;
    }
    return body.n == 0;
}
