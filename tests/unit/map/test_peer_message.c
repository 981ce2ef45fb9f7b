/* The messages of the peer port: what is sealed opens again, and nothing else does. */
#include "tests/unit/bench/unit.h"

#include <sodium.h>

#include "gateway/map/partitions/peer_cipher.h"
#include "gateway/map/partitions/peer_message.h"
#include "needle/err.h"
#include "net/sys/rand.h"

static const uint8_t secret[PEER_SECRET_BYTES] = {1}, other_secret[PEER_SECRET_BYTES] = {2};
static const struct peer_entry sent[] = {
    {PEER_CALL, 0, 0, {UINT64_MAX - 1, 255, 77}, {"a request", 9}, {NULL, 0}},
    {PEER_RESULT, DFS_ECHANGED, PEER_ENTRIES_MAX - 1, {0}, {NULL, 0}, {NULL, 0}},
};

static struct text_buffer seal(struct peer_header *header, const struct peer_header *request)
{
    struct text_buffer message = {0};

    *header = (struct peer_header){.partition = 255, .sender = 42};
    for (size_t i = 0; i < ARRAY_LEN(sent); i++)
        peer_message_add(&message, &sent[i]);
    assert_int_equal(peer_message_seal(&message, secret, header, request), 0);
    return message;
}

static int open_message(const struct text_buffer *message, const uint8_t *key, const struct peer_header *request)
{
    struct peer_reader r = {.secret = key, .request = request};
    struct peer_entry entries[PEER_ENTRIES_MAX];
    uint32_t count;
    int rc = peer_reader_feed(&r, bytes_of(message->data, message->len));

    if (rc == 0)
        rc = peer_reader_finish(&r, entries, &count);
    peer_reader_release(&r);
    return rc;
}

static void a_message_opens_in_pieces_of_any_size(void **state)
{
    struct peer_header header;
    struct text_buffer message = seal(&header, NULL);

    (void)state;
    assert_null(memmem(message.data, message.len, "request", 7));
    for (size_t piece = 1; piece <= message.len; piece++) {
        struct peer_reader r = {.secret = secret};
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

static void a_large_message_is_allocated_in_proportion_to_what_has_arrived(void **state)
{
    enum { PIECE_BYTES = 50000 };
    static char payload[4u << 20];
    struct peer_entry entry = {.kind = PEER_CALL, .payload = bytes_of(payload, sizeof payload)};
    struct peer_entry got[PEER_ENTRIES_MAX];
    struct peer_header header = {.sender = 42};
    struct text_buffer message = {0};
    struct peer_reader r = {.secret = secret};
    uint32_t count;

    (void)state;
    rand_bytes(payload, sizeof payload);
    peer_message_add(&message, &entry);
    assert_int_equal(peer_message_seal(&message, secret, &header, NULL), 0);
    for (size_t at = 0; at < message.len; at += PIECE_BYTES) {
        size_t n = min_u64(PIECE_BYTES, message.len - at);

        assert_int_equal(peer_reader_feed(&r, bytes_of(message.data + at, n)), 0);
        assert_true(r.body.cap <= 8 * (at + n));
    }
    assert_true(r.body.cap <= message.len);
    assert_int_equal(peer_reader_finish(&r, got, &count), 0);
    assert_int_equal(count, 1);
    assert_true(bytes_eq(got[0].payload, entry.payload));
    peer_reader_release(&r);
    text_release(&message);
}

static void every_change_is_rejected(void **state)
{
    struct peer_header header;
    struct text_buffer message = seal(&header, NULL);
    size_t bytes = message.len;

    (void)state;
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

static void a_response_opens_only_for_its_request(void **state)
{
    struct peer_header first, second, header;
    struct text_buffer request = seal(&first, NULL), other_request = seal(&second, NULL), response = seal(&header, &first);

    (void)state;
    assert_int_equal(open_message(&response, secret, &first), 0);
    assert_int_equal(open_message(&response, secret, &second), DFS_EDENIED);
    assert_int_equal(open_message(&response, secret, NULL), DFS_EDENIED);
    assert_int_equal(open_message(&request, secret, &first), DFS_EDENIED);
    text_release(&request);
    text_release(&other_request);
    text_release(&response);
}

static void a_forged_header_allocates_nothing(void **state)
{
    struct peer_header header;
    struct text_buffer message = seal(&header, NULL);
    struct peer_reader r = {.secret = other_secret};

    (void)state;
    assert_int_equal(peer_reader_feed(&r, bytes_of(message.data, message.len)), DFS_EDENIED);
    assert_null(r.body.data);
    text_release(&message);
}

/* Earlier releases use libsodium for every length. */
static void the_cipher_is_that_of_libsodium(void **state)
{
    enum { LONGEST = 100001, TAG_BYTES = crypto_aead_xchacha20poly1305_ietf_ABYTES };
    static const size_t lengths[] = {0, 1, 16383, 16384, 16385, LONGEST};
    static uint8_t plain[LONGEST], ours[LONGEST + TAG_BYTES], theirs[LONGEST + TAG_BYTES];
    struct bytes associated = BYTES_LIT("header");
    uint8_t nonce[PEER_NONCE_BYTES];

    (void)state;
    rand_bytes(plain, sizeof plain);
    rand_bytes(nonce, sizeof nonce);
    for (size_t i = 0; i < ARRAY_LEN(lengths); i++) {
        size_t n = lengths[i];

        crypto_aead_xchacha20poly1305_ietf_encrypt(theirs, NULL, plain, n, (const uint8_t *)associated.p, associated.n, NULL, nonce,
                                                   secret);
        memcpy(ours, plain, n);
        peer_cipher_seal(ours, n, associated, nonce, secret);
        assert_memory_equal(ours, theirs, n + TAG_BYTES);
        assert_true(peer_cipher_open(ours, n, associated, nonce, secret));
        assert_memory_equal(ours, plain, n);
        memcpy(ours, theirs, n + TAG_BYTES);
        assert_false(peer_cipher_open(ours, n, BYTES_LIT("Header"), nonce, secret));
        theirs[n / 2] ^= 1;
        assert_false(peer_cipher_open(theirs, n, associated, nonce, secret));
    }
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
    };

    return rand_init() != 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
