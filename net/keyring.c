#include "net/keyring.h"

#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"

static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static struct keyring *ring; /* from sodium_malloc(), which sets MADV_DONTDUMP; never freed */
static atomic_uint key_count, generation;
static atomic_bool optional, generated;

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
    generation++;
    pthread_rwlock_unlock(&lock);
    return 0;
}

void keyring_get(struct keyring *out)
{
    pthread_rwlock_rdlock(&lock);
    *out = *ring;
    pthread_rwlock_unlock(&lock);
}

uint32_t keyring_count(void)
{
    return atomic_load(&key_count);
}

uint32_t keyring_generation(void)
{
    return atomic_load(&generation);
}

uint32_t keyring_count_shared(const struct keyring *k)
{
    uint32_t shared = 0;

    pthread_rwlock_rdlock(&lock);
    for (uint32_t theirs = 0; theirs < k->count; theirs++)
        for (uint32_t ours = 0; ours < ring->count; ours++)
            shared += sodium_memcmp(k->keys[theirs], ring->keys[ours], KEYRING_KEY_BYTES) == 0;
    pthread_rwlock_unlock(&lock);
    return shared;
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

size_t keyring_tags(struct bytes text, uint8_t out[KEYRING_KEYS_MAX * KEYRING_TAG_BYTES])
{
    size_t n = 0;

    pthread_rwlock_rdlock(&lock);
    for (uint32_t key = 0; key < ring->count; key++, n += KEYRING_TAG_BYTES)
        derive_locked(key, text, out + n, KEYRING_TAG_BYTES);
    pthread_rwlock_unlock(&lock);
    return n;
}

const char *keyring_id_of(const uint8_t key[KEYRING_KEY_BYTES], char out[KEYRING_ID_TEXT])
{
    static const uint8_t purpose[] = "dfs key id";
    uint8_t id[crypto_generichash_BYTES_MIN];

    crypto_generichash(id, sizeof id, purpose, sizeof purpose - 1, key, KEYRING_KEY_BYTES);
    snprintf(out, KEYRING_ID_TEXT, "%02x%02x-%02x%02x", id[0], id[1], id[2], id[3]);
    return out;
}

const char *keyring_id(uint32_t key, char out[KEYRING_ID_TEXT])
{
    pthread_rwlock_rdlock(&lock);
    keyring_id_of(ring->keys[min_u64(key, ring->count - 1)], out);
    pthread_rwlock_unlock(&lock);
    return out;
}

void keyring_set_generated(bool on)
{
    atomic_store(&generated, on);
}

bool keyring_is_generated(void)
{
    return atomic_load(&generated);
}

void keyring_set_optional(bool on)
{
    atomic_store(&optional, on);
}

bool keyring_enforced(void)
{
    return keyring_count() != 0 && !atomic_load(&optional);
}
