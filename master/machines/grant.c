/* Makes and opens the boxes of libsodium that carry grants and joins. */
#include "master/machines/grant.h"

#include <sodium.h>

#include "needle/err.h"
#include "net/sys/rand.h"

#define NONCE_BYTES crypto_box_NONCEBYTES
#define MAC_BYTES   crypto_box_MACBYTES

static_assert(NONCE_BYTES == crypto_secretbox_NONCEBYTES && MAC_BYTES == crypto_secretbox_MACBYTES, "one size for both boxes");

void grant_init(struct grant *g, const struct shared_secrets *shared, uint8_t role, uint64_t removed_s)
{
    *g = (struct grant){.role = role, .removed_s = removed_s};
    if (removed_s == 0) {
        g->shared = *shared;
        return;
    }
    g->shared.generation = shared->generation;
    g->shared.master_count = shared->master_count;
    memcpy(g->shared.masters, shared->masters, sizeof shared->masters);
}

void grant_apply(const struct grant *g, struct dfs_key *k)
{
    k->role = g->role;
    k->removed_s = g->removed_s;
    k->shared = g->shared;
}

static void code_grant(struct codec *c, struct grant *g)
{
    codec_u8(c, &g->role);
    codec_u64(c, &g->removed_s);
    shared_secrets_code(c, &g->shared);
    codec_require(c, g->role < MACHINE_ROLES && (g->removed_s != 0) == (g->shared.keys.count == 0));
}

static void write_grant(const struct grant *g, struct codec *out)
{
    struct grant copy = *g;

    code_grant(out, &copy);
    sodium_memzero(&copy, sizeof copy);
}

static int read_grant(struct bytes in, struct grant *out)
{
    struct codec c = codec_reader(in);

    memset(out, 0, sizeof *out);
    code_grant(&c, out);
    return c.rc;
}

/* ---- without a sender ---- */

void grant_seal(const struct grant *g, const uint8_t to[MACHINE_KEY_BYTES], struct codec *out)
{
    struct codec plain = secret_writer();
    uint8_t box[GRANT_BYTES_MAX];

    write_grant(g, &plain);
    if (plain.rc == 0 && crypto_box_seal(box, plain.out, plain.n, to) == 0)
        codec_append(out, bytes_of(box, plain.n + crypto_box_SEALBYTES));
    else
        out->rc = plain.rc != 0 ? plain.rc : DFS_EINVAL;
    secret_writer_release(&plain);
}

int grant_unseal(struct bytes in, const struct dfs_key *own, struct grant *out)
{
    uint8_t plain[GRANT_BYTES_MAX];

    if (in.n < crypto_box_SEALBYTES || in.n > sizeof plain)
        return DFS_ECORRUPT;
    if (crypto_box_seal_open(plain, (const uint8_t *)in.p, in.n, own->public_key, own->secret_key) != 0)
        return DFS_EDENIED;
    int rc = read_grant(bytes_of(plain, in.n - crypto_box_SEALBYTES), out);

    sodium_memzero(plain, sizeof plain);
    return rc;
}

/* ---- from a master: its public key, a nonce, and a box of the challenge, the recipient and the grant ---- */

/* Both directions of a crypto_box have one key, so without the recipient a master could be given its own box for another one. */
void grant_box(const struct grant *g, const uint8_t challenge[GRANT_CHALLENGE_BYTES], const struct dfs_key *from,
               const uint8_t to[MACHINE_KEY_BYTES], struct codec *out)
{
    struct codec plain = secret_writer();
    uint8_t nonce[NONCE_BYTES], box[GRANT_BYTES_MAX];

    codec_append(&plain, bytes_of(challenge, GRANT_CHALLENGE_BYTES));
    codec_append(&plain, bytes_of(to, MACHINE_KEY_BYTES));
    write_grant(g, &plain);
    rand_bytes(nonce, sizeof nonce);
    if (plain.rc == 0 && crypto_box_easy(box, plain.out, plain.n, nonce, to, from->secret_key) == 0) {
        codec_append(out, bytes_of(from->public_key, MACHINE_KEY_BYTES));
        codec_append(out, bytes_of(nonce, sizeof nonce));
        codec_append(out, bytes_of(box, plain.n + MAC_BYTES));
    } else {
        out->rc = plain.rc != 0 ? plain.rc : DFS_EINVAL;
    }
    secret_writer_release(&plain);
}

int grant_unbox(struct bytes in, const uint8_t challenge[GRANT_CHALLENGE_BYTES], const struct dfs_key *own,
                const struct known_master **sender, struct grant *out)
{
    const size_t head = MACHINE_KEY_BYTES + NONCE_BYTES, prefix = GRANT_CHALLENGE_BYTES + MACHINE_KEY_BYTES;
    const size_t overhead = head + MAC_BYTES + prefix;
    const uint8_t *p = (const uint8_t *)in.p;
    uint8_t plain[GRANT_BYTES_MAX];
    int rc = DFS_EDENIED;

    if (in.n < overhead || in.n > sizeof plain)
        return DFS_ECORRUPT;
    *sender = shared_secrets_master(&own->shared, p);
    if (*sender != NULL && crypto_box_open_easy(plain, p + head, in.n - head, p + MACHINE_KEY_BYTES, p, own->secret_key) == 0 &&
        sodium_memcmp(plain, challenge, GRANT_CHALLENGE_BYTES) == 0 &&
        sodium_memcmp(plain + GRANT_CHALLENGE_BYTES, own->public_key, MACHINE_KEY_BYTES) == 0)
        rc = read_grant(bytes_of(plain + prefix, in.n - overhead), out);
    sodium_memzero(plain, sizeof plain);
    return rc;
}

/* ---- under a token: a nonce, and a secretbox under the key of that direction ---- */

/* Releases `plain`. */
static void box_under_token(struct codec *plain, const uint8_t token[TOKEN_BYTES], enum token_key which, struct codec *out)
{
    uint8_t key[TOKEN_BYTES], nonce[NONCE_BYTES], box[GRANT_BYTES_MAX];

    join_token_derive(token, which, key);
    rand_bytes(nonce, sizeof nonce);
    if (plain->rc == 0) {
        crypto_secretbox_easy(box, plain->out, plain->n, nonce, key);
        codec_append(out, bytes_of(nonce, sizeof nonce));
        codec_append(out, bytes_of(box, plain->n + MAC_BYTES));
    } else {
        out->rc = plain->rc;
    }
    sodium_memzero(key, sizeof key);
    codec_release(plain);
}

/* *out points into the buffer. */
static int open_under_token(struct bytes in, const uint8_t token[TOKEN_BYTES], enum token_key which,
                            uint8_t buffer[GRANT_BYTES_MAX], struct bytes *out)
{
    const uint8_t *p = (const uint8_t *)in.p;
    uint8_t key[TOKEN_BYTES];

    if (in.n < NONCE_BYTES + MAC_BYTES || in.n > GRANT_BYTES_MAX)
        return DFS_ECORRUPT;
    join_token_derive(token, which, key);
    int rc = crypto_secretbox_open_easy(buffer, p + NONCE_BYTES, in.n - NONCE_BYTES, p, key) == 0 ? 0 : DFS_EDENIED;

    sodium_memzero(key, sizeof key);
    *out = bytes_of(buffer, in.n - NONCE_BYTES - MAC_BYTES);
    return rc;
}

static void code_applicant(struct codec *c, struct applicant *a)
{
    codec_array(c, a->public_key, sizeof a->public_key);
    codec_text(c, a->name, sizeof a->name);
    codec_bool(c, &a->can_run_master);
}

void join_request_make(const struct applicant *a, const uint8_t token[TOKEN_BYTES], struct codec *out)
{
    struct applicant copy = *a;
    struct codec plain = {0};

    code_applicant(&plain, &copy);
    box_under_token(&plain, token, TOKEN_KEY_OF_REQUEST, out);
}

int join_request_open(struct bytes in, const uint8_t token[TOKEN_BYTES], struct applicant *out)
{
    uint8_t buffer[GRANT_BYTES_MAX];
    struct codec c = {.reads = true};

    c.rc = open_under_token(in, token, TOKEN_KEY_OF_REQUEST, buffer, &c.in);
    code_applicant(&c, out);
    return c.rc;
}

/* The grant is sealed as well, so that a token which is stolen later does not open a recorded response. */
void join_response_make(const struct grant *g, const uint8_t to[MACHINE_KEY_BYTES], const uint8_t token[TOKEN_BYTES],
                        struct codec *out)
{
    struct codec sealed = {0};

    grant_seal(g, to, &sealed);
    box_under_token(&sealed, token, TOKEN_KEY_OF_RESPONSE, out);
}

int join_response_open(struct bytes in, const uint8_t token[TOKEN_BYTES], const struct dfs_key *own, struct grant *out)
{
    uint8_t buffer[GRANT_BYTES_MAX];
    struct bytes sealed;
    int rc = open_under_token(in, token, TOKEN_KEY_OF_RESPONSE, buffer, &sealed);

    return rc != 0 ? rc : grant_unseal(sealed, own, out);
}
