/* Seals and opens the vault. */
#include "master/machines/vault.h"

#include <sodium.h>

#include "needle/err.h"
#include "net/sys/rand.h"

#define ENVELOPE_BYTES (KEYRING_KEY_BYTES + crypto_box_SEALBYTES)

struct sealed_vault {
    uint32_t envelope_count;
    uint8_t envelopes[MACHINE_MASTERS_MAX][ENVELOPE_BYTES];
    uint8_t nonce[crypto_secretbox_NONCEBYTES];
    struct bytes box;
};

static void code_sealed(struct codec *c, struct sealed_vault *s)
{
    codec_count(c, &s->envelope_count, MACHINE_MASTERS_MAX);
    codec_array(c, s->envelopes, s->envelope_count * sizeof s->envelopes[0]);
    codec_array(c, s->nonce, sizeof s->nonce);
    codec_bytes(c, &s->box);
    codec_require(c, s->box.n >= crypto_secretbox_MACBYTES && s->box.n <= DFS_KEY_BYTES_MAX);
}

static void code_vault(struct codec *c, struct vault *v)
{
    shared_secrets_code(c, &v->shared);
    codec_bool(c, &v->needs_rotation);
    codec_count(c, &v->token_count, VAULT_TOKENS_MAX);
    for (struct vault_token *t = v->tokens; t < v->tokens + v->token_count; t++) {
        codec_array(c, t->secret, sizeof t->secret);
        codec_u8(c, &t->role);
        codec_u32(c, &t->uses_left);
        codec_u64(c, &t->expires_s);
        codec_require(c, t->role < MACHINE_ROLES);
    }
    codec_require(c, v->shared.keys.count != 0);
}

static void derive(const uint8_t cluster_key[KEYRING_KEY_BYTES], uint8_t out[crypto_secretbox_KEYBYTES])
{
    crypto_kdf_derive_from_key(out, crypto_secretbox_KEYBYTES, 1, "dfsvault", cluster_key);
}

/* A public key for which no box can be made gets no envelope. */
void vault_seal(const struct vault *v, struct codec *out)
{
    const uint8_t *newest = v->shared.keys.keys[v->shared.phase == KEY_STAGED];
    uint8_t key[crypto_secretbox_KEYBYTES], box[DFS_KEY_BYTES_MAX];
    struct sealed_vault sealed = {0};
    struct codec plain = secret_writer();
    struct vault copy = *v;

    for (const struct known_master *m = v->shared.masters; m < v->shared.masters + v->shared.master_count; m++)
        sealed.envelope_count +=
            crypto_box_seal(sealed.envelopes[sealed.envelope_count], newest, KEYRING_KEY_BYTES, m->public_key) == 0;
    code_vault(&plain, &copy);
    derive(newest, key);
    rand_bytes(sealed.nonce, sizeof sealed.nonce);
    if (plain.rc == 0) {
        crypto_secretbox_easy(box, plain.out, plain.n, sealed.nonce, key);
        sealed.box = bytes_of(box, plain.n + crypto_secretbox_MACBYTES);
        code_sealed(out, &sealed);
    } else {
        out->rc = plain.rc;
    }
    secret_writer_release(&plain);
    sodium_memzero(key, sizeof key);
    sodium_memzero(&copy, sizeof copy);
}

static int open_with(const struct sealed_vault *s, const uint8_t cluster_key[KEYRING_KEY_BYTES], struct vault *out)
{
    uint8_t key[crypto_secretbox_KEYBYTES], plain[DFS_KEY_BYTES_MAX];
    struct codec c = {.rc = DFS_EDENIED};

    derive(cluster_key, key);
    if (crypto_secretbox_open_easy(plain, (const uint8_t *)s->box.p, s->box.n, s->nonce, key) == 0) {
        c = codec_reader(bytes_of(plain, s->box.n - crypto_secretbox_MACBYTES));
        code_vault(&c, out);
    }
    sodium_memzero(key, sizeof key);
    sodium_memzero(plain, sizeof plain);
    return c.rc;
}

int vault_open(struct bytes sealed, const struct dfs_key *own, struct vault *out)
{
    struct codec c = codec_reader(sealed);
    struct sealed_vault s;
    uint8_t key[KEYRING_KEY_BYTES];
    int rc = DFS_EDENIED;

    memset(out, 0, sizeof *out);
    code_sealed(&c, &s);
    if (c.rc != 0)
        return c.rc;
    for (uint32_t i = 0; rc == DFS_EDENIED && i < own->shared.keys.count; i++)
        rc = open_with(&s, own->shared.keys.keys[i], out);
    for (uint32_t i = 0; rc == DFS_EDENIED && i < s.envelope_count; i++)
        if (crypto_box_seal_open(key, s.envelopes[i], ENVELOPE_BYTES, own->public_key, own->secret_key) == 0)
            rc = open_with(&s, key, out);
    sodium_memzero(key, sizeof key);
    return rc;
}
