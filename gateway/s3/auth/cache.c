/* All tables are direct-mapped: a new entry replaces the one in its slot. */
#include "gateway/s3/auth/cache.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <xxhash.h>

#include "gateway/s3/auth/auth.h"
#include "gateway/s3/base/credentials.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

#define KEY_SLOTS         1024u
#define SESSION_SLOTS     1024u
#define POLICY_SLOTS 1024u
#define ID_SLOTS          8192u
#define RANK_MASK         UINT64_C(3)
#define CACHED_SECRET_MAX 128u
#define LOG_INTERVAL_MS 60000u

struct cached_key {
    struct hmac_key key;
    size_t secret_bytes, scope_bytes;
    char secret[CACHED_SECRET_MAX], scope[SIGV4_SCOPE_MAX];
};

struct cached_policy {
    uint64_t owner; /* the id of a bucket, or the number of a key */
    char *text; /* NULL: the slot is empty */
    struct policy *policy;
};

struct s3_auth {
    struct cached_key keys[KEY_SLOTS];
    struct cached_policy policies[POLICY_SLOTS], key_policies[POLICY_SLOTS];
    struct cached_policy account_policies[POLICY_SLOTS]; /* apart, because each decision also needs that of the parent */
    struct s3_session *sessions[SESSION_SLOTS];
    _Atomic uint64_t *used_keys, own_used_keys[ID_SLOTS]; /* the hash of an id, with its rank in the lowest bits */
    struct text_buffer scratch;
};

int s3_auth_new(struct s3_auth *main, struct s3_auth **out)
{
    struct s3_auth *a = calloc(1, sizeof *a);

    if (a == NULL)
        return DFS_ENOMEM;
    a->used_keys = main != NULL ? main->used_keys : a->own_used_keys;
    *out = a;
    return 0;
}

static void clear_policy(struct cached_policy *c)
{
    free(c->text);
    policy_free(c->policy);
    *c = (struct cached_policy){0};
}

void s3_auth_free(struct s3_auth *a)
{
    if (a == NULL)
        return;
    for (size_t i = 0; i < POLICY_SLOTS; i++) {
        clear_policy(&a->policies[i]);
        clear_policy(&a->key_policies[i]);
        clear_policy(&a->account_policies[i]);
    }
    for (size_t i = 0; i < SESSION_SLOTS; i++)
        session_release(a->sessions[i]);
    text_release(&a->scratch);
    explicit_bzero(a->keys, sizeof a->keys);
    free(a);
}

int s3_auth_signing_key(struct s3_auth *a, struct bytes id, struct bytes secret, struct bytes scope, struct hmac_key *out)
{
    struct cached_key *c = &a->keys[XXH3_64bits_withSeed(id.p, id.n, XXH3_64bits(scope.p, scope.n)) % KEY_SLOTS];
    if (bytes_eq(bytes_of(c->scope, c->scope_bytes), scope) && bytes_eq(bytes_of(c->secret, c->secret_bytes), secret)) {
        *out = c->key;
        return 0;
    }
    int rc = sigv4_derive_key(out, secret, scope);
    if (rc == 0 && secret.n <= sizeof c->secret) {
        *c = (struct cached_key){.key = *out, .secret_bytes = secret.n, .scope_bytes = scope.n};
        memcpy(c->secret, secret.p, secret.n);
        memcpy(c->scope, scope.p, scope.n);
    }
    return rc;
}

static const struct policy *policy_of(struct cached_policy *table, uint64_t owner, const char *name, bool is_bucket,
                                      const char *text)
{
    static struct log_gate gate;
    struct cached_policy *c = &table[owner % POLICY_SLOTS];
    char why[POLICY_WHY_MAX];
    uint64_t more;
    if (c->text != NULL && c->owner == owner && strcmp(c->text, text) == 0)
        return c->policy;
    clear_policy(c);
    int rc = policy_parse_stored(bytes_str(text), is_bucket ? name : NULL, &c->policy, why);
    if (rc == DFS_EINVAL && log_every(&gate, LOG_INTERVAL_MS, &more))
        log_warning("all requests %s '%s' are denied until an admin replaces its policy: %s",
                    is_bucket ? "to the bucket" : "of the key", name, why);
    c->owner = owner;
    c->text = rc != DFS_ENOMEM ? strdup(text) : NULL;
    return c->policy;
}

const struct policy *s3_auth_policy(struct s3_auth *a, const S3__Bucket *bucket)
{
    return policy_of(a->policies, bucket->entry->id, bucket->entry->name, true, bucket->policy);
}

const struct policy *s3_auth_key_policy(struct s3_auth *a, const S3__AccessKey *key)
{
    struct cached_policy *table = key->parent_name[0] != '\0' ? a->account_policies : a->key_policies;

    return policy_of(table, key->number, key->name, false, key->policy);
}

static struct s3_session **session_slot(struct s3_auth *a, struct bytes id)
{
    return &a->sessions[XXH3_64bits(id.p, id.n) % SESSION_SLOTS];
}

/* The comparison need not take constant time, because a token without its secret grants nothing. */
struct s3_session *s3_auth_find_session(struct s3_auth *a, struct bytes id, struct bytes token)
{
    struct s3_session *s = *session_slot(a, id);

    return s != NULL && bytes_eq(s->token, token) ? s : NULL;
}

void s3_auth_keep_session(struct s3_auth *a, struct s3_session *session)
{
    struct s3_session **slot = session_slot(a, bytes_str(session->content->id));

    session_release(*slot);
    *slot = session;
}

/* The id ends at the first character that may follow it in a header or a link, of either signature version. */
static uint64_t hash_of_id(struct bytes text)
{
    size_t n = 0;
    while (n < text.n && strchr("/%:& ", text.p[n]) == NULL)
        n++;
    return XXH3_64bits(text.p, n);
}

void s3_auth_note_key(struct s3_auth *a, struct bytes id, const S3__AccessKey *key)
{
    uint64_t hash = hash_of_id(id);
    _Atomic uint64_t *slot = &a->used_keys[hash % ID_SLOTS];
    uint64_t known = *slot, noted = (hash & ~RANK_MASK) | (key != NULL && s3_key_has_rights(key) ? HEAD_PROMISING : HEAD_DOUBTFUL);
    if (noted != known && (key != NULL || (known ^ hash) <= RANK_MASK))
        *slot = noted;
}

enum head_rank s3_auth_rank_head(const struct s3_auth *a, struct bytes head)
{
    static const char *const before_id[] = {"Credential=", ": AWS ", "AWSAccessKeyId="};
    for (size_t i = 0; i < ARRAY_LEN(before_id); i++) {
        const char *id = memmem(head.p, head.n, before_id[i], strlen(before_id[i]));
        if (id == NULL)
            continue;
        id += strlen(before_id[i]);
        uint64_t hash = hash_of_id(bytes_of(id, (size_t)(head.p + head.n - id)));
        uint64_t known = a->used_keys[hash % ID_SLOTS];
        return (known ^ hash) <= RANK_MASK ? (enum head_rank)(known & RANK_MASK) : HEAD_UNKNOWN;
    }
    return bytes_has_iprefix(head, BYTES_LIT("POST ")) ? HEAD_DOUBTFUL : HEAD_UNKNOWN;
}

struct text_buffer *s3_auth_scratch(struct s3_auth *a)
{
    a->scratch.len = 0;
    a->scratch.failed = 0;
    return &a->scratch;
}
