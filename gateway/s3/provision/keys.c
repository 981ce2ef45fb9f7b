/* Applies the declaration of a key, of a role, or of a right.  A key never has more rights than its declared policy allows, not
 * even between two calls. */
#include <string.h>

#include "gateway/s3/base/credentials.h"
#include "gateway/s3/provision/all_buckets.h"
#include "gateway/s3/provision/steps.h"

static void get_key(struct provisioner *p, char *id, provision_step *next)
{
    S3__GetKey get = S3__GET_KEY__INIT;

    get.id = id;
    provision_call(p, NULL, S3_CALL(GET_KEY, get_key, &get), S3_INVALID_ACCESS_KEY_ID, next);
}

static void get_named_key(struct provisioner *p, char *name, provision_step *next)
{
    S3__Name get = S3__NAME__INIT;

    get.name = name;
    provision_call(p, NULL, S3_CALL(GET_NAMED_KEY, get_named_key, &get), S3_INVALID_ACCESS_KEY_ID, next);
}

/* ---- the policy of a key or a role ---- */

/* Sets p->sets_policy.  `stored` may be NULL.  The policy that stands for a right to all buckets does not replace an operator's
 * own, which may deny something. */
static void compare_policy(struct provisioner *p, const S3__AccessKey *stored)
{
    const struct s3_declaration *d = p->item;
    const char *policy = stored != NULL ? stored->policy : "";

    p->sets_policy = d->settings[S3__SETTING__POLICY] != NULL && strcmp(policy, d->key->policy) != 0;
    if (!p->sets_policy || !d->is_for_all_buckets || policy[0] == '\0' || s3_is_all_buckets_policy(policy))
        return;
    p->sets_policy = false;
    if (d->right == S3__RIGHT__NO_RIGHT)
        return;
    p->where = d->settings[S3__SETTING__POLICY];
    provision_report(p, "a right to all buckets would replace its policy; `dfs s3 policy NAME none` removes that");
    p->where = d->where;
}

static void write_policy(struct provisioner *p, provision_step *next)
{
    S3__SetKeyPolicy set = S3__SET_KEY_POLICY__INIT;

    if (!p->sets_policy) {
        next(p, NULL);
        return;
    }
    set.key_name = p->item->key->name;
    set.policy = p->item->key->policy;
    p->where = p->item->settings[S3__SETTING__POLICY];
    provision_call(p, NULL, S3_CALL(SET_KEY_POLICY, set_key_policy, &set), S3_OK, next);
}

/* ---- a key ---- */

static void write_key(struct provisioner *p, S3__AccessKey *key, provision_step *next)
{
    S3__PutKey put = S3__PUT_KEY__INIT;

    put.key = key;
    put.replaces = true; /* the key keeps its rights and its policy */
    p->where = p->item->where;
    provision_call(p, NULL, S3_CALL(PUT_KEY, put_key, &put), S3_OK, next);
}

static void on_policy_of_key(struct provisioner *p, const S3__Result *result)
{
    if (p->is_restricted)
        write_key(p, p->item->key, provision_finish);
    else
        provision_finish(p, result);
}

static void on_key_written(struct provisioner *p, const S3__Result *result)
{
    (void)result;
    write_policy(p, on_policy_of_key);
}

static void on_key(struct provisioner *p, const S3__Result *result)
{
    const S3__AccessKey *stored = result->access_key;
    S3__AccessKey key = *p->item->key;

    compare_policy(p, stored);
    if (p->sets_policy) {
        key.admin = key.admin && stored != NULL && stored->admin;
        key.may_create = key.may_create && stored != NULL && stored->may_create;
    }
    p->is_restricted = !s3_is_same_key(&key, p->item->key);
    if (stored != NULL && s3_is_same_key(stored, &key))
        on_key_written(p, NULL);
    else
        write_key(p, &key, on_key_written);
}

/* A key whose id changes keeps its policy, so that is found by the name.  Release 0.2.0 has neither that call nor policies. */
void provision_key(struct provisioner *p)
{
    if (p->item->settings[S3__SETTING__POLICY] != NULL)
        get_named_key(p, p->item->key->name, on_key);
    else
        get_key(p, p->item->key->id, on_key);
}

/* ---- a role ---- */

/* EntityAlreadyExists: another gateway has just created it. */
static void on_role_written(struct provisioner *p, const S3__Result *result)
{
    if (result != NULL && result->error == S3_ENTITY_ALREADY_EXISTS)
        provision_again(p, NULL);
    else
        write_policy(p, provision_finish);
}

static void write_role(struct provisioner *p, bool replaces)
{
    S3__AccessKey role = *p->item->key;
    S3__PutKey put = S3__PUT_KEY__INIT;
    struct s3_credentials generated;

    s3_credentials_generate(&generated);
    role.id = generated.id;
    role.secret = generated.secret;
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
    compare_policy(p, stored);
    if (stored != NULL && provision_is_same(p, &stored->trust->base, &trust.base))
        on_role_written(p, NULL);
    else
        write_role(p, stored != NULL);
}

/* A declared key that was removed has returned with another number, which the role does not trust yet. */
static void on_trusted_key(struct provisioner *p, const S3__Result *result)
{
    p->trusted_key = result != NULL && result->access_key != NULL ? result->access_key->number : 0;
    get_named_key(p, p->item->key->name, on_role);
}

void provision_role(struct provisioner *p)
{
    char *trusted = p->item->key->trust->key_name;

    if (trusted[0] != '\0')
        get_named_key(p, trusted, on_trusted_key);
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

static void on_key_of_right(struct provisioner *p, const S3__Result *result)
{
    const S3__AccessKey *key = result->access_key;
    S3__SetPermit set = S3__SET_PERMIT__INIT;
    S3__Permit permit = S3__PERMIT__INIT;
    S3__Right stored = S3__RIGHT__NO_RIGHT;

    if (!is_provisioned(p->item, key)) {
        provision_fail(p, p->item->key->trust != NULL ? "the role is not provisioned" : "the key is not provisioned");
        return;
    }
    for (size_t i = 0; i < key->n_permits; i++)
        if (key->permits[i]->bucket == p->entry->id)
            stored = key->permits[i]->right;
    permit.bucket = p->entry->id;
    permit.right = p->item->right;
    set.key_name = key->name;
    set.permit = &permit;
    if (stored == permit.right)
        provision_finish(p, NULL);
    else
        provision_call(p, NULL, S3_CALL(SET_PERMIT, set_permit, &set), S3_OK, provision_finish);
}

/* Only a lookup by id returns the permits. */
static void on_role_of_right(struct provisioner *p, const S3__Result *result)
{
    if (result->access_key != NULL)
        get_key(p, result->access_key->id, on_key_of_right);
    else
        on_key_of_right(p, result);
}

static void on_entry_of_right(struct provisioner *p, const S3__Result *result)
{
    S3__AccessKey *key = p->item->key;

    if (!provision_keep_entry(p, result))
        return;
    if (key->trust != NULL)
        get_named_key(p, key->name, on_role_of_right);
    else
        get_key(p, key->id, on_key_of_right);
}

void provision_right(struct provisioner *p)
{
    provision_get_entry(p, S3_OK, on_entry_of_right);
}
