/* Encodes, seals, opens and decodes the messages of the peer port, with XChaCha20-Poly1305. */
#include "gateway/map/partitions/peer_message.h"

#include <sodium.h>
#include <stdlib.h>

#include "gateway/map/partitions/peer_cipher.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

#define VERSION 1u
#define KEY_VERSION  (0x8000u | VERSION) /* the header has the id of a key in place of the sender */
#define TAG_BYTES crypto_aead_xchacha20poly1305_ietf_ABYTES
#define NONCE_AT 16u
#define TAG_AT (NONCE_AT + PEER_NONCE_BYTES)
#define MEMBER_BYTES (8u + PARTITIONS_MAX / 8 + 2u) /* without the address */

#define ALLOCATE_AFTER_BYTES (256u << 10)
#define ALLOCATE_RATIO_MAX   8u /* of the allocated bytes to the received ones, which are all that the server's limits count */

_Static_assert(PEER_SECRET_BYTES == crypto_aead_xchacha20poly1305_ietf_KEYBYTES &&
                   PEER_NONCE_BYTES == crypto_aead_xchacha20poly1305_ietf_NPUBBYTES && PEER_HEADER_BYTES == TAG_AT + TAG_BYTES,
               "the sizes are those of the cipher");

/* The header and the body have a tag each, under nonces that differ in one bit. */
enum part { PART_HEADER, PART_BODY };

struct cipher_input {
    uint8_t nonce[PEER_NONCE_BYTES];
    uint8_t associated[TAG_AT + PEER_NONCE_BYTES];
    size_t associated_bytes;
};

/* Both tags of a response also cover the nonce of its request, so it cannot pass for a request or for another response. */
static struct cipher_input cipher_input_of(const uint8_t *head, const struct peer_header *request, enum part part)
{
    struct cipher_input in = {.associated_bytes = request != NULL ? sizeof in.associated : TAG_AT};

    memcpy(in.nonce, head + NONCE_AT, sizeof in.nonce);
    in.nonce[0] ^= (uint8_t)part;
    memcpy(in.associated, head, TAG_AT);
    if (request != NULL)
        memcpy(in.associated + TAG_AT, request->nonce, PEER_NONCE_BYTES);
    return in;
}

/* Both work in place on `bytes` bytes, which the tag follows. */
static void seal_part(uint8_t *text, size_t bytes, struct cipher_input in, const uint8_t *secret)
{
    peer_cipher_seal(text, bytes, bytes_of(in.associated, in.associated_bytes), in.nonce, secret);
}

static bool open_part(uint8_t *text, size_t bytes, struct cipher_input in, const uint8_t *secret)
{
    return peer_cipher_open(text, bytes, bytes_of(in.associated, in.associated_bytes), in.nonce, secret);
}

void peer_key_derive(const uint8_t secret[PEER_SECRET_BYTES], uint32_t partition, uint64_t id, uint8_t out[PEER_SECRET_BYTES])
{
    uint8_t text[16] = "key";

    _Static_assert(PARTITION_KEY_BYTES == PEER_SECRET_BYTES, "a key seals messages");
    be32_put(text + 4, partition);
    be64_put(text + 8, id);
    crypto_generichash(out, PEER_SECRET_BYTES, text, sizeof text, secret, PEER_SECRET_BYTES);
}

/* ---- writing ---- */

static const char zeros[PEER_HEADER_BYTES];

void peer_message_add(struct text_buffer *message, const struct peer_entry *entry)
{
    uint8_t fields[PEER_ENTRY_BYTES] = {(uint8_t)entry->kind, (uint8_t)-entry->rc, (uint8_t)entry->position,
                                        (uint8_t)entry->ticket.slot};

    _Static_assert(MAP_SESSION_SLOTS == 256 && PEER_ENTRIES_MAX <= 256, "each is one byte");
    be32_put(fields + 4, (uint32_t)(entry->payload.n + entry->data.n));
    be64_put(fields + 8, entry->ticket.session);
    be64_put(fields + 16, entry->ticket.counter);
    if (message->len == 0)
        text_append(message, bytes_of(zeros, PEER_HEADER_BYTES));
    text_append(message, bytes_of(fields, sizeof fields));
    text_append(message, entry->payload);
    text_append(message, entry->data);
}

int peer_message_seal(struct text_buffer *message, const uint8_t secret[PEER_SECRET_BYTES], struct peer_header *header,
                      const struct peer_header *request)
{
    text_append(message, bytes_of(zeros, TAG_BYTES));
    if (message->failed)
        return DFS_ENOMEM;
    uint8_t *head = (uint8_t *)message->data;
    size_t body_bytes = message->len - PEER_HEADER_BYTES - TAG_BYTES;

    CHECK(body_bytes <= PEER_BODY_MAX);
    rand_bytes(header->nonce, sizeof header->nonce);
    be16_put(head, header->key != 0 ? KEY_VERSION : VERSION);
    be16_put(head + 2, (uint16_t)header->partition);
    be32_put(head + 4, (uint32_t)body_bytes);
    be64_put(head + 8, header->key != 0 ? header->key : header->sender);
    memcpy(head + NONCE_AT, header->nonce, sizeof header->nonce);
    seal_part(head + TAG_AT, 0, cipher_input_of(head, request, PART_HEADER), secret);
    seal_part(head + PEER_HEADER_BYTES, body_bytes, cipher_input_of(head, request, PART_BODY), secret);
    return 0;
}

/* ---- reading ---- */

static bool try_secret(struct peer_reader *r, const uint8_t *secret, bool has_key)
{
    if (secret == NULL)
        return false;
    if (has_key)
        peer_key_derive(secret, be16_get(r->head + 2), be64_get(r->head + 8), r->key_secret);
    r->matched_secret = secret;
    r->secret = has_key ? r->key_secret : secret;
    return open_part(r->head + TAG_AT, 0, cipher_input_of(r->head, r->request, PART_HEADER), r->secret);
}

static int open_header(struct peer_reader *r)
{
    uint64_t id = be64_get(r->head + 8);
    bool has_key = r->accepts_keys && be16_get(r->head) == KEY_VERSION && id != 0;

    if (!try_secret(r, r->secret, has_key) && !try_secret(r, r->other_secret, has_key))
        return DFS_EDENIED;
    if (!has_key && be16_get(r->head) != VERSION)
        return DFS_EVERSION;
    if (be32_get(r->head + 4) > PEER_BODY_MAX)
        return DFS_EPROTO;
    r->header = (struct peer_header){.partition = be16_get(r->head + 2), .sender = has_key ? 0 : id, .key = has_key ? id : 0};
    memcpy(r->header.nonce, r->head + NONCE_AT, sizeof r->header.nonce);
    r->body_bytes = be32_get(r->head + 4) + TAG_BYTES;
    return 0;
}

int peer_reader_feed(struct peer_reader *r, struct bytes in)
{
    size_t n = min_u64(in.n, PEER_HEADER_BYTES - r->head_bytes);

    if (n > 0) {
        memcpy(r->head + r->head_bytes, in.p, n);
        r->head_bytes += n;
        int rc = r->head_bytes == PEER_HEADER_BYTES ? open_header(r) : 0;
        if (rc != 0)
            return rc;
    }
    if (in.n - n > r->body_bytes - r->body.len)
        return DFS_EPROTO;
    size_t threshold_bytes = max_u64(ALLOCATE_AFTER_BYTES, r->body_bytes / ALLOCATE_RATIO_MAX);
    if (r->body.len + in.n >= threshold_bytes)
        text_reserve(&r->body, r->body_bytes);
    if (in.n > n)
        text_append(&r->body, bytes_of(in.p + n, in.n - n));
    return r->body.failed ? DFS_ENOMEM : 0;
}

static bool decode_entry(struct bytes *in, struct peer_entry *out)
{
    const uint8_t *fields = (const uint8_t *)in->p;

    if (in->n < PEER_ENTRY_BYTES || be32_get(fields + 4) > in->n - PEER_ENTRY_BYTES || fields[2] >= PEER_ENTRIES_MAX)
        return false;
    *out = (struct peer_entry){
        .kind = fields[0],
        .rc = -fields[1],
        .position = fields[2],
        .ticket = {.session = be64_get(fields + 8), .slot = fields[3], .counter = be64_get(fields + 16)},
        .payload = bytes_of(fields + PEER_ENTRY_BYTES, be32_get(fields + 4)),
    };
    *in = bytes_of(out->payload.p + out->payload.n, in->n - PEER_ENTRY_BYTES - out->payload.n);
    return true;
}

int peer_reader_finish(struct peer_reader *r, struct peer_entry entries[PEER_ENTRIES_MAX], uint32_t *count)
{
    uint32_t n = 0;

    if (r->body_bytes == 0 || r->body.len != r->body_bytes)
        return DFS_EPROTO;
    struct bytes rest = bytes_of(r->body.data, r->body.len - TAG_BYTES);

    if (!open_part((uint8_t *)r->body.data, rest.n, cipher_input_of(r->head, r->request, PART_BODY), r->secret))
        return DFS_EDENIED;
    do {
        if (n == PEER_ENTRIES_MAX || !decode_entry(&rest, &entries[n++]))
            return DFS_EPROTO;
    } while (rest.n > 0);
    *count = n;
    return 0;
}

void peer_reader_release(struct peer_reader *r)
{
    text_release(&r->body);
}

/* ---- members ---- */

void member_encode(const struct member *m, struct text_buffer *out)
{
    uint8_t fields[MEMBER_BYTES];

    be64_put(fields, m->id);
    memcpy(fields + 8, m->held, sizeof m->held);
    be16_put(fields + MEMBER_BYTES - 2, (uint16_t)strlen(m->address));
    text_append(out, bytes_of(fields, sizeof fields));
    text_append(out, bytes_str(m->address));
}

bool member_decode(struct bytes *in, struct member *out)
{
    if (in->n < MEMBER_BYTES)
        return false;
    size_t n = be16_get(in->p + MEMBER_BYTES - 2);

    if (n >= sizeof out->address || n > in->n - MEMBER_BYTES)
        return false;
    *out = (struct member){.id = be64_get(in->p)};
    memcpy(out->held, in->p + 8, sizeof out->held);
    memcpy(out->address, in->p + MEMBER_BYTES, n);
    for (size_t i = 0; i < n; i++)
        if (out->address[i] < ' ' || out->address[i] > '~')
            return false;
    *in = bytes_of(in->p + MEMBER_BYTES + n, in->n - MEMBER_BYTES - n);
    return out->id != 0;
}
