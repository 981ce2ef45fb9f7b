#include "gateway/map/peer/replay_filter.h"

#include <sodium.h>
#include <stdlib.h>

#include "net/sys/rand.h"

#define SLOTS (2 * (size_t)REPLAY_WINDOW_MESSAGES) /* of a table, which has open addressing, and 0 in a free slot */

void replay_filter_init(struct replay_filter *f)
{
    *f = (struct replay_filter){.window = rand_u64() / 2 + REPLAY_WINDOW_UNKNOWN + 2};
    pthread_mutex_init(&f->lock, NULL);
    rand_bytes(f->hash_key, sizeof f->hash_key);
}

void replay_filter_release(struct replay_filter *f)
{
    free(f->tables);
    f->tables = NULL;
    pthread_mutex_destroy(&f->lock);
}

static uint64_t *table_of(const struct replay_filter *f, uint64_t window)
{
    return f->tables + window % 2 * SLOTS;
}

/* The slot that has the hash, or else a free one. */
static uint64_t *find(uint64_t *table, uint64_t hash)
{
    size_t i = hash % SLOTS;

    while (table[i] != 0 && table[i] != hash)
        i = (i + 1) % SLOTS;
    return &table[i];
}

static bool admit_locked(struct replay_filter *f, uint64_t window, struct bytes id)
{
    uint8_t digest[crypto_shorthash_BYTES];

    static_assert(sizeof f->hash_key == crypto_shorthash_KEYBYTES, "senders choose the ids, so the hash has a key");
    if (window != f->window && window != f->window - 1)
        return false;
    if (f->tables == NULL)
        f->tables = calloc(2 * SLOTS, sizeof *f->tables);
    if (f->tables == NULL)
        return false;
    crypto_shorthash(digest, (const uint8_t *)id.p, id.n, f->hash_key);
    uint64_t hash = max_u64(be64_get(digest), 1);
    uint64_t *slot = find(table_of(f, f->window), hash);
    if (*slot != 0 || *find(table_of(f, f->window - 1), hash) != 0)
        return false;
    *slot = hash;
    f->count++;
    if (f->count == REPLAY_WINDOW_MESSAGES) {
        f->window++;
        f->count = 0;
        memset(table_of(f, f->window), 0, SLOTS * sizeof *f->tables);
    }
    return true;
}

bool replay_filter_admit(struct replay_filter *f, uint64_t window, struct bytes id)
{
    pthread_mutex_lock(&f->lock);
    bool is_new = admit_locked(f, window, id);
    pthread_mutex_unlock(&f->lock);
    return is_new;
}
