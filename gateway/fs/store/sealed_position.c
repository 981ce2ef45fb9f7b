/* The tag is a keyed hash of the fields, and also the nonce of their key stream, as in SIV. */
#include "gateway/fs/store/sealed_position.h"

#include <sodium.h>

#include "gateway/fs/store/store.h"

#define KEY_PURPOSE "fs undo positions"
#define FIELD_BYTES sizeof(uint64_t)
#define PLAIN_BYTES (3 * FIELD_BYTES)

/* A store without partitions has no other holder to agree with. */
static bool get_keys(const struct fs_txn *t, struct partitions_keys *out)
{
    struct partitions *partitions = (struct partitions *)t->holder->store->partitions; /* only their lock is written */

    *out = (struct partitions_keys){0};
    return partitions == NULL || partitions_keys_for(partitions, KEY_PURPOSE, out);
}

/* It is never 0. */
static uint64_t tag_of(const uint8_t *key, const Fs__Position *p)
{
    uint8_t plain[PLAIN_BYTES], hash[crypto_generichash_BYTES_MIN];

    be64_put(plain, p->time_ms);
    be64_put(plain + FIELD_BYTES, p->number);
    be64_put(plain + 2 * FIELD_BYTES, p->until_number);
    crypto_generichash(hash, sizeof hash, plain, sizeof plain, key, crypto_generichash_KEYBYTES);
    return be64_get(hash) | 1;
}

/* The input of this hash is shorter than that of a tag, so the two are independent. */
static void apply_key_stream(const uint8_t *key, uint64_t tag, Fs__Position *p)
{
    uint8_t nonce[FIELD_BYTES], stream[PLAIN_BYTES];

    be64_put(nonce, tag);
    crypto_generichash(stream, sizeof stream, nonce, sizeof nonce, key, crypto_generichash_KEYBYTES);
    p->time_ms ^= be64_get(stream);
    p->number ^= be64_get(stream + FIELD_BYTES);
    p->until_number ^= be64_get(stream + 2 * FIELD_BYTES);
}

int fs_position_seal(const struct fs_txn *t, Fs__Position *p)
{
    struct partitions_keys keys;

    if (!get_keys(t, &keys))
        return DFS_EUNAVAILABLE;
    p->census_feed = tag_of(keys.current, p);
    apply_key_stream(keys.current, p->census_feed, p);
    sodium_memzero(&keys, sizeof keys);
    return 0;
}

static bool unseal_with(const uint8_t *key, Fs__Position *p)
{
    Fs__Position plain = *p;

    apply_key_stream(key, p->census_feed, &plain);
    if (tag_of(key, &plain) != p->census_feed)
        return false;
    *p = plain;
    p->census_feed = 0;
    return true;
}

int fs_position_unseal(const struct fs_txn *t, Fs__Position *p)
{
    struct partitions_keys keys;

    if (p->census_feed == 0)
        return 0;
    if (!get_keys(t, &keys))
        return DFS_EUNAVAILABLE;
    bool is_open = unseal_with(keys.current, p) || unseal_with(keys.other, p);

    sodium_memzero(&keys, sizeof keys);
    return is_open ? 0 : EINVAL;
}
