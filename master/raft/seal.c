/* The handshake and the frame encryption between masters. */
#include "master/raft/seal.h"

#include <sodium.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/keyring.h"
#include "net/sys/rand.h"

#define MAGIC "dfsraft1"
#define NONCE_AT 8u
#define PROOF_AT (NONCE_AT + SEAL_NONCE_BYTES)
#define HALF (SEAL_KEY_BYTES / 2)
#define LENGTH_BYTES 4u
#define HASH_STACK_BYTES 8192u
#define TAG_BYTES crypto_aead_chacha20poly1305_ABYTES

#define FLAG_KEY_FILE 2u

enum side { ACCEPTER, DIALLER };

/* letter: 'a' and 'd' for the proofs, 'f' for the frames.  key: which of the key file's, if there is one. */
static void derive(const struct seal *s, uint32_t key, uint8_t letter, uint8_t out[SEAL_KEY_BYTES])
{
    uint8_t text[1 + sizeof s->nonces] = {letter}, of_text[SEAL_KEY_BYTES];

    memcpy(text + 1, s->nonces, sizeof s->nonces);
    if (s->by_key_file) {
        keyring_derive(key, bytes_of(text, sizeof text), out);
    } else {
        crypto_generichash(of_text, sizeof of_text, (const uint8_t *)s->key_text, strlen(s->key_text), NULL, 0);
        crypto_generichash(out, SEAL_KEY_BYTES, text, sizeof text, of_text, sizeof of_text);
        sodium_memzero(of_text, sizeof of_text);
    }
    sodium_stackzero(HASH_STACK_BYTES);
}

static void prove(const struct seal *s, enum side side, uint8_t out[SEAL_KEY_BYTES])
{
    uint8_t second[SEAL_KEY_BYTES];

    if (side == ACCEPTER) {
        derive(s, s->shared, 'a', out);
        return;
    }
    derive(s, 0, 'd', out);
    derive(s, 1, 'd', second);
    memcpy(out + HALF, second + HALF, HALF);
}

/* Whether that side's proof was made with one of our keys, which is s->shared then. */
static bool find_shared(struct seal *s, enum side side, const uint8_t *proof)
{
    bool by_halves = side == DIALLER && s->by_key_file;
    uint8_t own[SEAL_KEY_BYTES];

    for (s->shared = 0; s->shared < KEYRING_KEYS_MAX; s->shared++) {
        derive(s, s->shared, side == DIALLER ? 'd' : 'a', own);
        int halves = (sodium_memcmp(own, proof, HALF) == 0) + (sodium_memcmp(own + HALF, proof + HALF, HALF) == 0);
        if (halves >= (by_halves ? 1 : 2))
            return true;
    }
    return false;
}

static bool dialler_is_known(struct seal *s, const uint8_t *proof)
{
    s->by_key_file = keyring_count() != 0;
    if (s->by_key_file && find_shared(s, DIALLER, proof))
        return true;
    s->by_key_file = false;
    return !keyring_enforced() && find_shared(s, DIALLER, proof);
}

static void send_hello(const struct seal *s, enum side side, bool with_proof, struct codec *out)
{
    uint8_t hello[SEAL_HELLO_BYTES] = MAGIC;

    memcpy(hello + NONCE_AT, s->nonces[side], SEAL_NONCE_BYTES);
    if (with_proof)
        prove(s, side, hello + PROOF_AT);
    else
        hello[PROOF_AT] = keyring_count() != 0 ? FLAG_KEY_FILE : 0;
    codec_append(out, bytes_of(hello, sizeof hello));
}

void seal_init(struct seal *s, const char *key_text, bool dialled, struct codec *out)
{
    *s = (struct seal){.state = dialled ? SEAL_DIALLED : SEAL_ACCEPTED, .key_text = key_text};
    rand_bytes(s->nonces[dialled ? DIALLER : ACCEPTER], SEAL_NONCE_BYTES);
    if (!dialled)
        send_hello(s, ACCEPTER, false, out);
}

static int take_hello(struct seal *s, const uint8_t *hello, struct codec *out)
{
    bool accepted = s->state == SEAL_ACCEPTED, right;

    if (s->state != SEAL_PROVED)
        memcpy(s->nonces[accepted ? DIALLER : ACCEPTER], hello + NONCE_AT, SEAL_NONCE_BYTES);
    if (s->state == SEAL_DIALLED) {
        s->by_key_file = keyring_enforced() || (keyring_count() != 0 && (hello[PROOF_AT] & FLAG_KEY_FILE) != 0);
        send_hello(s, DIALLER, true, out);
        s->state = SEAL_PROVED;
        return 0;
    }
    right = accepted ? dialler_is_known(s, hello + PROOF_AT) : find_shared(s, ACCEPTER, hello + PROOF_AT);
    if (accepted)
        send_hello(s, ACCEPTER, right, out);
    if (!right)
        return DFS_EDENIED;
    derive(s, s->shared, 'f', s->key);
    s->state = accepted ? SEAL_RECEIVES : SEAL_SENDS;
    return 0;
}

bool seal_has_lost_key(struct seal *s)
{
    uint32_t generation = keyring_generation();
    uint8_t key[SEAL_KEY_BYTES];

    if (!s->by_key_file || (s->state != SEAL_SENDS && s->state != SEAL_RECEIVES) || s->key_generation == generation)
        return false;
    for (uint32_t i = 0; i < KEYRING_KEYS_MAX; i++) {
        derive(s, i, 'f', key);
        if (sodium_memcmp(key, s->key, sizeof key) == 0)
            s->key_generation = generation;
    }
    sodium_memzero(key, sizeof key);
    return s->key_generation != generation;
}

static int take_frame(struct seal *s, uint8_t *in, size_t n, size_t *used, struct bytes *frame)
{
    uint8_t count[crypto_aead_chacha20poly1305_NPUBBYTES], *body;
    size_t length;

    if (n < LENGTH_BYTES)
        return DFS_ESHORT;
    if (!s->by_key_file && keyring_enforced()) /* the key was optional at the handshake: the dialler has to prove it now */
        return DFS_ECLOSED;
    if (seal_has_lost_key(s))
        return DFS_ECLOSED;
    length = be32_get(in);
    if (length == 0 || length > (s->frames == 0 ? SEAL_FIRST_FRAME_MAX : SEAL_FRAME_MAX))
        return DFS_EPROTO;
    if (n < LENGTH_BYTES + length + TAG_BYTES)
        return DFS_ESHORT;
    body = in + LENGTH_BYTES;
    be64_put(count, s->frames++);
    if (crypto_aead_chacha20poly1305_decrypt_detached(body, NULL, body, length, body + length, NULL, 0, count, s->key) != 0)
        return DFS_EPROTO;
    *frame = bytes_of(body, length);
    *used = LENGTH_BYTES + length + TAG_BYTES;
    return 0;
}

int seal_receive(struct seal *s, uint8_t *in, size_t n, size_t *used, struct bytes *frame, struct codec *out)
{
    if (n == 0)
        return DFS_ESHORT;
    if (s->state == SEAL_RECEIVES)
        return take_frame(s, in, n, used, frame);
    if (s->state == SEAL_SENDS || memcmp(in, MAGIC, min_u64(n, NONCE_AT)) != 0)
        return DFS_EPROTO;
    if (n < SEAL_HELLO_BYTES)
        return DFS_ESHORT;
    *frame = BYTES_NONE;
    *used = SEAL_HELLO_BYTES;
    return take_hello(s, in, out);
}

void seal_send(struct seal *s, struct bytes frame, struct codec *out)
{
    uint8_t count[crypto_aead_chacha20poly1305_NPUBBYTES], tag[TAG_BYTES], *body;

    CHECK(s->state == SEAL_SENDS && frame.n != 0 && frame.n <= SEAL_FRAME_MAX);
    codec_bytes(out, &frame);
    if (out->rc != 0)
        return;
    body = out->out + out->n - frame.n;
    be64_put(count, s->frames++);
    crypto_aead_chacha20poly1305_encrypt_detached(body, tag, NULL, body, frame.n, NULL, 0, NULL, count, s->key);
    codec_append(out, bytes_of(tag, sizeof tag));
}
