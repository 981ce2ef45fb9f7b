/* Walks back through the changes of rights.  Their times only choose the order of the walk: an item is admitted if it follows every
 * change that is left, each by its own stamp or number.  So a wrong clock can hide an item, but cannot reveal one that has both. */
#include "gateway/s3/auth/trash_limit.h"

#include "gateway/s3/auth/cache.h"
#include "net/sys/clock.h"

#define DATES_MAX 16u /* that a search passes, since one policy can have a thousand */

/* The signer and the bucket at the position of a search.  They share all else with the present ones. */
struct past {
    S3__AccessKey key;
    S3__Bucket bucket;
    bool denies_all;
};

static bool is_unlimited(const struct s3_request *r)
{
    return r->signer != NULL && r->signer->admin && r->account == NULL;
}

void trash_limit_init(struct trash_limit *l, const struct s3_request *r)
{
    const S3__AccessKey *key = r->signer;

    *l = (struct trash_limit){.bucket_policies = r->bucket->n_earlier_policies, .at_ms = clock_wall_ns() / NS_PER_MS};
    if (key == NULL)
        return;
    l->key_policies = key->n_earlier_policies;
    if (key->stamp == 0) /* the second of its creation may have earlier deletions */
        l->since_ms = (key->created_s + 1) * 1000;
    for (size_t i = 0; i < key->n_permits; i++)
        if (key->permits[i]->bucket == r->bucket->entry->id)
            l->right_stamp = key->permits[i]->stamp;
}

static void recall(const struct trash_limit *l, const struct s3_request *r, struct past *out)
{
    *out = (struct past){.key = r->signer != NULL ? *r->signer : (S3__AccessKey)S3__ACCESS_KEY__INIT, .bucket = *r->bucket};
    if (l->lacks_right)
        out->key.n_permits = 0;
    if (l->key_policies < out->key.n_earlier_policies) {
        out->key.policy = out->key.earlier_policies[l->key_policies]->policy;
        out->denies_all = out->key.earlier_policies[l->key_policies]->denies_all;
    }
    if (l->bucket_policies < out->bucket.n_earlier_policies) {
        out->bucket.policy = out->bucket.earlier_policies[l->bucket_policies]->policy;
        out->denies_all |= out->bucket.earlier_policies[l->bucket_policies]->denies_all;
    }
}

static bool was_allowed(const struct trash_limit *l, struct s3_request *r, trash_limit_test *test)
{
    const S3__AccessKey *signer = r->signer;
    const S3__Bucket *bucket = r->bucket;
    struct past past;

    recall(l, r, &past);
    r->signer = signer != NULL ? &past.key : NULL;
    r->bucket = &past.bucket;
    r->policy_time_s = max_u64(l->at_ms / 1000, 1);
    bool is_allowed = !past.denies_all && test(r);
    r->signer = signer;
    r->bucket = bucket;
    r->policy_time_s = 0;
    return is_allowed;
}

/* A policy that cannot be parsed denies everything, so its right begins now. */
static uint64_t last_turn_of(const struct policy *policy, uint64_t at_ms)
{
    return policy != NULL ? policy_last_turn_s(policy, at_ms / 1000) * 1000 : at_ms;
}

static uint64_t last_date_ms(const struct trash_limit *l, const struct s3_request *r)
{
    uint64_t last_ms = 0;
    struct past past;

    recall(l, r, &past);
    if (past.key.policy[0] != '\0')
        last_ms = last_turn_of(s3_auth_key_policy(r->gateway->auth, &past.key), l->at_ms);
    if (r->account != NULL && r->account->policy[0] != '\0')
        last_ms = max_u64(last_ms, last_turn_of(s3_auth_key_policy(r->gateway->auth, r->account), l->at_ms));
    if (past.bucket.policy[0] != '\0')
        last_ms = max_u64(last_ms, last_turn_of(s3_auth_policy(r->gateway->auth, &past.bucket), l->at_ms));
    return last_ms;
}

static uint64_t key_policy_stamp(const struct trash_limit *l, const struct s3_request *r)
{
    return l->key_policies != 0 ? r->signer->earlier_policies[l->key_policies - 1]->until_ms : 0;
}

static const S3__EarlierPolicy *last_bucket_policy(const struct trash_limit *l, const struct s3_request *r)
{
    static const S3__EarlierPolicy none = S3__EARLIER_POLICY__INIT;

    return l->bucket_policies != 0 ? r->bucket->earlier_policies[l->bucket_policies - 1] : &none;
}

bool trash_limit_step(struct trash_limit *l, struct s3_request *r, trash_limit_test *test)
{
    if (is_unlimited(r))
        return false;
    uint64_t date_ms = last_date_ms(l, r), of_key_ms = key_policy_stamp(l, r), of_bucket_ms = last_bucket_policy(l, r)->until_ms;
    uint64_t newest_ms = max_u64(max_u64(date_ms, l->right_stamp), max_u64(of_key_ms, of_bucket_ms));
    struct trash_limit before = *l;

    if (newest_ms == 0)
        return false;
    if (newest_ms == date_ms) {
        before.dates_passed++;
    } else if (newest_ms == l->right_stamp) {
        before.right_stamp = 0;
        before.lacks_right = true;
    } else if (newest_ms == of_key_ms) {
        before.key_policies--;
    } else {
        before.bucket_policies--;
    }
    before.at_ms = min_u64(l->at_ms, newest_ms - 1);
    if (before.dates_passed > DATES_MAX || !was_allowed(&before, r, test)) {
        l->since_ms = max_u64(l->since_ms, date_ms);
        return false;
    }
    *l = before;
    return true;
}

/* The search does not undo the changes of a service account's own policy, so the last one is a limit. */
static uint64_t account_stamp(const S3__AccessKey *account)
{
    size_t count = account->n_earlier_policies;

    return max_u64(account->stamp, count != 0 ? account->earlier_policies[count - 1]->until_ms : 0);
}

bool trash_limit_admits(const struct trash_limit *l, const struct s3_request *r, const S3__TrashItem *item)
{
    if (is_unlimited(r))
        return true;
    uint64_t stamp = max_u64(max_u64(l->right_stamp, key_policy_stamp(l, r)), r->signer != NULL ? r->signer->stamp : 0);
    if (r->account != NULL)
        stamp = max_u64(stamp, account_stamp(r->account));
    bool follows_stamp = item->rights_stamp != 0 ? item->rights_stamp >= stamp : item->time_ms > stamp;

    return follows_stamp && item->number > last_bucket_policy(l, r)->until_number && item->time_ms >= l->since_ms;
}
