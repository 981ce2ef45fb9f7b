/* Derives pre-shared keys from the cluster keys. */
#include "net/tls/cluster_psk.h"

#include <stdio.h>

#include "net/keyring.h"
#include "net/sys/rand.h"

#define PREFIX         "dfs node "
#define PREFIX_BYTES   (sizeof PREFIX - 1)
#define IDENTITY_BYTES (sizeof PREFIX "91c2-07be 5be10a77" - 1)
static_assert(IDENTITY_BYTES < TLS_PSK_IDENTITY_MAX && KEYRING_KEY_BYTES == TLS_PSK_BYTES, "a derived key fits");

int cluster_psk_index(struct bytes identity)
{
    char id[KEYRING_ID_TEXT];

    for (uint32_t key = 0; identity.n == IDENTITY_BYTES && key < keyring_count(); key++)
        if (memcmp(identity.p + PREFIX_BYTES, keyring_id(key, id), sizeof id - 1) == 0)
            return (int)key;
    return -1;
}

/* Here and below, the keys may be replaced between reading an id and deriving the secret. */
void cluster_psk_make(uint32_t key, struct tls_psk *out)
{
    char id[KEYRING_ID_TEXT];
    uint32_t generation;

    do {
        generation = keyring_generation();
        snprintf(out->identity, sizeof out->identity, PREFIX "%s %08x", keyring_id(key, id), rand_u32());
        keyring_derive(key, bytes_str(out->identity), out->secret);
    } while (generation != keyring_generation());
}

bool cluster_psk_find(struct bytes identity, struct tls_psk *out)
{
    uint32_t generation;

    do {
        generation = keyring_generation();
        int key = cluster_psk_index(identity);
        if (key < 0 || memchr(identity.p, '\0', identity.n) != NULL)
            return false;
        keyring_derive((uint32_t)key, identity, out->secret);
    } while (generation != keyring_generation());
    snprintf(out->identity, sizeof out->identity, "%.*s", (int)IDENTITY_BYTES, identity.p);
    return true;
}
