/* Applies the declaration of a bucket.  A new one is created in the steps of api/buckets.c, and with all its settings, so no object
 * is ever stored without its lock or its policy.  One that exists gets each setting that differs and passes the checks of guards.h.
 */
#include <string.h>

#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/provision/guards.h"
#include "gateway/s3/provision/steps.h"
#include "needle/err.h"

#define BIT(setting) (1u << S3__SETTING__##setting)

static void write_next_setting(struct provisioner *p, const S3__Result *unused);

static void reject_setting(struct provisioner *p, S3__Setting setting, const char *where, const char *why)
{
    p->where = where;
    provision_report(p, why);
    p->differing &= ~(1u << setting);
}

/* ---- lifecycle rules ---- */

/* The number of rules if none is left. */
static size_t next_exposing_rule(const struct provisioner *p)
{
    size_t i = 0;

    while (i < p->item->values->n_lifecycle && p->exposed[i] == 0)
        i++;
    return i;
}

static void on_exposed_objects(struct provisioner *p, const S3__Result *result)
{
    p->exposed[next_exposing_rule(p)] = 0;
    if (result->error != S3_OK)
        p->differing &= ~BIT(LIFECYCLE);
    else if (result->n_items > 0 || result->is_truncated)
        reject_setting(p, S3__SETTING__LIFECYCLE, p->where,
                       "a new or shorter lifecycle rule would delete objects that it already has; to accept that, add "
                       "`expireExisting = true` to the rule");
    write_next_setting(p, NULL);
}

/* Asks for one object under the prefix of the next rule that may expire some earlier than the stored rules do. */
static void list_exposed_objects(struct provisioner *p, size_t rule)
{
    S3__List list = S3__LIST__INIT;

    list.listing = (p->exposed[rule] & S3_EXPOSES_NONCURRENT) != 0 ? S3__LISTING__VERSIONS : S3__LISTING__OBJECTS;
    list.prefix = p->item->values->lifecycle[rule]->prefix;
    list.limit = 1;
    p->where = p->item->rules[rule].where;
    provision_call(p, p->entry, S3_CALL(LIST, list, &list), S3_OK, on_exposed_objects);
}

/* `usage` is NULL if it is unknown. */
static void find_exposing_rules(struct provisioner *p, const S3__Bucket *stored, const S3__Usage *usage)
{
    const S3__Bucket *wanted = p->item->values;

    for (size_t i = 0; i < wanted->n_lifecycle; i++)
        p->exposed[i] = p->item->rules[i].expires_existing ? 0 : (uint8_t)s3_rule_exposes(stored, usage, wanted, i);
}

/* ---- writing ---- */

static void write_next_setting(struct provisioner *p, const S3__Result *unused)
{
    S3__SetBucket set = S3__SET_BUCKET__INIT;

    (void)unused;
    if (p->differing == 0) {
        provision_complete_binding(p);
        return;
    }
    set.setting = (S3__Setting)__builtin_ctz(p->differing);
    if (set.setting == S3__SETTING__LIFECYCLE && next_exposing_rule(p) < p->item->values->n_lifecycle) {
        list_exposed_objects(p, next_exposing_rule(p));
        return;
    }
    set.values = p->item->values;
    p->differing &= ~(1u << set.setting);
    p->where = p->item->settings[set.setting];
    provision_call(p, p->entry, S3_CALL(SET_BUCKET, set_bucket, &set), S3_OK, write_next_setting);
}

/* ---- collections ---- */

/* A bucket that exists still gets its other settings.  A new one is not created, because it would write to the base. */
static void reject_collections(struct provisioner *p, const char *why)
{
    reject_setting(p, S3__SETTING__COLLECTIONS, p->item->settings[S3__SETTING__COLLECTIONS], why);
    write_next_setting(p, NULL);
}

static void on_collection_checked(struct register_call *call, int rc)
{
    struct provisioner *p = call->arg;

    if (rc != 0) {
        reject_collections(p, call->error);
        return;
    }
    p->progress.valid_collections++;
    provision_again(p, NULL);
}

/* Makes the next of the checks that must precede a change of the collections, and then starts the declaration again. */
static void check_collections(struct provisioner *p)
{
    const S3__Bucket *wanted = p->item->values;

    while (p->progress.valid_collections < wanted->n_collections &&
           collection_is_none(wanted->collections[p->progress.valid_collections]->value))
        p->progress.valid_collections++;
    if (p->progress.valid_collections == wanted->n_collections) {
        p->progress.may_name_collections = true;
        provision_again(p, NULL);
        return;
    }
    register_call_choose(&p->choice, JOURNAL_KIND_MAP, wanted->collections[p->progress.valid_collections]->value);
    p->choice.arg = p;
    p->choice.done = on_collection_checked;
    if (register_call_start(p->gateway->objects, &p->choice) != 0)
        reject_collections(p, p->choice.error);
}

/* `stored` is NULL for a bucket that does not exist. */
static bool changes_collections(const struct provisioner *p, const S3__Bucket *stored)
{
    static const S3__Bucket plain = S3__BUCKET__INIT;
    const S3__Bucket *wanted = p->item->values;

    for (size_t i = 0; i < wanted->n_collections; i++)
        if (s3_collection_differs(stored != NULL ? stored : &plain, wanted->collections[i]))
            return true;
    return false;
}

static bool must_check_collections(const struct provisioner *p, const S3__Bucket *stored)
{
    return !p->progress.may_name_collections && changes_collections(p, stored);
}

/* ---- comparing ---- */

static bool differs(struct provisioner *p, const S3__Bucket *stored, S3__Setting setting)
{
    return setting == S3__SETTING__COLLECTIONS ? changes_collections(p, stored)
                                               : s3_setting_differs(&p->arena, stored, p->item->values, setting);
}

static void apply_guard(struct provisioner *p, const S3__Bucket *stored, S3__Setting setting,
                        const char *(*objection_to)(const S3__Bucket *stored, const S3__Bucket *wanted))
{
    const char *why = (p->differing & 1u << setting) != 0 ? objection_to(stored, p->item->values) : NULL;

    if (why != NULL)
        reject_setting(p, setting, p->item->settings[setting], why);
}

static void compare_settings(struct provisioner *p, const S3__Result *result)
{
    const S3__Bucket *stored = result->bucket;

    for (S3__Setting setting = 0; setting < S3_SETTINGS; setting++)
        if (p->item->settings[setting] != NULL && differs(p, stored, setting))
            p->differing |= 1u << setting;
    apply_guard(p, stored, S3__SETTING__LOCK, s3_objection_to_lock);
    apply_guard(p, stored, S3__SETTING__POLICY, s3_objection_to_policy);
    find_exposing_rules(p, stored, result->usage);
    if (must_check_collections(p, stored))
        check_collections(p);
    else
        write_next_setting(p, NULL);
}

/* ---- creating ---- */

/* NoSuchBucket means that the entry is that of a bucket whose deletion was interrupted. */
static void on_created(struct provisioner *p, const S3__Result *result)
{
    if (result->error == S3_NO_SUCH_BUCKET)
        provision_call(p, NULL, S3_CALL(REMOVE_ENTRY, remove_entry, p->entry), S3_OK, provision_again);
    else if (result->bucket == NULL)
        provision_fail(p, dfs_err_text(DFS_EPROTO));
    else
        compare_settings(p, result);
}

static void on_bucket(struct provisioner *p, const S3__Result *result)
{
    S3__Bucket bucket = *p->item->values;

    if (provision_prepare_binding(p, result->bucket, result->usage))
        return;
    bucket.entry = p->entry;
    if (bucket.versioning == S3__VERSIONING__SUSPENDED)
        bucket.versioning = S3__VERSIONING__OFF;
    if (!changes_collections(p, NULL))
        bucket.n_collections = 0;
    if (result->bucket != NULL)
        compare_settings(p, result);
    else if (must_check_collections(p, NULL))
        check_collections(p);
    else
        provision_call(p, p->entry, S3_CALL(CREATE_BUCKET, create_bucket, &bucket), S3_NO_SUCH_BUCKET, on_created);
}

static void on_bucket_entry(struct provisioner *p, const S3__Result *result)
{
    S3__AddEntry add = S3__ADD_ENTRY__INIT;

    if (result->error == S3_NO_SUCH_BUCKET && provision_prepare_binding(p, NULL, NULL))
        return;
    add.name = p->item->bucket;
    add.partitions = partitions_view(p->gateway->partitions).count;
    if (result->error == S3_NO_SUCH_BUCKET && must_check_collections(p, NULL))
        check_collections(p);
    else if (result->error == S3_NO_SUCH_BUCKET)
        provision_call(p, NULL, S3_CALL(ADD_ENTRY, add_entry, &add), S3_OK, on_bucket_entry);
    else if (provision_keep_entry(p, result))
        provision_call(p, p->entry, S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT), S3_NO_SUCH_BUCKET, on_bucket);
}

void provision_bucket(struct provisioner *p)
{
    provision_get_entry(p, S3_NO_SUCH_BUCKET, on_bucket_entry);
}
