/* Applies the declaration of a bucket.  A new one is created with all its settings, so no object is ever stored without its lock or
 * its policy.  One that exists gets each setting that differs and passes the checks of guards.h. */
#include "gateway/s3/admin/buckets.h"

#include "gateway/journal/register_client.h"
#include "gateway/s3/admin/lifecycle_guard.h"
#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/provision/guards.h"
#include "gateway/s3/provision/steps.h"

/* ---- collections ---- */

static bool changes_collections(const S3__Bucket *stored, const S3__Bucket *wanted)
{
    for (size_t i = 0; i < wanted->n_collections; i++)
        if (s3_collection_differs(stored, wanted->collections[i]))
            return true;
    return false;
}

static int check_collections(struct provisioner *p)
{
    const S3__Bucket *wanted = p->item->values;

    for (size_t i = 0; i < wanted->n_collections; i++) {
        struct register_call choice;

        if (collection_is_none(wanted->collections[i]->value))
            continue;
        register_call_choose(&choice, JOURNAL_KIND_MAP, wanted->collections[i]->value);
        if (register_call_await(p->gateway->objects, &choice) != 0) {
            p->where = p->item->settings[S3__SETTING__COLLECTIONS];
            return provision_reject(p, "%s", choice.error);
        }
    }
    return 0;
}

/* ---- lifecycle rules ---- */

static int check_lifecycle(struct provisioner *p, const S3__Result *stored)
{
    const struct s3_declaration *d = p->item;

    for (size_t i = 0; i < d->values->n_lifecycle; i++) {
        bool exposes = false;

        p->where = d->rules[i].where;
        int rc = d->rules[i].expires_existing ? 0 : s3_admin_rule_exposes(p->caller, stored, d->values, i, &exposes);

        if (rc != 0)
            return rc;
        if (exposes)
            return provision_reject(p, "a new or shorter lifecycle rule would delete objects that it already has; to accept that, "
                                       "add `expireExisting = true` to the rule");
    }
    return 0;
}

/* ---- a bucket that exists ---- */

static bool differs(struct provisioner *p, const S3__Bucket *stored, S3__Setting setting)
{
    return setting == S3__SETTING__COLLECTIONS ? changes_collections(stored, p->item->values)
                                               : s3_setting_differs(&p->arena, stored, p->item->values, setting);
}

static int check_setting(struct provisioner *p, const S3__Result *stored, S3__Setting setting)
{
    const char *objection = NULL;

    if (setting == S3__SETTING__COLLECTIONS)
        return check_collections(p);
    if (setting == S3__SETTING__LIFECYCLE)
        return check_lifecycle(p, stored);
    if (setting == S3__SETTING__LOCK)
        objection = s3_objection_to_lock(stored->bucket, p->item->values);
    if (setting == S3__SETTING__POLICY)
        objection = s3_objection_to_policy(stored->bucket, p->item->values);
    return objection != NULL ? provision_reject(p, "%s", objection) : 0;
}

/* A rejected setting is reported, and does not block the others. */
static int update(struct provisioner *p, const S3__Result *stored)
{
    const struct s3_declaration *d = p->item;

    for (S3__Setting setting = 0; setting < S3_SETTINGS; setting++) {
        if (d->settings[setting] == NULL || !differs(p, stored->bucket, setting))
            continue;
        p->where = d->settings[setting];
        int rc = check_setting(p, stored, setting);

        if (rc == 0) {
            p->where = d->settings[setting];
            rc = s3_admin_set_bucket(p->caller, stored->bucket->entry, setting, d->values, NULL);
        }
        if (rc < 0)
            return rc;
        if (rc > 0)
            provision_report(p, p->error);
    }
    return 0;
}

/* ---- the declaration ---- */

/* With a rejected collection it is not created, because it would write to the base. */
static int create(struct provisioner *p, S3__Result **out)
{
    S3__Bucket settings = *p->item->values;
    struct bucket_creation creation = {.name = p->item->bucket, .settings = &settings};

    if (settings.versioning == S3__VERSIONING__SUSPENDED)
        settings.versioning = S3__VERSIONING__OFF;
    if (!changes_collections(&(S3__Bucket)S3__BUCKET__INIT, &settings))
        settings.n_collections = 0;
    p->where = p->item->where;
    int rc = check_collections(p);

    if (rc == 0)
        rc = s3_admin_create_bucket(p->caller, &creation);
    *out = creation.result;
    return rc;
}

int provision_bucket(struct provisioner *p)
{
    S3__Binding binding = S3__BINDING__INIT;
    S3__Result *stored = NULL;
    int rc = s3_admin_find_bucket(p->caller, p->item->bucket, &stored);

    if (rc == 0 || rc == S3_NO_SUCH_BUCKET)
        rc = provision_prepare_binding(p, &stored, &binding);
    if (rc == 0 && stored == NULL)
        rc = create(p, &stored);
    if (rc == 0)
        rc = update(p, stored);
    if (rc != 0 || binding.file_system == 0)
        return rc;
    /* The setting that has failed may be the one that keeps the files private. */
    return p->passes.has_failed ? 0 : provision_bind(p, stored->bucket->entry, &binding);
}
