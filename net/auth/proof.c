/* Makes and checks proofs of the cluster key. */
#include "net/auth/proof.h"

#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "net/clock/cluster_clock.h"
#include "net/clock/credential_time.h"
#include "net/keyring.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"
#include "net/text/number_text.h"

#define TIME_BYTES 8u
#define DIGEST_BYTES 16u
#define FIXED_BYTES (TIME_BYTES + DIGEST_BYTES)
#define TAGS_BYTES_MAX (KEYRING_KEYS_MAX * KEYRING_TAG_BYTES)
#define HEX_MAX (2 * (FIXED_BYTES + TAGS_BYTES_MAX))
static_assert(PROOF_TEXT_MAX >= HEX_MAX + sizeof " 65535 ," + 2 * ADDR_HOST_MAX + PROOF_NODES_TEXT_MAX, "a proof fits");

/* ---- node ids that challenges have named ---- */

#define LEARNED_MAX 256u /* a forgotten id costs one more challenge */

static pthread_mutex_t learned_lock = PTHREAD_MUTEX_INITIALIZER;
static struct learned_node {
    uint32_t address, id;
} learned[LEARNED_MAX]; /* the newest first */
static atomic_uint learned_count;

static uint32_t address_digest(const struct addr *to, uint16_t port)
{
    const char *name = addr_name(to);

    return crc32c(crc32c(0, &port, sizeof port), name, strlen(name));
}

bool proof_learn_node(const struct addr *to, uint16_t port, struct bytes node)
{
    uint32_t at = 0;
    uint64_t id;

    if (keyring_count() == 0 || !bytes_u64(node, &id) || id > UINT32_MAX)
        return false;
    struct learned_node entry = {address_digest(to, port), (uint32_t)id};
    pthread_mutex_lock(&learned_lock);
    while (at < learned_count && at < LEARNED_MAX - 1 && memcmp(&learned[at], &entry, sizeof entry) != 0)
        at++;
    memmove(learned + 1, learned, at * sizeof entry);
    learned[0] = entry;
    learned_count += at == learned_count;
    pthread_mutex_unlock(&learned_lock);
    return true;
}

/* Appends the node ids learned for the address (several behind a load balancer) to a host list, and returns its new end. */
static char *put_learned_nodes(char *end, const struct addr *to, uint16_t port)
{
    if (learned_count == 0)
        return end;
    uint32_t address = address_digest(to, port);
    pthread_mutex_lock(&learned_lock);
    for (uint32_t i = 0, named = 0; i < learned_count && named < PROOF_NODES_MAX; i++) {
        if (learned[i].address != address)
            continue;
        end = stpcpy(end, ",#");
        end += number_text_u64(learned[i].id, end);
        named++;
    }
    pthread_mutex_unlock(&learned_lock);
    *end = '\0';
    return end;
}

/* ---- tags ---- */

/* Returns the length of the tags.  Each part is hashed with a newline, which only fixed-length parts may contain. */
static size_t tag_parts(const struct bytes *parts, size_t count, uint8_t out[TAGS_BYTES_MAX])
{
    uint8_t digest[crypto_generichash_BYTES];
    crypto_generichash_state state;

    crypto_generichash_init(&state, NULL, 0, sizeof digest);
    for (size_t i = 0; i < count; i++) {
        crypto_generichash_update(&state, (const uint8_t *)parts[i].p, parts[i].n);
        crypto_generichash_update(&state, (const uint8_t *)"\n", 1);
    }
    crypto_generichash_final(&state, digest, sizeof digest);
    return keyring_tags(bytes_of(digest, sizeof digest), out);
}

static size_t tag_request(const uint8_t fixed[FIXED_BYTES], struct bytes destination, const struct proof_request *q,
                          uint8_t out[TAGS_BYTES_MAX])
{
    uint8_t length[8];

    be64_put(length, q->body_bytes);
    const struct bytes parts[] = {BYTES_LIT("dfsproof"), bytes_of(fixed, FIXED_BYTES), bytes_of(length, sizeof length),
                                  destination, q->method, q->path, q->query};
    return tag_parts(parts, ARRAY_LEN(parts), out);
}

static void digest_body(struct bytes body, uint8_t out[DIGEST_BYTES])
{
    crypto_generichash(out, DIGEST_BYTES, (const uint8_t *)body.p, body.n, NULL, 0);
}

/* ---- making ---- */

size_t proof_make(const struct proof_request *q, const struct addr *to, uint16_t port, const struct bytes *body,
                  char out[PROOF_TEXT_MAX])
{
    uint8_t proof[FIXED_BYTES + TAGS_BYTES_MAX] = {0};
    char destination[PROOF_TEXT_MAX - HEX_MAX];

    if (keyring_count() == 0)
        return 0;
    char *end = stpcpy(destination + number_text_u64(port, destination), " ");
    if (to->name[0] != '\0' && strcmp(to->name, to->host) != 0)
        end = stpcpy(stpcpy(end, to->name), ",");
    end = put_learned_nodes(stpcpy(end, to->host), to, port);
    be64_put(proof, cluster_clock_proof_s());
    if (body != NULL)
        digest_body(*body, proof + TIME_BYTES);
    size_t n = FIXED_BYTES + tag_request(proof, bytes_of(destination, (size_t)(end - destination)), q, proof + FIXED_BYTES);
    sodium_bin2hex(out, PROOF_TEXT_MAX, proof, n);
    return (size_t)(stpcpy(stpcpy(out + 2 * n, " "), destination) - out);
}

/* ---- checking ---- */

struct decoded {
    uint8_t bytes[FIXED_BYTES + TAGS_BYTES_MAX];
    struct bytes tags;
};

static bool decode(struct bytes hex, struct decoded *out)
{
    size_t n;

    if (hex.n == 0 || sodium_hex2bin(out->bytes, sizeof out->bytes, hex.p, hex.n, NULL, &n, NULL) != 0 || n <= FIXED_BYTES)
        return false;
    out->tags = bytes_of(out->bytes + FIXED_BYTES, n - FIXED_BYTES);
    return out->tags.n % KEYRING_TAG_BYTES == 0;
}

/* A proof is valid if one of its tags was made with one of our keys. */
static enum proof_verdict verify_tags(const struct decoded *given, const uint8_t *own, size_t own_n)
{
    uint64_t made_s = be64_get(given->bytes);
    bool right = false;

    for (size_t g = 0; g < given->tags.n; g += KEYRING_TAG_BYTES)
        for (size_t o = 0; o < own_n; o += KEYRING_TAG_BYTES)
            right |= sodium_memcmp(given->tags.p + g, own + o, KEYRING_TAG_BYTES) == 0;
    if (!right)
        return PROOF_WRONG;
    if (clock_distance(made_s, clock_wall_s()) <= PROOF_GOOD_S)
        return PROOF_GOOD;
    struct credential_dates dates = {.issued_s = made_s, .expires_s = UINT64_MAX};

    if (clock_distance(made_s, credential_time_s(clock_wall_s(), dates)) <= PROOF_GOOD_S)
        return PROOF_GOOD;
    /* Tools on this machine have only its system clock. */
    return clock_distance(made_s, clock_system_s()) <= PROOF_GOOD_S ? PROOF_GOOD : PROOF_STALE;
}

enum proof_verdict proof_check(struct bytes shown, const struct proof_request *q, struct proof_destination *to)
{
    struct bytes destination = shown, hex, port;
    uint8_t own[TAGS_BYTES_MAX];
    struct decoded given;
    uint64_t number;

    if (keyring_count() == 0 || shown.n == 0)
        return PROOF_MISSING;
    if (!bytes_split(&destination, ' ', &hex) || !decode(hex, &given))
        return PROOF_WRONG;
    struct bytes hosts = destination;
    if (!bytes_split(&hosts, ' ', &port) || hosts.n == 0 || !bytes_u64(port, &number) || number > UINT16_MAX)
        return PROOF_WRONG;
    *to = (struct proof_destination){hosts, (uint16_t)number};
    return verify_tags(&given, own, tag_request(given.bytes, destination, q, own));
}

bool proof_fits_body(struct bytes shown, struct bytes body)
{
    uint8_t own[DIGEST_BYTES];
    struct decoded given;
    struct bytes hex;

    if (shown.n == 0 || !bytes_split(&shown, ' ', &hex) || !decode(hex, &given) ||
        sodium_is_zero(given.bytes + TIME_BYTES, DIGEST_BYTES))
        return true;
    digest_body(body, own);
    return memcmp(own, given.bytes + TIME_BYTES, DIGEST_BYTES) == 0;
}
