/* The messages of the peer port: what is sealed opens again, and nothing else does. */
#include "tests/unit/bench/unit.h"

#include <sodium.h>

#include "gateway/map/peer/peer_cipher.h"
#include "gateway/map/peer/peer_message.h"
#include "needle/err.h"
#include "net/sys/rand.h"

#define PIECE_BYTES 50000u

static const uint8_t secret[PEER_SECRET_BYTES] = {1}, other_secret[PEER_SECRET_BYTES] = {2};
static const struct peer_entry sent[] = {
    {PEER_CALL, 0, 0, {UINT64_MAX - 1, 255, 77}, {"a request", 9}, {NULL, 0}},
    {PEER_RESULT, DFS_ECHANGED, PEER_ENTRIES_MAX - 1, {0}, {NULL, 0}, {NULL, 0}},
};

static struct buffer_pool pool;
static char payload[4u << 20];

/* Releases the message, and returns a copy of what would be sent. */
static struct text_buffer seal_message(struct peer_message *m, struct peer_header *header, const struct peer_header *request)
{
    struct text_buffer copy = {0};

    assert_int_equal(peer_message_seal(m, &pool, secret, header, request), 0);
    text_append(&copy, m->sealed);
    peer_message_release(m);
    return copy;
}

static struct text_buffer seal(struct peer_header *header, const struct peer_header *request)
{
    struct peer_message m = {0};

    *header = (struct peer_header){.partition = 255, .sender = 42};
    for (size_t i = 0; i < ARRAY_LEN(sent); i++)
        peer_message_add(&m, &sent[i]);
    return seal_message(&m, header, request);
}

static struct text_buffer seal_payload(size_t bytes, struct peer_header header, const struct peer_header *request)
{
    struct peer_message m = {0};

    peer_message_lend(&m, &(struct peer_entry){.kind = PEER_CALL, .payload = bytes_of(payload, bytes)});
    assert_true(m.text.len < PEER_LONG_TEXT_BYTES);
    return seal_message(&m, &header, request);
}

static int open_message(const struct text_buffer *message, const uint8_t *key, const struct peer_header *request)
{
    struct peer_reader r = {.pool = &pool, .secret = key, .request = request};
    struct peer_entry entries[PEER_ENTRIES_MAX];
    uint32_t count;
    int rc = peer_reader_feed(&r, bytes_of(message->data, message->len));

    if (rc == 0)
        rc = peer_reader_finish(&r, entries, &count);
    peer_reader_release(&r);
    return rc;
}

static void a_message_opens_in_pieces_of_any_size(void **)
{
    struct peer_header header;
    struct text_buffer message = seal(&header, NULL);

    assert_null(memmem(message.data, message.len, "request", 7));
    for (size_t piece = 1; piece <= message.len; piece++) {
        struct peer_reader r = {.pool = &pool, .secret = secret};
        struct peer_entry got[PEER_ENTRIES_MAX];
        uint32_t count;

        for (size_t at = 0; at < message.len; at += piece)
            assert_int_equal(peer_reader_feed(&r, bytes_of(message.data + at, min_u64(piece, message.len - at))), 0);
        assert_int_equal(peer_reader_finish(&r, got, &count), 0);
        assert_true(count == ARRAY_LEN(sent) && r.header.partition == 255 && r.header.sender == 42);
        for (uint32_t i = 0; i < count; i++) {
            assert_true(got[i].kind == sent[i].kind && got[i].rc == sent[i].rc && got[i].position == sent[i].position);
            assert_true(got[i].ticket.session == sent[i].ticket.session && got[i].ticket.slot == sent[i].ticket.slot);
            assert_true(got[i].ticket.counter == sent[i].ticket.counter && bytes_eq(got[i].payload, sent[i].payload));
        }
        peer_reader_release(&r);
    }
    text_release(&message);
}

/* Receives the whole payload as from a socket.  Returns how many bytes have found no room. */
static size_t receive_payload(const struct peer_header *request, bool uses_room)
{
    struct text_buffer message = seal_payload(sizeof payload, (struct peer_header){.uses_aes = uses_room}, request);
    struct peer_reader r = {.pool = &pool, .secret = secret, .request = request};
    struct peer_entry got[PEER_ENTRIES_MAX];
    size_t copied_bytes = 0;
    uint32_t count;

    for (size_t at = 0; at < message.len;) {
        struct bytes in = bytes_of(message.data + at, min_u64(PIECE_BYTES, message.len - at));
        void *room = NULL;
        size_t room_bytes = uses_room ? peer_reader_room(&r, &room) : 0;

        if (room_bytes != 0) {
            in.n = min_u64(in.n, room_bytes);
            in.p = memcpy(room, in.p, in.n);
        } else {
            copied_bytes += in.n;
        }
        assert_int_equal(peer_reader_feed(&r, in), 0);
        at += in.n;
        assert_true(request != NULL || r.body->bytes <= 8 * at);
    }
    assert_true(r.body->bytes <= message.len);
    assert_int_equal(peer_reader_finish(&r, got, &count), 0);
    assert_int_equal(count, 1);
    assert_true(bytes_eq(got[0].payload, bytes_of(payload, sizeof payload)));
    peer_reader_release(&r);
    text_release(&message);
    assert_int_equal(pool.spare_bytes, pool.mapped_bytes);
    return copied_bytes;
}

static void a_large_message_is_allocated_in_proportion_to_what_has_arrived(void **)
{
    (void)receive_payload(NULL, false);
}

static void a_large_message_is_received_in_place(void **)
{
    assert_int_equal(receive_payload(NULL, true), PIECE_BYTES);
    assert_int_equal(receive_payload(&(struct peer_header){0}, true), PIECE_BYTES);
}

static void lent_entries_keep_their_order(void **)
{
    static const size_t lengths[] = {5, 70001, 30000, 9};

    for (int uses_aes = 0; uses_aes <= 1; uses_aes++) {
        struct peer_reader r = {.pool = &pool, .secret = secret};
        struct peer_entry got[PEER_ENTRIES_MAX];
        struct peer_message m = {0};
        uint32_t count;

        for (size_t i = 0; i < ARRAY_LEN(lengths); i++)
            peer_message_lend(&m, &(struct peer_entry){.payload = {payload + i, 3}, .data = {payload + i + 3, lengths[i] - 3}});
        assert_int_equal(peer_message_seal(&m, &pool, secret, &(struct peer_header){.uses_aes = uses_aes}, NULL), 0);
        assert_int_equal(peer_reader_feed(&r, m.sealed), 0);
        assert_int_equal(peer_reader_finish(&r, got, &count), 0);
        assert_int_equal(count, ARRAY_LEN(lengths));
        for (size_t i = 0; i < ARRAY_LEN(lengths); i++)
            assert_true(bytes_eq(got[i].payload, bytes_of(payload + i, lengths[i])));
        peer_reader_release(&r);
        peer_message_release(&m);
    }
}

static void the_offer_and_the_choice_of_aes_are_authenticated(void **)
{
    struct peer_header request = {0};

    for (int is_set = 0; is_set <= 1; is_set++) {
        struct peer_header header = {.uses_aes = is_set, .offers_aes = is_set};
        struct text_buffer message = seal_payload(PIECE_BYTES, header, &request);
        size_t places[] = {2, 4, PEER_HEADER_BYTES, message.len - 1};

        assert_true((uint8_t)message.data[2] == is_set << 7 && (uint8_t)message.data[4] == is_set << 7);
        for (size_t i = 0; i < ARRAY_LEN(places); i++) {
            message.data[places[i]] ^= (char)0x80;
            assert_int_equal(open_message(&message, secret, &request), DFS_EDENIED);
            message.data[places[i]] ^= (char)0x80;
        }
        assert_int_equal(open_message(&message, secret, &request), 0);
        text_release(&message);
    }
}

static void buffers_are_kept_but_their_sizes_do_not_add_up(void **)
{
    struct buffer_pool own = {.spare_limit_bytes = PEER_SPARE_BYTES};
    struct peer_buffer *buffers[8];

    for (uint32_t bytes = 100000; bytes < sizeof payload; bytes += 100000) {
        uint64_t needed_bytes = ARRAY_LEN(buffers) * buffer_capacity(bytes);

        for (size_t i = 0; i < ARRAY_LEN(buffers); i++)
            buffers[i] = peer_buffer_new(&own, bytes);
        for (size_t i = 0; i < ARRAY_LEN(buffers); i++)
            peer_buffer_unref(buffers[i]);
        assert_in_range(own.spare_bytes, needed_bytes, needed_bytes + PEER_SPARE_BYTES);
    }
    buffer_pool_release(&own);
}

static void every_change_is_rejected(void **)
{
    struct peer_header header;
    struct text_buffer message = seal(&header, NULL);
    size_t bytes = message.len;

    assert_int_equal(open_message(&message, other_secret, NULL), DFS_EDENIED);
    for (size_t bit = 0; bit < 8 * bytes; bit++) {
        message.data[bit / 8] ^= (char)(1 << bit % 8);
        assert_int_equal(open_message(&message, secret, NULL), DFS_EDENIED);
        message.data[bit / 8] ^= (char)(1 << bit % 8);
    }
    for (message.len = 0; message.len < bytes; message.len++)
        assert_int_equal(open_message(&message, secret, NULL), DFS_EPROTO);
    assert_int_equal(open_message(&message, secret, NULL), 0);
    text_append(&message, BYTES_LIT("x"));
    assert_int_equal(open_message(&message, secret, NULL), DFS_EPROTO);
    text_release(&message);
}

static void a_response_opens_only_for_its_request(void **)
{
    struct peer_header first, second, header;
    struct text_buffer request = seal(&first, NULL), other_request = seal(&second, NULL), response = seal(&header, &first);

    assert_int_equal(open_message(&response, secret, &first), 0);
    assert_int_equal(open_message(&response, secret, &second), DFS_EDENIED);
    assert_int_equal(open_message(&response, secret, NULL), DFS_EDENIED);
    assert_int_equal(open_message(&request, secret, &first), DFS_EDENIED);
    text_release(&request);
    text_release(&other_request);
    text_release(&response);
}

static void a_forged_header_allocates_nothing(void **)
{
    struct peer_header header;
    struct text_buffer message = seal(&header, NULL);
    struct peer_reader r = {.pool = &pool, .secret = other_secret};

    assert_int_equal(peer_reader_feed(&r, bytes_of(message.data, message.len)), DFS_EDENIED);
    assert_null(r.body);
    text_release(&message);
}

/* Earlier releases use libsodium for every length. */
static void the_cipher_is_that_of_libsodium(void **)
{
    enum { LONGEST = 100001, TAG_BYTES = crypto_aead_xchacha20poly1305_ietf_ABYTES };
    static const size_t lengths[] = {0, 1, 16383, 16384, 16385, LONGEST};
    static uint8_t plain[LONGEST], ours[LONGEST + TAG_BYTES], theirs[LONGEST + TAG_BYTES];
    struct peer_cipher c = {.secret = secret, .associated = "header", .associated_bytes = 6};

    rand_bytes(plain, sizeof plain);
    rand_bytes(c.nonce, sizeof c.nonce);
    struct peer_cipher other = c;

    other.associated[0] ^= 1;
    for (size_t i = 0; i < ARRAY_LEN(lengths); i++) {
        size_t n = lengths[i];

        crypto_aead_xchacha20poly1305_ietf_encrypt(theirs, NULL, plain, n, c.associated, c.associated_bytes, NULL, c.nonce, secret);
        memcpy(ours, plain, n);
        c.uses_aes = n < 16384; /* which has no effect on a short text */
        assert_int_equal(peer_cipher_seal(&c, &(struct bytes){(char *)ours, n}, 1, ours), 0);
        assert_memory_equal(ours, theirs, n + TAG_BYTES);
        assert_int_equal(peer_cipher_open(&c, ours, n), 0);
        assert_memory_equal(ours, plain, n);
        memcpy(ours, theirs, n + TAG_BYTES);
        assert_int_equal(peer_cipher_open(&other, ours, n), DFS_EDENIED);
        theirs[n / 2] ^= 1;
        assert_int_equal(peer_cipher_open(&c, theirs, n), DFS_EDENIED);
    }
}

/* The tag was computed with Python's BLAKE2b and libsodium's AES-GCM. */
static void aes_has_the_documented_key(void **)
{
    enum { BYTES = 16384 };
    static uint8_t text[BYTES + PEER_TAG_BYTES];
    struct peer_cipher c = {.secret = secret, .associated = "header", .associated_bytes = 6, .uses_aes = true};

    for (size_t i = 0; i < sizeof c.nonce; i++)
        c.nonce[i] = (uint8_t)i;
    assert_int_equal(peer_cipher_seal(&c, &(struct bytes){(char *)text, BYTES}, 1, text), 0);
    assert_memory_equal(text + BYTES, "\x86\xfa\x0a\xc2\x5f\x1c\x64\x0d\xc9\x6e\x46\xf6\x20\xac\xaf\xd3", PEER_TAG_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_message_opens_in_pieces_of_any_size),
        cmocka_unit_test(every_change_is_rejected),
        cmocka_unit_test(the_cipher_is_that_of_libsodium),
        cmocka_unit_test(a_response_opens_only_for_its_request),
        cmocka_unit_test(a_forged_header_allocates_nothing),
        cmocka_unit_test(a_large_message_is_allocated_in_proportion_to_what_has_arrived),
        cmocka_unit_test(a_large_message_is_received_in_place),
        cmocka_unit_test(lent_entries_keep_their_order),
        cmocka_unit_test(the_offer_and_the_choice_of_aes_are_authenticated),
        cmocka_unit_test(aes_has_the_documented_key),
        cmocka_unit_test(buffers_are_kept_but_their_sizes_do_not_add_up),
    };

    if (rand_init() != 0)
        return 1;
    rand_bytes(payload, sizeof payload);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
