/* Gives out rights stamps, and keeps the earlier policies of keys and buckets within their limits. */
#include "gateway/s3/store/rights_history.h"

#include "gateway/s3/auth/policy.h"
#include "gateway/s3/store/keys.h"

/* ---- stamps ---- */

int rights_stamp_last(struct s3_txn *t, uint64_t *out)
{
    S3__Catalog *catalog = NULL;
    int rc = catalog_load(t, &catalog);

    if (rc == 0)
        *out = max_u64(catalog->last_stamp, 1);
    return rc;
}

int rights_stamp_next(struct s3_txn *t, uint64_t *out)
{
    S3__Catalog *catalog = NULL;
    int rc = catalog_load(t, &catalog);

    if (rc != 0)
        return rc;
    *out = catalog->last_stamp = max_u64(t->rows.date_ms, max_u64(catalog->last_stamp, 1) + 1);
    return catalog_save(t, catalog);
}

/* The signer's key may have been cached for a second, or since the start of a long upload, so other calls may know better. */
void rights_stamp_note(struct s3_txn *t, const S3__Call *call)
{
    if (call->rights_stamp != 0)
        t->rights_stamp = t->holder->rights_stamp = max_u64(t->holder->rights_stamp, call->rights_stamp);
}

/* ---- earlier policies ---- */

struct history {
    S3__EarlierPolicy **v; /* the oldest first */
    size_t count;
    const char *bucket; /* NULL for a key */
};

static bool exceeds_limits(const struct history *h)
{
    size_t bytes = 0;

    for (size_t i = 0; i < h->count; i++)
        bytes += strlen(h->v[i]->policy);
    return h->count > EARLIER_POLICIES_MAX || bytes > EARLIER_POLICIES_BYTES_MAX;
}

/* Drops the text.  A policy without a Deny has taken nothing from the other rights, so those still count for its time. */
static void forget_text(S3__EarlierPolicy *earlier, const char *bucket)
{
    struct policy *parsed = NULL;
    char why[POLICY_WHY_MAX];

    if (earlier->policy[0] == '\0')
        return;
    earlier->denies_all |= policy_parse_stored(bytes_str(earlier->policy), bucket, &parsed, why) != 0 || policy_has_deny(parsed);
    earlier->policy = (char *)protobuf_c_empty_string;
    policy_free(parsed);
}

static void shorten(struct history *h)
{
    while (exceeds_limits(h)) {
        forget_text(h->v[0], h->bucket);
        if (!exceeds_limits(h))
            return;
        h->v[1]->denies_all |= h->v[0]->denies_all;
        forget_text(h->v[1], h->bucket);
        h->v++;
        h->count--;
    }
}

static int add(struct s3_txn *t, struct history *h, S3__EarlierPolicy earlier)
{
    S3__EarlierPolicy **all = arena_array(&t->arena, h->count + 1, sizeof(S3__EarlierPolicy *));

    if (all == NULL || (all[h->count] = arena_alloc(&t->arena, sizeof earlier)) == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < h->count; i++)
        all[i] = h->v[i];
    *all[h->count++] = earlier;
    h->v = all;
    shorten(h);
    return 0;
}

int policy_replace_in_key(struct s3_txn *t, S3__AccessKey *key, char *policy)
{
    struct history h = {key->earlier_policies, key->n_earlier_policies, NULL};
    S3__EarlierPolicy earlier = S3__EARLIER_POLICY__INIT;

    if (strcmp(key->policy, policy) == 0)
        return 0;
    earlier.policy = key->policy;
    int rc = rights_stamp_next(t, &earlier.until_ms);
    if (rc != 0 || (rc = add(t, &h, earlier)) != 0)
        return rc;
    key->earlier_policies = h.v;
    key->n_earlier_policies = h.count;
    key->policy = policy;
    return 0;
}

int policy_replace_in_bucket(struct s3_txn *t, S3__Bucket *bucket, char *policy)
{
    struct history h = {bucket->earlier_policies, bucket->n_earlier_policies, bucket->entry->name};
    S3__EarlierPolicy earlier = S3__EARLIER_POLICY__INIT;

    if (strcmp(bucket->policy, policy) == 0)
        return 0;
    earlier.policy = bucket->policy;
    earlier.until_ms = t->rows.date_ms;
    earlier.until_number = map_unique(t->map);
    int rc = add(t, &h, earlier);
    if (rc != 0)
        return rc;
    bucket->earlier_policies = h.v;
    bucket->n_earlier_policies = h.count;
    bucket->policy = policy;
    return 0;
}
