/* Keeps only a hash of the token, so a comparison takes the same time for any guess, and a core dump does not have it. */
#include "net/auth/watchers.h"

#include <pthread.h>
#include <sodium.h>

#include "needle/err.h"
#include "net/auth/whitelist.h"
#include "net/sys/text_file.h"
#include "net/text/ascii.h"

#define CREDENTIALS_BYTES_MAX (2 * WATCH_TOKEN_BYTES_MAX)

struct token_hash {
    unsigned char bytes[crypto_hash_sha256_BYTES];
};

static struct {
    pthread_mutex_t lock;
    struct whitelist addresses;
    struct token_hash token;
    bool has_token;
} watchers = {.lock = PTHREAD_MUTEX_INITIALIZER};

static struct token_hash hash_of(struct bytes token)
{
    struct token_hash hash;

    crypto_hash_sha256(hash.bytes, (const unsigned char *)(token.n != 0 ? token.p : ""), token.n);
    return hash;
}

/* A secret that was made from a file often ends with a line break.  No header can carry that, or blanks around a bearer token.  A
 * byte order mark at its beginning is sent by some clients, and not by others.  So both sides are trimmed. */
int watchers_configure(const char *token, const char *addresses)
{
    struct bytes bare = text_trim(bytes_str(token));
    struct whitelist list;

    whitelist_init(&list);
    int rc = strlen(token) <= WATCH_TOKEN_BYTES_MAX ? whitelist_add(&list, bytes_str(addresses), NULL) : DFS_ETOOBIG;

    if (rc != 0)
        return rc;
    pthread_mutex_lock(&watchers.lock);
    whitelist_release(&watchers.addresses);
    watchers.addresses = list;
    watchers.token = hash_of(bare);
    watchers.has_token = bare.n != 0;
    pthread_mutex_unlock(&watchers.lock);
    return 0;
}

bool watchers_have_token(void)
{
    pthread_mutex_lock(&watchers.lock);
    bool has_token = watchers.has_token;

    pthread_mutex_unlock(&watchers.lock);
    return has_token;
}

/* The result is empty, or points into `authorization` or `decoded`. */
static struct bytes token_in(struct bytes authorization, char decoded[CREDENTIALS_BYTES_MAX])
{
    struct bytes scheme, user;
    size_t n;

    if (authorization.n == 0 || !bytes_split(&authorization, ' ', &scheme) || authorization.n == 0)
        return BYTES_NONE;
    struct bytes value = bytes_trim(authorization);

    if (bytes_ieq(scheme, BYTES_LIT("Bearer")))
        return value;
    if (!bytes_ieq(scheme, BYTES_LIT("Basic")) || sodium_base642bin((unsigned char *)decoded, CREDENTIALS_BYTES_MAX, value.p,
                                                                    value.n, NULL, &n, NULL, sodium_base64_VARIANT_ORIGINAL) != 0)
        return BYTES_NONE;
    struct bytes password = bytes_of(decoded, n);

    return bytes_split(&password, ':', &user) ? password : BYTES_NONE;
}

bool watchers_admit(const struct sockaddr *peer, struct bytes authorization)
{
    char decoded[CREDENTIALS_BYTES_MAX];
    struct token_hash given = hash_of(text_trim(token_in(authorization, decoded)));

    pthread_mutex_lock(&watchers.lock);
    bool has_token = watchers.has_token && sodium_memcmp(given.bytes, watchers.token.bytes, sizeof given.bytes) == 0;
    bool is_listed = watchers.addresses.n != 0 && whitelist_allows(&watchers.addresses, peer);

    pthread_mutex_unlock(&watchers.lock);
    return has_token || is_listed;
}
