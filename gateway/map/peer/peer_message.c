/* Encodes, seals, opens and decodes the messages of the peer port. */
#include "gateway/map/peer/peer_message.h"

#include <sodium.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

#define VERSION      1u
#define KEY_VERSION  (0x8000u | VERSION) /* the header has the id of a key in place of the sender */
#define OFFERS_AES   0x8000u             /* in the partition of a response */
#define USES_AES     0x80000000u         /* in the length */
#define NONCE_AT     16u
#define TAG_AT       (NONCE_AT + PEER_NONCE_BYTES)
#define MEMBER_BYTES (8u + PARTITIONS_MAX / 8 + 2u) /* without the address */

#define ALLOCATE_RATIO_MAX 8u /* of the allocated bytes to the received ones, which are all that the server's limits count */

static_assert(PEER_HEADER_BYTES == TAG_AT + PEER_TAG_BYTES, "the header ends with its tag");

/* The header and the body have a tag each, under nonces that differ in one bit. */
enum part { PART_HEADER, PART_BODY };

/* Both tags of a response also cover the nonce of its request, so it cannot pass for a request or for another response. */
static struct peer_cipher cipher_of(const uint8_t *secret, const uint8_t *head, const struct peer_header *request, enum part part)
{
    struct peer_cipher c = {.secret = secret, .associated_bytes = TAG_AT, .uses_aes = (be32_get(head + 4) & USES_AES) != 0};

    static_assert(sizeof c.associated >= TAG_AT + PEER_NONCE_BYTES, "both parts fit");
    memcpy(c.nonce, head + NONCE_AT, sizeof c.nonce);
    c.nonce[0] ^= (uint8_t)part;
    memcpy(c.associated, head, TAG_AT);
    if (request != NULL) {
        memcpy(c.associated + TAG_AT, request->nonce, PEER_NONCE_BYTES);
        c.associated_bytes += PEER_NONCE_BYTES;
    }
    return c;
}

void peer_key_derive(const uint8_t secret[PEER_SECRET_BYTES], uint32_t partition, uint64_t id, uint8_t out[PEER_SECRET_BYTES])
{
    uint8_t text[16] = "key";

    static_assert(PARTITION_KEY_BYTES == PEER_SECRET_BYTES, "a key seals messages");
    be32_put(text + 4, partition);
    be64_put(text + 8, id);
    crypto_generichash(out, PEER_SECRET_BYTES, text, sizeof text, secret, PEER_SECRET_BYTES);
}

/* ---- writing ---- */

static const char zeros[PEER_HEADER_BYTES];

static void add_fields(struct peer_message *m, const struct peer_entry *entry)
{
    uint8_t fields[PEER_ENTRY_BYTES] = {(uint8_t)entry->kind, (uint8_t)-entry->rc, (uint8_t)entry->position,
                                        (uint8_t)entry->ticket.slot};

    static_assert(MAP_SESSION_SLOTS == 256 && PEER_ENTRIES_MAX <= 256, "each is one byte");
    be32_put(fields + 4, (uint32_t)(entry->payload.n + entry->data.n));
    be64_put(fields + 8, entry->ticket.session);
    be64_put(fields + 16, entry->ticket.counter);
    if (m->text.len == 0)
        text_append(&m->text, bytes_of(zeros, PEER_HEADER_BYTES));
    text_append(&m->text, bytes_of(fields, sizeof fields));
}

void peer_message_add(struct peer_message *m, const struct peer_entry *entry)
{
    add_fields(m, entry);
    text_append(&m->text, entry->payload);
    text_append(&m->text, entry->data);
}

/* A message with lent bytes is sealed into a second buffer, which pays only if they are most of it. */
static void lend_or_copy(struct peer_message *m, struct bytes bytes)
{
    if (m->lent.n != 0 || bytes.n < PEER_LONG_TEXT_BYTES || bytes.n < m->text.len) {
        text_append(&m->text, bytes);
        return;
    }
    m->lent = bytes;
    m->lent_at = m->text.len;
}

void peer_message_lend(struct peer_message *m, const struct peer_entry *entry)
{
    add_fields(m, entry);
    lend_or_copy(m, entry->payload);
    lend_or_copy(m, entry->data);
}

size_t peer_message_bytes(const struct peer_message *m)
{
    return m->text.len + m->lent.n;
}

static void encode_header(const struct peer_header *header, size_t body_bytes, uint8_t *head)
{
    CHECK(body_bytes <= PEER_BODY_MAX);
    be16_put(head, header->key != 0 ? KEY_VERSION : VERSION);
    be16_put(head + 2, (uint16_t)(header->partition | (header->offers_aes ? OFFERS_AES : 0)));
    be32_put(head + 4, (uint32_t)body_bytes | (header->uses_aes ? USES_AES : 0));
    be64_put(head + 8, header->key != 0 ? header->key : header->sender);
    memcpy(head + NONCE_AT, header->nonce, sizeof header->nonce);
}

static int seal_body(const struct peer_message *m, const struct peer_cipher *cipher, uint8_t *out)
{
    size_t end = m->text.len - PEER_TAG_BYTES;
    size_t gap = m->lent.n != 0 ? m->lent_at : end;
    struct bytes pieces[] = {
        bytes_of(m->text.data + PEER_HEADER_BYTES, gap - PEER_HEADER_BYTES),
        m->lent,
        bytes_of(m->text.data + gap, end - gap),
    };

    return peer_cipher_seal(cipher, pieces, ARRAY_LEN(pieces), out);
}

int peer_message_reserve(struct peer_message *m, struct buffer_pool *pool)
{
    CHECK(m->sealed.n == 0);
    text_append(&m->text, bytes_of(zeros, PEER_TAG_BYTES));
    if (m->text.failed)
        return DFS_ENOMEM;
    size_t bytes = peer_message_bytes(m);

    if (m->lent.n != 0) {
        m->buffer = peer_buffer_new(pool, bytes);
        if (m->buffer == NULL)
            return DFS_ENOMEM;
    }
    m->sealed = bytes_of(m->buffer != NULL ? m->buffer->data : m->text.data, bytes);
    return 0;
}

int peer_message_encrypt(struct peer_message *m, const uint8_t secret[PEER_SECRET_BYTES], struct peer_header *header,
                         const struct peer_header *request)
{
    uint8_t *head = (uint8_t *)(uintptr_t)m->sealed.p;

    CHECK(m->sealed.n != 0 && (request != NULL || !header->offers_aes));
    rand_bytes(header->nonce, sizeof header->nonce);
    encode_header(header, m->sealed.n - PEER_HEADER_BYTES - PEER_TAG_BYTES, head);
    struct peer_cipher header_cipher = cipher_of(secret, head, request, PART_HEADER);
    struct peer_cipher body_cipher = cipher_of(secret, head, request, PART_BODY);
    int rc = peer_cipher_seal(&header_cipher, NULL, 0, head + TAG_AT);

    if (rc == 0)
        rc = seal_body(m, &body_cipher, head + PEER_HEADER_BYTES);
    if (m->buffer != NULL)
        text_release(&m->text);
    return rc;
}

int peer_message_seal(struct peer_message *m, struct buffer_pool *pool, const uint8_t secret[PEER_SECRET_BYTES],
                      struct peer_header *header, const struct peer_header *request)
{
    int rc = peer_message_reserve(m, pool);

    return rc != 0 ? rc : peer_message_encrypt(m, secret, header, request);
}

void peer_message_release(struct peer_message *m)
{
    text_release(&m->text);
    peer_buffer_unref(m->buffer);
    *m = (struct peer_message){0};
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
    struct peer_cipher cipher = cipher_of(r->secret, r->head, r->request, PART_HEADER);

    return peer_cipher_open(&cipher, r->head + TAG_AT, 0) == 0;
}

static int open_header(struct peer_reader *r)
{
    uint32_t length = be32_get(r->head + 4);
    uint64_t id = be64_get(r->head + 8);
    bool has_key = r->accepts_keys && be16_get(r->head) == KEY_VERSION && id != 0;

    if (!try_secret(r, r->secret, has_key) && !try_secret(r, r->other_secret, has_key))
        return DFS_EDENIED;
    if (!has_key && be16_get(r->head) != VERSION)
        return DFS_EVERSION;
    if ((length & ~USES_AES) > PEER_BODY_MAX)
        return DFS_EPROTO;
    r->header = (struct peer_header){.partition = be16_get(r->head + 2), .sender = has_key ? 0 : id, .key = has_key ? id : 0};
    memcpy(r->header.nonce, r->head + NONCE_AT, sizeof r->header.nonce);
    r->header.uses_aes = (length & USES_AES) != 0;
    if (r->request != NULL) {
        r->header.offers_aes = (r->header.partition & OFFERS_AES) != 0;
        r->header.partition &= ~OFFERS_AES;
    }
    r->body_bytes = (length & ~USES_AES) + PEER_TAG_BYTES;
    return 0;
}

/* Makes room for at least so many bytes of the body.  A response has been asked for, so it gets all its memory at once. */
static int grow_body(struct peer_reader *r, size_t arrived_bytes)
{
    size_t bytes = r->body_bytes;

    while (r->request == NULL && bytes > ALLOCATE_RATIO_MAX * arrived_bytes)
        bytes = (bytes + ALLOCATE_RATIO_MAX - 1) / ALLOCATE_RATIO_MAX;
    if (r->body != NULL && r->body->bytes >= bytes)
        return 0;
    struct peer_buffer *body = peer_buffer_new(r->pool, bytes);

    if (body == NULL)
        return DFS_ENOMEM;
    if (r->body != NULL)
        memcpy(body->data, r->body->data, r->received_bytes);
    peer_buffer_unref(r->body);
    r->body = body;
    return 0;
}

static int take_body(struct peer_reader *r, struct bytes in)
{
    if (in.n > r->body_bytes - r->received_bytes)
        return DFS_EPROTO;
    if (r->body != NULL && r->received_bytes < r->body->bytes && in.p == r->body->data + r->received_bytes) {
        r->received_bytes += in.n;
        (void)grow_body(r, r->received_bytes); /* if this fails, the next bytes find no room, and report it */
        return 0;
    }
    int rc = grow_body(r, r->received_bytes + in.n);

    if (rc != 0)
        return rc;
    memmove(r->body->data + r->received_bytes, in.p, in.n); /* a chunk of HTTP lies further on in the room */
    r->received_bytes += in.n;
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
    return in.n > n ? take_body(r, bytes_of(in.p + n, in.n - n)) : 0;
}

size_t peer_reader_room(const struct peer_reader *r, void **p)
{
    if (r->body == NULL)
        return 0;
    *p = r->body->data + r->received_bytes;
    return r->body->bytes - r->received_bytes;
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

static int open_body(const struct peer_reader *r, char *body, struct peer_entry entries[PEER_ENTRIES_MAX], uint32_t *count)
{
    uint32_t n = 0;
    struct bytes rest = bytes_of(body, r->body_bytes - PEER_TAG_BYTES);
    struct peer_cipher cipher = cipher_of(r->secret, r->head, r->request, PART_BODY);
    int rc = peer_cipher_open(&cipher, (uint8_t *)body, rest.n);

    if (rc != 0)
        return rc;
    do {
        if (n == PEER_ENTRIES_MAX || !decode_entry(&rest, &entries[n++]))
            return DFS_EPROTO;
    } while (rest.n > 0);
    *count = n;
    return 0;
}

int peer_reader_finish(struct peer_reader *r, struct peer_entry entries[PEER_ENTRIES_MAX], uint32_t *count)
{
    if (r->body == NULL || r->received_bytes != r->body_bytes)
        return DFS_EPROTO;
    return open_body(r, r->body->data, entries, count);
}

int peer_reader_open(struct peer_reader *r, size_t bytes, struct peer_entry entries[PEER_ENTRIES_MAX], uint32_t *count)
{
    CHECK(r->head_bytes == 0 && bytes <= r->body->bytes);
    if (bytes < PEER_HEADER_BYTES)
        return DFS_EPROTO;
    int rc = peer_reader_feed(r, bytes_of(r->body->data, PEER_HEADER_BYTES));

    if (rc != 0)
        return rc;
    if (bytes - PEER_HEADER_BYTES != r->body_bytes)
        return DFS_EPROTO;
    return open_body(r, r->body->data + PEER_HEADER_BYTES, entries, count);
}

int peer_reader_sealed(const struct peer_reader *r, struct bytes out[2])
{
    if (r->body == NULL || r->received_bytes != r->body_bytes)
        return DFS_EPROTO;
    out[0] = bytes_of(r->head, sizeof r->head);
    out[1] = bytes_of(r->body->data, r->body_bytes);
    return 0;
}

void peer_reader_release(struct peer_reader *r)
{
    peer_buffer_unref(r->body);
    r->body = NULL;
    r->received_bytes = 0;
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
