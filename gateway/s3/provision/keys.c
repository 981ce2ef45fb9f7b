/* Applies the declaration of a key, of a role, or of a right.
 *
 * Between two calls, an old secret has at most its old rights, and a new secret at most the declared ones.  So rights are lowered
 * first, the secret or the trust changes together with the policy, and rights are raised last. */
#include <string.h>

#include "gateway/s3/base/credentials.h"
#include "gateway/s3/provision/all_buckets.h"
#include "gateway/s3/provision/guards.h"
#include "gateway/s3/provision/steps.h"

void provision_get_key(struct provisioner *p, char *id, provision_step *next)
{
    S3__GetKey get = S3__GET_KEY__INIT;

    get.id = id;
    provision_call(p, NULL, S3_CALL(GET_KEY, get_key, &get), S3_INVALID_ACCESS_KEY_ID, next);
}

void provision_get_named_key(struct provisioner *p, char *name, provision_step *next)
{
    S3__Name get = S3__NAME__INIT;

    get.name = name;
    provision_call(p, NULL, S3_CALL(GET_NAMED_KEY, get_named_key, &get), S3_INVALID_ACCESS_KEY_ID, next);
}

/* ---- the policy of a key or a role ---- */

static bool policy_differs(const struct s3_declaration *d, const S3__AccessKey *stored)
{
    return d->settings[S3__SETTING__POLICY] != NULL && strcmp(stored != NULL ? stored->policy : "", d->key->policy) != 0;
}

/* Sets p->sets_policy.  `stored` may be NULL.  The policy that stands for a right to all buckets does not replace an operator's
 * own, which may deny something. */
static void compare_policy(struct provisioner *p, const S3__AccessKey *stored)
{
    const struct s3_declaration *d = p->item;
    const char *policy = stored != NULL ? stored->policy : "";

    p->sets_policy = policy_differs(d, stored);
    if (!p->sets_policy || !d->is_for_all_buckets || policy[0] == '\0' || s3_is_all_buckets_policy(policy))
        return;
    p->sets_policy = false;
    if (d->right == S3__RIGHT__NO_RIGHT)
        return;
    p->where = d->settings[S3__SETTING__POLICY];
    provision_report(p, "a right to all buckets would replace its policy; `dfs s3 policy NAME none` removes that");
    p->where = d->where;
}

/* Ends the declaration of a key or a role of which at most the policy differs. */
static void write_policy(struct provisioner *p)
{
    S3__SetKeyPolicy set = S3__SET_KEY_POLICY__INIT;

    if (!p->sets_policy) {
        provision_finish(p, NULL);
        return;
    }
    set.key_name = p->item->key->name;
    set.policy = p->item->key->policy;
    p->where = p->item->settings[S3__SETTING__POLICY];
    provision_call(p, NULL, S3_CALL(SET_KEY_POLICY, set_key_policy, &set), S3_OK, provision_finish);
}

/* ---- a key ---- */

static void write_key(struct provisioner *p, S3__AccessKey key)
{
    S3__PutKey put = S3__PUT_KEY__INIT;

    key.has_policy = p->sets_policy;
    put.key = &key;
    put.replaces = true; /* the key keeps its rights */
    p->where = p->item->where;
    provision_call(p, NULL, S3_CALL(PUT_KEY, put_key, &put), S3_OK, provision_finish);
}

static void on_key(struct provisioner *p, const S3__Result *result)
{
    const S3__AccessKey *stored = result->access_key;
    bool is_same = stored != NULL && s3_is_same_key(stored, p->item->key);

    if ((!is_same || policy_differs(p->item, stored)) && provision_lower_rights(p))
        return;
    compare_policy(p, stored);
    if (is_same)
        write_policy(p);
    else
        write_key(p, *p->item->key);
}

/* A key whose id changes keeps its policy, so that is found by the name. */
void provision_key(struct provisioner *p)
{
    if (p->item->settings[S3__SETTING__POLICY] != NULL)
        provision_get_named_key(p, p->item->key->name, on_key);
    else
        provision_get_key(p, p->item->key->id, on_key);
}

/* ---- a role ---- */

/* EntityAlreadyExists: another gateway has just created it. */
static void on_role_written(struct provisioner *p, const S3__Result *result)
{
    if (result->error == S3_ENTITY_ALREADY_EXISTS)
        provision_again(p, NULL);
    else
        provision_finish(p, NULL);
}

static void write_role(struct provisioner *p, bool replaces)
{
    S3__AccessKey role = *p->item->key;
    S3__PutKey put = S3__PUT_KEY__INIT;
    struct s3_credentials generated;

    s3_credentials_generate(&generated);
    role.id = generated.id;
    role.secret = generated.secret;
    role.has_policy = p->sets_policy;
    put.key = &role;
    put.replaces = replaces;
    provision_call(p, NULL, S3_CALL(PUT_ROLE, put_role, &put), S3_ENTITY_ALREADY_EXISTS, on_role_written);
}

static void on_role(struct provisioner *p, const S3__Result *result)
{
    const S3__AccessKey *stored = result->access_key;
    S3__Trust trust = *p->item->key->trust;

    if (stored != NULL && stored->trust == NULL) {
        provision_fail(p, "a key has this name");
        return;
    }
    trust.key = p->trusted_key;
    bool is_same = stored != NULL && s3_is_same_message(&p->arena, &stored->trust->base, &trust.base);

    if ((!is_same || policy_differs(p->item, stored)) && provision_lower_rights(p))
        return;
    compare_policy(p, stored);
    if (is_same)
        write_policy(p);
    else
        write_role(p, stored != NULL);
}

/* A declared key that was removed has returned with another number, which the role does not trust yet. */
static void on_trusted_key(struct provisioner *p, const S3__Result *result)
{
    p->trusted_key = result != NULL && result->access_key != NULL ? result->access_key->number : 0;
    provision_get_named_key(p, p->item->key->name, on_role);
}

void provision_role(struct provisioner *p)
{
    char *trusted = p->item->key->trust->key_name;

    if (trusted[0] != '\0')
        provision_get_named_key(p, trusted, on_trusted_key);
    else
        on_trusted_key(p, NULL);
}

/* ---- a right ---- */

/* Otherwise a right would go to whoever has the name now, or to a key without the policy that is to limit it. */
static bool is_provisioned(const struct s3_declaration *right, const S3__AccessKey *stored)
{
    const S3__AccessKey *wanted = right->key;

    if (stored == NULL || strcmp(stored->name, wanted->name) != 0 || (stored->trust != NULL) != (wanted->trust != NULL))
        return false;
    if (right->right == S3__RIGHT__NO_RIGHT || wanted->policy[0] == '\0' || s3_is_all_buckets_policy(wanted->policy))
        return true;
    return strcmp(stored->policy, wanted->policy) == 0;
}

S3__Right provision_right_of(const S3__AccessKey *key, uint64_t bucket)
{
    for (size_t i = 0; i < key->n_permits; i++)
        if (key->permits[i]->bucket == bucket)
            return key->permits[i]->right;
    return S3__RIGHT__NO_RIGHT;
}

void provision_set_right(struct provisioner *p, uint64_t bucket, S3__Right right, provision_step *next)
{
    S3__SetPermit set = S3__SET_PERMIT__INIT;
    S3__Permit permit = S3__PERMIT__INIT;

    permit.bucket = bucket;
    permit.right = right;
    set.key_name = p->item->key->name;
    set.permit = &permit;
    provision_call(p, NULL, S3_CALL(SET_PERMIT, set_permit, &set), S3_OK, next);
}

static void on_key_of_right(struct provisioner *p, const S3__Result *result)
{
    const S3__AccessKey *key = result->access_key;

    if (!is_provisioned(p->item, key))
        provision_fail(p, p->item->key->trust != NULL ? "the role is not provisioned" : "the key is not provisioned");
    else if (provision_right_of(key, p->entry->id) == p->item->right)
        provision_finish(p, NULL);
    else
        provision_set_right(p, p->entry->id, p->item->right, provision_finish);
}

/* Only a lookup by id returns the permits. */
static void on_role_of_right(struct provisioner *p, const S3__Result *result)
{
    if (result->access_key != NULL)
        provision_get_key(p, result->access_key->id, on_key_of_right);
    else
        on_key_of_right(p, result);
}

static void on_entry_of_right(struct provisioner *p, const S3__Result *result)
{
    S3__AccessKey *key = p->item->key;

    if (!provision_keep_entry(p, result))
        return;
    if (key->trust != NULL)
        provision_get_named_key(p, key->name, on_role_of_right);
    else
        provision_get_key(p, key->id, on_key_of_right);
}

void provision_right(struct provisioner *p)
{
    provision_get_entry(p, S3_OK, on_entry_of_right);
}
