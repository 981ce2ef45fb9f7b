/* The messages on a gateway's peer port.  The input is tried as a whole message, as the body of a correctly sealed one, and as a
 * list of members.  What decodes must encode to the same bytes. */
#include "gateway/map/peer/peer_message.h"
#include "needle/check.h"
#include "net/sys/rand.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const uint8_t secret[PEER_SECRET_BYTES] = {1};
static struct buffer_pool pool;

/* Returns the entries of the message, encoded again and not sealed; an empty buffer if it is rejected. */
static struct text_buffer decode(struct bytes message)
{
    struct peer_reader r = {.pool = &pool, .secret = secret, .accepts_keys = true};
    struct peer_entry entries[PEER_ENTRIES_MAX];
    struct peer_message again = {0};
    size_t half = message.n / 2;
    uint32_t count;

    if (message.n > 0 && peer_reader_feed(&r, bytes_of(message.p, half)) == 0 &&
        peer_reader_feed(&r, bytes_of(message.p + half, message.n - half)) == 0 && peer_reader_finish(&r, entries, &count) == 0) {
        for (uint32_t i = 0; i < count; i++) {
            CHECK(entries[i].position < PEER_ENTRIES_MAX && entries[i].ticket.slot < MAP_SESSION_SLOTS && entries[i].rc <= 0);
            peer_message_add(&again, &entries[i]);
        }
    }
    peer_reader_release(&r);
    return again.text;
}

static void decode_as_body(struct bytes body, uint64_t key)
{
    uint8_t key_secret[PEER_SECRET_BYTES];
    static const char header[PEER_HEADER_BYTES];
    struct peer_message message = {0};

    text_append(&message.text, bytes_of(header, sizeof header));
    text_append(&message.text, body);
    peer_key_derive(secret, 0, key, key_secret);
    CHECK(peer_message_seal(&message, &pool, key != 0 ? key_secret : secret,
                            &(struct peer_header){.key = key, .uses_aes = key != 0}, NULL) == 0);
    struct text_buffer again = decode(message.sealed);

    CHECK(again.len == 0 || bytes_eq(bytes_of(again.data + sizeof header, again.len - sizeof header), body));
    text_release(&again);
    peer_message_release(&message);
}

static void decode_as_members(struct bytes list)
{
    struct text_buffer again = {0};
    struct member m;

    for (struct bytes rest = list; member_decode(&rest, &m);)
        member_encode(&m, &again);
    CHECK(again.len <= list.n && bytes_eq(bytes_of(again.data, again.len), bytes_of(list.p, again.len)));
    text_release(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = bytes_of(data, size);

    CHECK(rand_init() == 0);
    CHECK(decode(input).len == 0);
    for (uint64_t key = 0; key <= 1 && size <= PEER_BODY_MAX; key++)
        decode_as_body(input, key);
    decode_as_members(input);
    return 0;
}
