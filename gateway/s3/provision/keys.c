/* Applies the declaration of a key, of a role, or of a right.
 *
 * Between two calls, an old secret has at most its old rights, and a new secret at most the declared ones.  So rights are lowered
 * first, the secret or the trust changes together with the policy, and rights are raised last. */
#include "gateway/s3/admin/keys.h"

#include <string.h>

#include "gateway/s3/admin/buckets.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/provision/all_buckets.h"
#include "gateway/s3/provision/guards.h"
#include "gateway/s3/provision/steps.h"

/* For a lookup that has set its key to NULL if there is none. */
static int allow_absence(int rc)
{
    return rc == S3_INVALID_ACCESS_KEY_ID ? 0 : rc;
}

/* The key or role of that name, with its permits, which only a lookup by id returns; or NULL. */
static int get_with_permits(struct provisioner *p, const char *name, S3__AccessKey **out)
{
    int rc = s3_admin_get_named_key(p->caller, name, out);

    return allow_absence(rc == 0 ? s3_admin_get_key(p->caller, (*out)->id, out) : rc);
}

static S3__Right right_of(const S3__AccessKey *key, uint64_t bucket)
{
    for (size_t i = 0; i < key->n_permits; i++)
        if (key->permits[i]->bucket == bucket)
            return key->permits[i]->right;
    return S3__RIGHT__NO_RIGHT;
}

/* ---- lowering rights ---- */

static int lower_right(struct provisioner *p, const S3__AccessKey *stored, const struct s3_declaration *right)
{
    struct s3_caller c = p->caller;
    struct arena arena = {0}; /* one arena may not hold the results for all buckets */
    S3__BucketEntry *entry = NULL;

    c.arena = &arena;
    int rc = s3_admin_get_entry(c, right->bucket, &entry);

    if (rc == 0 && right_of(stored, entry->id) > right->right)
        rc = s3_admin_set_declared_right(c, stored->name, entry->id, right->right);
    arena_release(&arena);
    return rc == S3_NO_SUCH_BUCKET ? 0 : rc;
}

/* Lowers a key's or a role's rights to the declared ones, before it gets another secret, trust or policy.  Otherwise the new secret
 * would have the old rights until their own declarations are applied, or a right would outlast the policy that has limited it. */
static int lower_rights(struct provisioner *p)
{
    const S3__AccessKey *wanted = p->item->key;
    S3__AccessKey *stored;
    int rc = get_with_permits(p, wanted->name, &stored);

    if (stored == NULL || stored->n_permits == 0)
        return rc;
    if ((stored->trust != NULL) != (wanted->trust != NULL)) /* a key is not replaced by a role of its name, nor the reverse */
        return 0;
    for (uint32_t i = 0; i < p->declared->count && rc == 0; i++) {
        const struct s3_declaration *d = &p->declared->items[i];

        if (d->kind == S3_DECLARED_RIGHT && d->key == wanted && d->right != S3__RIGHT__OWN)
            rc = lower_right(p, stored, d);
    }
    return rc;
}

/* ---- a key or a role ---- */

/* The policy that stands for a right to all buckets does not replace an operator's own, which may deny something. */
static bool may_replace_policy(struct provisioner *p, const char *policy)
{
    const struct s3_declaration *d = p->item;

    if (!d->is_for_all_buckets || policy[0] == '\0' || s3_is_all_buckets_policy(policy))
        return true;
    if (d->right != S3__RIGHT__NO_RIGHT) {
        p->where = d->settings[S3__SETTING__POLICY];
        provision_report(p, "a right to all buckets would replace its policy; `dfs s3 policy NAME none` removes that");
        p->where = d->where;
    }
    return false;
}

/* `stored` may be NULL.  is_same: at most their policies differ. */
static int store(struct provisioner *p, const S3__AccessKey *stored, bool is_same)
{
    const char *policy_line = p->item->settings[S3__SETTING__POLICY], *policy = stored != NULL ? stored->policy : "";
    S3__AccessKey key = *p->item->key;
    bool policy_differs = policy_line != NULL && strcmp(policy, key.policy) != 0;

    if (is_same && !policy_differs)
        return 0;
    int rc = lower_rights(p);

    if (rc != 0)
        return rc;
    key.has_policy = policy_differs && may_replace_policy(p, policy);
    if (!is_same && key.trust != NULL)
        return s3_admin_put_role(p->caller, &key, stored != NULL ? S3_KEY_REPLACES : 0);
    if (!is_same)
        return s3_admin_put_key(p->caller, &key, S3_KEY_REPLACES); /* the key keeps its rights */
    p->where = policy_line;
    return key.has_policy ? s3_admin_set_key_policy(p->caller, key.name, key.policy, NULL) : 0;
}

/* A key that was withdrawn is enabled only once it has the declared secret and policy. */
static int store_and_enable(struct provisioner *p, const S3__AccessKey *stored, bool is_same)
{
    int rc = store(p, stored, is_same);

    if (rc != 0 || stored == NULL || !stored->is_withdrawn || p->passes.has_failed)
        return rc;
    return s3_admin_enable_key(p->caller, stored->name);
}

/* A key whose id changes keeps its policy, so that is found by the name. */
int provision_key(struct provisioner *p)
{
    const S3__AccessKey *wanted = p->item->key;
    S3__AccessKey *stored;
    int rc = s3_admin_get_named_key(p->caller, wanted->name, &stored);

    return allow_absence(rc) != 0 ? rc : store_and_enable(p, stored, stored != NULL && s3_is_same_key(stored, wanted));
}

/* A declared key that was removed has returned with another number, which the role does not trust yet. */
static int store_role(struct provisioner *p)
{
    S3__Trust trust = *p->item->key->trust;
    S3__AccessKey *trusted = NULL, *stored = NULL;
    int rc = trust.key_name[0] != '\0' ? allow_absence(s3_admin_get_named_key(p->caller, trust.key_name, &trusted)) : 0;

    if (rc == 0)
        rc = allow_absence(s3_admin_get_named_key(p->caller, p->item->key->name, &stored));
    if (rc != 0)
        return rc;
    if (stored != NULL && stored->trust == NULL)
        return provision_reject(p, "a key has this name");
    trust.key = trusted != NULL ? trusted->number : 0;
    return store_and_enable(p, stored, stored != NULL && s3_is_same_message(&p->arena, &stored->trust->base, &trust.base));
}

/* EntityAlreadyExists: another gateway has just created it. */
int provision_role(struct provisioner *p)
{
    int rc = store_role(p);

    return rc == S3_ENTITY_ALREADY_EXISTS ? store_role(p) : rc;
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

int provision_right(struct provisioner *p)
{
    const struct s3_declaration *d = p->item;
    bool is_role = d->key->trust != NULL;
    S3__BucketEntry *entry = NULL;
    S3__AccessKey *stored = NULL;
    int rc = s3_admin_get_entry(p->caller, d->bucket, &entry);

    if (rc == 0)
        rc = is_role ? get_with_permits(p, d->key->name, &stored) : allow_absence(s3_admin_get_key(p->caller, d->key->id, &stored));
    if (rc != 0)
        return rc;
    if (!is_provisioned(d, stored))
        return provision_reject(p, "the %s is not provisioned", is_role ? "role" : "key");
    return right_of(stored, entry->id) == d->right ? 0 : s3_admin_set_declared_right(p->caller, d->key->name, entry->id, d->right);
}
