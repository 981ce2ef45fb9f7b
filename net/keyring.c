#include "net/keyring.h"

#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define TIME_BYTES 8u
#define TAG_BYTES 16u
#define PROOF_BYTES_MAX (TIME_BYTES + KEYRING_KEYS_MAX * TAG_BYTES)
_Static_assert(PROOF_TEXT_MAX == 2 * PROOF_BYTES_MAX + 1, "a proof is written in hex");

static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static struct keyring *ring; /* from sodium_malloc(), which says MADV_DONTDUMP; for the life of the process */
static atomic_uint key_count;

int keyring_set(const struct keyring *k)
{
    CHECK(k->count >= 1 && k->count <= KEYRING_KEYS_MAX);
    if (ring == NULL && sodium_init() >= 0)
        ring = sodium_malloc(sizeof *ring);
    if (ring == NULL)
        return DFS_ENOMEM;
    pthread_rwlock_wrlock(&lock);
    *ring = *k;
    atomic_store(&key_count, k->count);
    pthread_rwlock_unlock(&lock);
    return 0;
}

uint32_t keyring_count(void)
{
    return atomic_load(&key_count);
}

static void derive_locked(uint32_t key, struct bytes text, uint8_t *out, size_t n)
{
    crypto_generichash(out, n, (const uint8_t *)text.p, text.n, ring->keys[min_u64(key, ring->count - 1)], KEYRING_KEY_BYTES);
}

void keyring_derive(uint32_t key, struct bytes text, uint8_t out[KEYRING_KEY_BYTES])
{
    pthread_rwlock_rdlock(&lock);
    derive_locked(key, text, out, KEYRING_KEY_BYTES);
    pthread_rwlock_unlock(&lock);
}

/* ---- proofs ---- */

/* Returns the length.  Each part is hashed with a line end, which only the first, of fixed length, may contain. */
static size_t prove(uint64_t time_s, struct bytes method, struct bytes path, struct bytes query, uint8_t out[PROOF_BYTES_MAX])
{
    uint8_t digest[crypto_generichash_BYTES];
    crypto_generichash_state state;
    size_t n = TIME_BYTES;

    be64_put(out, time_s);
    const struct bytes parts[] = {bytes_of(out, TIME_BYTES), method, path, query};
    crypto_generichash_init(&state, NULL, 0, sizeof digest);
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        crypto_generichash_update(&state, (const uint8_t *)parts[i].p, parts[i].n);
        crypto_generichash_update(&state, (const uint8_t *)"\n", 1);
    }
    crypto_generichash_final(&state, digest, sizeof digest);
    pthread_rwlock_rdlock(&lock);
    for (uint32_t key = 0; key < ring->count; key++, n += TAG_BYTES)
        derive_locked(key, bytes_of(digest, sizeof digest), out + n, TAG_BYTES);
    pthread_rwlock_unlock(&lock);
    return n;
}

size_t proof_make(struct bytes method, struct bytes target, char out[PROOF_TEXT_MAX])
{
    struct bytes path = target, query = BYTES_NONE;
    uint8_t proof[PROOF_BYTES_MAX];

    if (keyring_count() == 0)
        return 0;
    const char *mark = memchr(target.p, '?', target.n);
    if (mark != NULL) {
        path.n = (size_t)(mark - target.p);
        query = bytes_of(mark + 1, target.n - path.n - 1);
    }
    size_t n = prove(clock_wall_s(), method, path, query, proof);
    sodium_bin2hex(out, PROOF_TEXT_MAX, proof, n);
    return 2 * n;
}

enum proof_verdict proof_check(struct bytes proof, struct bytes method, struct bytes path, struct bytes query)
{
    uint8_t given[PROOF_BYTES_MAX], own[PROOF_BYTES_MAX];
    size_t given_n;
    bool right = false;

    if (proof.n == 0 || keyring_count() == 0)
        return PROOF_MISSING;
    if (sodium_hex2bin(given, sizeof given, proof.p, proof.n, NULL, &given_n, NULL) != 0 || given_n % TAG_BYTES != TIME_BYTES)
        return PROOF_WRONG;
    uint64_t made_s = be64_get(given), now_s = clock_wall_s();
    size_t own_n = prove(made_s, method, path, query, own);
    for (size_t g = TIME_BYTES; g < given_n; g += TAG_BYTES)
        for (size_t o = TIME_BYTES; o < own_n; o += TAG_BYTES)
            right |= sodium_memcmp(given + g, own + o, TAG_BYTES) == 0;
    if (!right)
        return PROOF_WRONG;
    return (made_s > now_s ? made_s - now_s : now_s - made_s) <= PROOF_GOOD_S ? PROOF_GOOD : PROOF_STALE;
}
