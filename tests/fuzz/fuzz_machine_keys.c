/* Any bytes as a token, as dfs.key, as a vault, as a founder's status, and as each message between a machine and a master.
 * Those are also put into genuine boxes, so that the input reaches the decoders behind them. */
#include <sodium.h>
#include <stdlib.h>

#include "cli/machine/first_contact.h"
#include "master/machines/grant.h"
#include "master/machines/vault.h"
#include "needle/check.h"
#include "needle/crc.h"

#define INPUT_MAX 8192u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const uint8_t token[TOKEN_BYTES] = {1}, challenge[GRANT_CHALLENGE_BYTES] = {2}, nonce[crypto_box_NONCEBYTES] = {3};
static struct dfs_key own;
static struct grant grant;
static struct vault vault;

static void parse_token(struct bytes in)
{
    static struct join_token parsed;
    char *text = calloc(1, in.n + 1);

    CHECK(text != NULL);
    memcpy(text, in.p, in.n);
    if (join_token_parse(text, &parsed) == 0)
        CHECK(parsed.id != 0 && parsed.role < MACHINE_ROLES && parsed.masters[0] != '\0');
    free(text);
}

static void decode_file(struct bytes in)
{
    static struct dfs_key k;
    struct codec file = {0}, again = secret_writer();

    codec_append(&file, in);
    codec_u32(&file, &(uint32_t){crc32c(0, in.p, in.n)});
    if (dfs_key_decode(codec_written(&file), &k) == 0) {
        dfs_key_encode(&k, &again);
        CHECK(bytes_eq(codec_written(&again), codec_written(&file)));
    }
    codec_release(&file);
    secret_writer_release(&again);
}

static void read_offer(struct bytes in)
{
    json_t *status = json_loadb(in.p, in.n, 0, NULL);
    struct founder_offer offer;
    struct codec box = {0};

    if (founder_offer_read(status, &offer)) { /* it may be a weak public key, for which there is no box */
        grant_init(&grant, &own.shared, MACHINE_MASTER, 0);
        grant_box(&grant, challenge, &own, offer.public_key, &box);
        CHECK((box.rc == 0) == (box.n != 0) && strlen(offer.expects_key_from) < in.n);
    }
    codec_release(&box);
    json_decref(status);
}

static void open_forgeries(struct bytes in)
{
    const struct known_master *sender;

    CHECK(grant_unseal(in, &own, &grant) != 0 && grant_unbox(in, challenge, &own, &sender, &grant) != 0);
    CHECK(join_request_open(in, token, &(struct applicant){0}) != 0 && join_response_open(in, token, &own, &grant) != 0);
    CHECK(vault_open(in, &own, &vault) != 0);
}

static void open_boxes(struct bytes in)
{
    static uint8_t box[sizeof nonce + INPUT_MAX + crypto_box_SEALBYTES];
    uint8_t key[TOKEN_BYTES];
    struct codec sealed = {0};
    struct bytes content = bytes_of(box + sizeof nonce, in.n + crypto_secretbox_MACBYTES);

    CHECK(crypto_box_seal(box, (const uint8_t *)in.p, in.n, own.public_key) == 0);
    if (grant_unseal(bytes_of(box, in.n + crypto_box_SEALBYTES), &own, &grant) == 0)
        CHECK((grant.removed_s == 0) == (grant.shared.keys.count != 0));

    memcpy(box, nonce, sizeof nonce);
    join_token_derive(token, TOKEN_KEY_OF_REQUEST, key);
    crypto_secretbox_easy(box + sizeof nonce, (const uint8_t *)in.p, in.n, nonce, key);
    (void)join_request_open(bytes_of(box, sizeof nonce + content.n), token, &(struct applicant){0});
    CHECK(join_response_open(bytes_of(box, sizeof nonce + content.n), token, &own, &grant) != 0);

    crypto_kdf_derive_from_key(key, sizeof key, 1, "dfsvault", own.shared.keys.keys[0]);
    crypto_secretbox_easy(box + sizeof nonce, (const uint8_t *)in.p, in.n, nonce, key);
    codec_u32(&sealed, &(uint32_t){0});
    codec_append(&sealed, bytes_of(nonce, sizeof nonce));
    codec_bytes(&sealed, &content);
    if (vault_open(codec_written(&sealed), &own, &vault) == 0)
        CHECK(vault.shared.keys.count != 0 && vault.token_count <= VAULT_TOKENS_MAX);
    codec_release(&sealed);
}

/* The same grant must come out of a fetch and out of a join. */
static void open_grants(struct bytes in)
{
    static uint8_t plain[sizeof challenge + MACHINE_KEY_BYTES + INPUT_MAX + crypto_box_SEALBYTES];
    static uint8_t box[MACHINE_KEY_BYTES + sizeof nonce + crypto_box_MACBYTES + sizeof plain];
    static struct grant joined;
    const struct known_master *sender;
    uint8_t key[TOKEN_BYTES], *fetch_box = mempcpy(mempcpy(box, own.public_key, MACHINE_KEY_BYTES), nonce, sizeof nonce);
    size_t n = sizeof challenge + MACHINE_KEY_BYTES + in.n;

    memcpy(mempcpy(mempcpy(plain, challenge, sizeof challenge), own.public_key, MACHINE_KEY_BYTES), in.p, in.n);
    CHECK(crypto_box_easy(fetch_box, plain, n, nonce, own.public_key, own.secret_key) == 0);
    if (grant_unbox(bytes_of(box, (size_t)(fetch_box - box) + crypto_box_MACBYTES + n), challenge, &own, &sender, &grant) != 0)
        return;
    CHECK(sender == own.shared.masters && crypto_box_seal(plain, (const uint8_t *)in.p, in.n, own.public_key) == 0);
    n = in.n + crypto_box_SEALBYTES;
    join_token_derive(token, TOKEN_KEY_OF_RESPONSE, key);
    crypto_secretbox_easy(mempcpy(box, nonce, sizeof nonce), plain, n, nonce, key);
    CHECK(join_response_open(bytes_of(box, sizeof nonce + crypto_secretbox_MACBYTES + n), token, &own, &joined) == 0);
    CHECK(joined.role == grant.role && joined.shared.generation == grant.shared.generation);
}

/* A master's box for another master must not pass as one from that master. */
static void reflect_box(void)
{
    static struct dfs_key a, b;
    const struct known_master *sender;
    struct codec box = {0};

    dfs_key_init(&a, MACHINE_MASTER);
    dfs_key_init(&b, MACHINE_MASTER);
    a.shared.master_count = b.shared.master_count = 1;
    memcpy(a.shared.masters[0].public_key, b.public_key, MACHINE_KEY_BYTES);
    memcpy(b.shared.masters[0].public_key, a.public_key, MACHINE_KEY_BYTES);
    grant_init(&grant, &own.shared, MACHINE_MASTER, 0);
    grant_box(&grant, challenge, &a, b.public_key, &box);
    CHECK(grant_unbox(codec_written(&box), challenge, &b, &sender, &grant) == 0);
    memcpy(box.out, b.public_key, MACHINE_KEY_BYTES);
    CHECK(grant_unbox(codec_written(&box), challenge, &a, &sender, &grant) != 0);
    codec_release(&box);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes in = bytes_of(data, min_u64(size, INPUT_MAX));

    if (size == 0)
        return 0;
    if (own.shared.generation == 0) {
        CHECK(sodium_init() >= 0);
        dfs_key_init(&own, MACHINE_MASTER);
        dfs_key_generate(&own);
        own.shared.master_count = 1;
        memcpy(own.shared.masters[0].public_key, own.public_key, MACHINE_KEY_BYTES);
        reflect_box();
    }
    parse_token(in);
    decode_file(in);
    read_offer(in);
    open_forgeries(in);
    open_boxes(in);
    open_grants(in);
    return 0;
}
