/* Finds or creates the bucket that objects are restored to.  The rights of the keys are stored between its entry and its rows, so
 * that a bucket which exists has all of its settings and rights.  It gets no access that it had lost when it was deleted. */
#include <stdio.h>

#include "cli/restore/bucket_copy.h"
#include "cli/restore/collection_choice.h"
#include "cli/restore/file_bucket.h"
#include "cli/s3/withheld.h"
#include "gateway/s3/auth/narrowing.h"
#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/bucket_switches.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/store/rows.h"
#include "needle/check.h"
#include "needle/err.h"

struct creation {
    struct worker *worker;
    struct bucket_copy *copy;
    S3__Bucket *settings;
    S3__RemovedEntry *removal; /* the latest of that name; NULL if the cluster knows of none */
};

static struct s3_caller caller_of(const struct creation *c)
{
    return holder_caller(&c->worker->cluster.client, &c->worker->arena);
}

/* A policy names its bucket, and a copy under another name must neither be public nor send events.  Lifecycle rules
 * may be what has deleted the objects, and would delete the copies, which have the same dates. */
static S3__Bucket settings_of(const struct bucket_copy *b)
{
    S3__Bucket settings = *b->source;

    settings.binding = NULL;
    settings.may_lack_names = false;
    settings.n_other_collections = settings.n_earlier_policies = 0;
    if ((b->source->binding != NULL || b->source->suspended_binding != NULL) && settings.acl_bucket == 0)
        settings.acl_bucket = b->source->entry->id; /* its files have ACLs for the saved id */
    if (bucket_copy_renames(b)) {
        settings.suspended_binding = NULL;
        settings.acl_bucket = 0;
        settings.acl = S3__ACL__PRIVATE;
        settings.public_get = false;
        settings.policy = (char *)protobuf_c_empty_string;
        settings.n_notifications = 0;
        settings.n_lifecycle = 0;
    }
    return settings;
}

/* ---- collections ---- */

static int add_pair(const struct creation *c, const char *name, const char *collection)
{
    S3__Pair *pair = arena_message(&c->worker->arena, &s3__pair__descriptor);

    if (pair == NULL)
        return DFS_ENOMEM;
    pair->name = (char *)name;
    pair->value = (char *)collection;
    if (s3_stored_collection(pair) != NULL)
        c->settings->collections[c->settings->n_collections++] = pair;
    return 0;
}

/* For a new bucket.  -collection replaces the collections of all classes. */
static int choose_collections(const struct creation *c)
{
    const S3__Bucket *saved = c->copy->source;
    int rc = 0;

    c->settings->n_collections = 0;
    c->settings->collections = arena_array(&c->worker->arena, saved->n_collections + 1, sizeof(S3__Pair *));
    if (c->settings->collections == NULL)
        return DFS_ENOMEM;
    if (c->copy->collection != NULL)
        return add_pair(c, S3_ANY_CLASS, c->copy->collection);
    for (size_t i = 0; i < saved->n_collections && rc == 0; i++) {
        const char *collection;

        rc = restore_choose_collection(c->worker, JOURNAL_KIND_MAP, saved->collections[i]->value, &collection);
        if (rc == 0)
            rc = add_pair(c, saved->collections[i]->name, collection);
    }
    return rc;
}

/* A bucket that exists keeps its collections, but its trash is then also judged by that of -collection. */
static int note_other_collection(const struct creation *c)
{
    S3__Bucket values = S3__BUCKET__INIT;
    char *name = (char *)c->copy->collection;

    if (name == NULL || s3_names_collection(c->copy->target, name) || c->worker->run->options->dry_run)
        return 0;
    values.other_collections = &name;
    values.n_other_collections = 1;
    if (s3_admin_set_bucket(caller_of(c), c->copy->target->entry, S3__SETTING__COLLECTIONS, &values, NULL) != 0)
        return worker_call_failed(c->worker);
    printf("the bucket '%s' keeps its collection for other objects\n", c->copy->to.bucket);
    return 0;
}

static int take_collection_option(const struct creation *c)
{
    if (c->worker->run->options->collection[0] == '\0')
        return 0;
    return restore_choose_collection(c->worker, JOURNAL_KIND_MAP, "", &c->copy->collection);
}

/* ---- keys, rights and the bucket ---- */

/* The key of the cluster that had this number in the backup, or NULL.  A later key with its name is another one. */
static int find_key(const struct creation *c, struct arena *a, uint64_t number, S3__AccessKey **out)
{
    S3__AccessKey *saved, *present;
    struct row_key k;
    struct bytes id;
    int rc = saved_map_get(c->copy->catalog, row_of_number(&k, ROW_KEY_NUMBER, number), a, &id);

    *out = NULL;
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    if (id.n > ROW_TEXT_MAX)
        return DFS_ECORRUPT;
    rc = saved_map_get_message(c->copy->catalog, row_of_text(&k, ROW_ACCESS_KEY, id), a, &s3__access_key__descriptor, &saved);
    if (rc != 0)
        return rc;
    rc = s3_admin_get_named_key(holder_caller(&c->worker->cluster.client, a), saved->name, &present);
    if (rc == S3_INVALID_ACCESS_KEY_ID)
        return 0;
    if (rc != 0)
        return worker_call_failed(c->worker);
    if (present->number == number || s3_has_same_credentials(present, saved))
        *out = present;
    return 0;
}

static int set_right(const struct creation *c, const S3__AccessKey *key, S3__Right right)
{
    if (s3_admin_set_right(caller_of(c), key->name, c->settings->entry->id, right) != 0)
        return worker_call_failed(c->worker);
    return 0;
}

static S3__Right last_right(const struct creation *c, const S3__AccessKey *key)
{
    for (size_t i = 0; c->removal != NULL && i < c->removal->n_rights; i++)
        if (c->removal->rights[i]->key == key->number)
            return c->removal->rights[i]->right;
    return S3__RIGHT__NO_RIGHT;
}

static int restore_right(void *arg, struct arena *a, struct saved_row row)
{
    const struct creation *c = arg;
    S3__AccessKey *key;

    if (row.key.n != ROW_HEAD_BYTES + 8 || row.value.n != 8 || be64_get(row.value.p) > S3__RIGHT__OWN)
        return DFS_ECORRUPT;
    int rc = find_key(c, a, be64_get(row.key.p + ROW_HEAD_BYTES), &key);
    if (rc != 0 || key == NULL || key->parent_name[0] != '\0') /* it has become a service account, which takes no right */
        return rc;
    S3__Right saved = (S3__Right)be64_get(row.value.p), right = (S3__Right)min_u64(saved, last_right(c, key));

    if (right != saved && !key->admin)
        withheld_right_warn(RESTORE_TOOL, key->name, c->copy->to.bucket, saved);
    return c->worker->run->options->dry_run ? 0 : set_right(c, key, right);
}

static int visit_rights(const struct creation *c)
{
    struct row_key k;

    return saved_map_each(c->copy->catalog, row_of_number(&k, ROW_PERMIT_INDEX, c->copy->source->entry->id), restore_right,
                          (void *)c);
}

/* Another cluster cannot tell what the bucket had last. */
static int allow_ignorance(const struct creation *c, int rc)
{
    return rc == S3_NO_SUCH_BUCKET ? 0 : worker_call_failed(c->worker);
}

static int limit_to_last_access(struct creation *c)
{
    S3__Bucket *last = NULL;
    int rc = s3_admin_get_last_removal(caller_of(c), c->copy->to.bucket, &c->removal);

    if (rc == 0)
        rc = s3_admin_read_deleted_bucket(caller_of(c), c->removal->entry, &last);
    if (rc != 0)
        return allow_ignorance(c, rc);
    int changes = bucket_narrow(&c->worker->arena, c->settings, last);

    if (changes > 0)
        withheld_settings_warn(RESTORE_TOOL, c->copy->source, changes);
    return changes < 0 ? changes : 0;
}

struct rights_restore {
    struct bucket_creation steps;
    const struct creation *creation;
    S3__AccessKey *creator;
    int rc;
};

static int restore_rights(struct bucket_creation *steps, S3__BucketEntry *entry)
{
    struct rights_restore *r = CONTAINER_OF(steps, struct rights_restore, steps);
    const struct creation *c = r->creation;

    c->settings->entry = entry;
    if (r->creator != NULL) /* it may have lost its right before the backup */
        r->rc = set_right(c, r->creator, S3__RIGHT__NO_RIGHT);
    if (r->rc == 0)
        r->rc = visit_rights(c);
    return r->rc;
}

/* For a bucket that a client's request has created with the defaults, when it met the new entry. */
static int apply_settings(const struct creation *c, S3__Result **out)
{
    int rc = 0;

    for (unsigned i = 0; i < s3__setting__descriptor.n_values && rc == 0; i++) {
        S3__Setting setting = (S3__Setting)s3__setting__descriptor.values[i].value;
        const struct bucket_switch *plain = bucket_switch_of(setting);

        if (setting == S3__SETTING__VERSIONING && c->settings->versioning == S3__VERSIONING__OFF)
            continue;
        if (plain != NULL && bucket_switch_is_on(plain, c->settings) == plain->is_inverted) /* its default */
            continue;
        if (setting == S3__SETTING__LOCK && !c->settings->lock_enabled)
            continue;
        if (setting == S3__SETTING__COLLECTIONS && c->settings->n_collections == 0)
            continue;
        rc = s3_admin_set_bucket(caller_of(c), c->settings->entry, setting, c->settings, out);
    }
    return rc;
}

static int take_target(const struct creation *c, const S3__Result *result)
{
    if (result->bucket == NULL || result->bucket->entry == NULL)
        return worker_fail(c->worker, "the gateway's response is incomplete");
    c->copy->target = result->bucket;
    return 0;
}

/* Under its old name the bucket gets its creator and its rights again.  Otherwise only admin keys can use it. */
static int create(const struct creation *c)
{
    struct rights_restore r = {.steps = {.name = c->copy->to.bucket, .settings = c->settings}, .creation = c};
    int rc = 0;

    if (!bucket_copy_renames(c->copy)) {
        r.steps.on_entry = restore_rights;
        rc = find_key(c, &c->worker->arena, c->copy->source->entry->creator, &r.creator);
    }
    if (rc != 0)
        return rc;
    if (r.creator != NULL && (r.creator->admin || r.creator->may_create))
        r.steps.owner_id = r.creator->id;
    rc = s3_admin_create_bucket(caller_of(c), &r.steps);
    if (rc == 0 && r.steps.result->existed && !r.steps.had_entry)
        rc = apply_settings(c, &r.steps.result);
    if (rc != 0)
        return r.rc != 0 ? r.rc : worker_call_failed(c->worker);
    c->copy->is_created = !r.steps.had_entry;
    return take_target(c, r.steps.result);
}

static void warn_if_settings_differ(const struct creation *c)
{
    struct arena *a = &c->worker->arena;

    c->settings->entry = c->copy->target->entry;
    c->settings->binding = c->copy->target->binding;
    c->settings->suspended_binding = c->copy->target->suspended_binding;
    c->settings->acl_bucket = c->copy->target->acl_bucket;
    c->settings->other_collections = c->copy->target->other_collections;
    c->settings->n_other_collections = c->copy->target->n_other_collections;
    c->settings->earlier_policies = c->copy->target->earlier_policies;
    c->settings->n_earlier_policies = c->copy->target->n_earlier_policies;
    struct bytes saved = arena_pack(a, &c->settings->base);
    struct bytes present = arena_pack(a, &c->copy->target->base);
    if (!a->failed && !bytes_eq(saved, present))
        printf("the bucket '%s' keeps its settings, which differ from those in the backup\n", c->copy->to.bucket);
}

static bool takes_no_objects(const struct bucket_copy *b)
{
    return b->target->binding != NULL && file_bucket_binding(b->source) == NULL;
}

static int reject_files(struct worker *w, const S3__Bucket *bucket)
{
    return worker_fail(w, "the bucket '%s' serves the files of a file system: use fs://%s/KEY instead", bucket->entry->name,
                       bucket->binding->name);
}

int bucket_copy_open_target(struct worker *w, struct bucket_copy *b)
{
    struct creation c = {.worker = w, .copy = b, .settings = arena_alloc(&w->arena, sizeof(S3__Bucket))};
    S3__Result *result;

    if (c.settings == NULL)
        return DFS_ENOMEM;
    *c.settings = settings_of(b);
    int rc = take_collection_option(&c);
    if (rc != 0)
        return rc;
    rc = s3_admin_find_bucket(caller_of(&c), b->to.bucket, &result);
    if (rc == 0) {
        rc = take_target(&c, result);
        if (rc == 0 && takes_no_objects(b))
            return reject_files(w, b->target);
        if (rc == 0 && b->from.key[0] == '\0')
            warn_if_settings_differ(&c);
        return rc == 0 ? note_other_collection(&c) : rc;
    }
    if (rc != S3_NO_SUCH_BUCKET)
        return worker_call_failed(w);
    rc = choose_collections(&c);
    if (rc == 0 && !bucket_copy_renames(b))
        rc = limit_to_last_access(&c);
    if (rc != 0)
        return rc;
    if (w->run->options->dry_run) {
        b->target = c.settings;
        b->lacks_target = true;
        b->is_created = true;
        printf("would create the bucket '%s'\n", b->to.bucket);
        return bucket_copy_renames(b) ? 0 : visit_rights(&c);
    }
    rc = create(&c);
    if (rc == 0)
        printf("created the bucket '%s'%s\n", b->to.bucket, bucket_copy_renames(b) ? ", which only admin keys can use" : "");
    return rc;
}
