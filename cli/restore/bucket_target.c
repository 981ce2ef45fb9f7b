/* Finds or creates the bucket that objects are restored to.  The steps are those of gateway/s3/api/buckets.c, with the rights of
 * the keys between them, so that a bucket which exists has all of its settings and rights. */
#include <stdio.h>

#include "cli/restore/bucket_copy.h"
#include "cli/restore/collection_choice.h"
#include "cli/restore/file_bucket.h"
#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/store/rows.h"
#include "needle/err.h"

#define CREATE_ATTEMPTS 3u

struct creation {
    struct worker *worker;
    struct bucket_copy *copy;
    S3__Bucket *settings;
};

static int call(const struct creation *c, const S3__BucketEntry *bucket, S3__Call *request, S3__Result **out)
{
    return holder_call(&c->worker->cluster.client, &c->worker->arena, bucket, request, out);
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
    S3__SetBucket set = S3__SET_BUCKET__INIT;
    char *name = (char *)c->copy->collection;

    if (name == NULL || s3_names_collection(c->copy->target, name) || c->worker->run->options->dry_run)
        return 0;
    values.other_collections = &name;
    values.n_other_collections = 1;
    set.setting = S3__SETTING__COLLECTIONS;
    set.values = &values;
    if (call(c, c->copy->target->entry, S3_CALL(SET_BUCKET, set_bucket, &set), NULL) != 0)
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
    S3__Name name = S3__NAME__INIT;
    S3__AccessKey *saved;
    S3__Result *result;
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
    name.name = saved->name;
    rc = holder_call(&c->worker->cluster.client, a, NULL, S3_CALL(GET_NAMED_KEY, get_named_key, &name), &result);
    if (rc == S3_INVALID_ACCESS_KEY_ID)
        return 0;
    if (rc != 0)
        return worker_call_failed(c->worker);
    if (result->access_key != NULL && (result->access_key->number == number || strcmp(result->access_key->id, saved->id) == 0))
        *out = result->access_key;
    return 0;
}

static int set_right(const struct creation *c, const S3__AccessKey *key, S3__Right right)
{
    S3__SetPermit set = S3__SET_PERMIT__INIT;
    S3__Permit permit = S3__PERMIT__INIT;

    permit.bucket = c->settings->entry->id;
    permit.right = right;
    set.key_name = key->name;
    set.permit = &permit;
    if (call(c, NULL, S3_CALL(SET_PERMIT, set_permit, &set), NULL) != 0)
        return worker_call_failed(c->worker);
    return 0;
}

static int restore_right(void *arg, struct arena *a, struct saved_row row)
{
    S3__AccessKey *key;

    if (row.key.n != ROW_HEAD_BYTES + 8 || row.value.n != 8 || be64_get(row.value.p) > S3__RIGHT__OWN)
        return DFS_ECORRUPT;
    int rc = find_key(arg, a, be64_get(row.key.p + ROW_HEAD_BYTES), &key);
    if (rc != 0 || key == NULL || key->parent_name[0] != '\0') /* it has become a service account, which takes no right */
        return rc;
    return set_right(arg, key, (S3__Right)be64_get(row.value.p));
}

/* Under its old name the bucket gets its creator and its rights again.  Otherwise only admin keys can use it. */
static int add_entry(const struct creation *c, bool *existed)
{
    S3__AddEntry add = S3__ADD_ENTRY__INIT;
    S3__AccessKey *creator = NULL;
    S3__Result *result;
    struct row_key k;
    int rc = 0;

    if (!bucket_copy_renames(c->copy))
        rc = find_key(c, &c->worker->arena, c->copy->source->entry->creator, &creator);
    if (rc != 0)
        return rc;
    if (creator != NULL && (creator->admin || creator->may_create))
        add.key_id = creator->id;
    add.name = c->copy->to.bucket;
    add.partitions = partitions_view(c->worker->cluster.client.partitions).count;
    if (call(c, NULL, S3_CALL(ADD_ENTRY, add_entry, &add), &result) != 0 || result->n_entries != 1)
        return worker_call_failed(c->worker);
    c->settings->entry = result->entries[0];
    *existed = result->existed;
    if (bucket_copy_renames(c->copy))
        return 0;
    if (creator != NULL) /* it may have lost its right before the backup */
        rc = set_right(c, creator, S3__RIGHT__NO_RIGHT);
    if (rc != 0)
        return rc;
    return saved_map_each(c->copy->catalog, row_of_number(&k, ROW_PERMIT_INDEX, c->copy->source->entry->id), restore_right,
                          (void *)c);
}

/* For a bucket that a client's request has created with the defaults, when it met the new entry. */
static int apply_settings(const struct creation *c, S3__Result **out)
{
    S3__SetBucket set = S3__SET_BUCKET__INIT;
    int rc = 0;

    set.values = c->settings;
    for (unsigned i = 0; i < s3__setting__descriptor.n_values && rc == 0; i++) {
        set.setting = (S3__Setting)s3__setting__descriptor.values[i].value;
        if (set.setting == S3__SETTING__VERSIONING && c->settings->versioning == S3__VERSIONING__OFF)
            continue;
        if (set.setting == S3__SETTING__TRASH_REQUESTS && !c->settings->denies_trash_requests)
            continue;
        if (set.setting == S3__SETTING__LOCK && !c->settings->lock_enabled)
            continue;
        if (set.setting == S3__SETTING__COLLECTIONS && c->settings->n_collections == 0)
            continue;
        if (set.setting == S3__SETTING__IMPLICIT_DIRS && !c->settings->has_implicit_dirs)
            continue;
        rc = call(c, c->settings->entry, S3_CALL(SET_BUCKET, set_bucket, &set), out);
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

static int create(const struct creation *c)
{
    for (uint32_t attempt = 0; attempt < CREATE_ATTEMPTS; attempt++) {
        S3__Result *result;
        bool had_entry;
        int rc = add_entry(c, &had_entry);

        if (rc != 0)
            return rc;
        rc = call(c, c->settings->entry, S3_CALL(CREATE_BUCKET, create_bucket, c->settings), &result);
        if (rc == 0 && result->existed && !had_entry)
            rc = apply_settings(c, &result);
        c->copy->is_created = rc == 0 && !had_entry;
        if (rc == 0)
            return take_target(c, result);
        if (rc == S3_NO_SUCH_BUCKET) /* the entry is that of a deleted bucket */
            rc = call(c, NULL, S3_CALL(REMOVE_ENTRY, remove_entry, c->settings->entry), NULL);
        if (rc != 0)
            return worker_call_failed(c->worker);
    }
    return worker_fail(c->worker, "somebody keeps deleting the bucket '%s'", c->copy->to.bucket);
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
    const struct creation c = {.worker = w, .copy = b, .settings = arena_alloc(&w->arena, sizeof(S3__Bucket))};
    S3__Empty empty = S3__EMPTY__INIT;
    S3__BucketEntry *entry;
    S3__Result *result;

    if (c.settings == NULL)
        return DFS_ENOMEM;
    *c.settings = settings_of(b);
    int rc = take_collection_option(&c);
    if (rc != 0)
        return rc;
    rc = holder_get_entry(&w->cluster.client, &w->arena, b->to.bucket, &entry);
    if (rc == 0)
        rc = call(&c, entry, S3_CALL(GET_BUCKET, get_bucket, &empty), &result);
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
    if (rc != 0)
        return rc;
    if (w->run->options->dry_run) {
        b->target = c.settings;
        b->lacks_target = true;
        b->is_created = true;
        printf("would create the bucket '%s'\n", b->to.bucket);
        return 0;
    }
    rc = create(&c);
    if (rc == 0)
        printf("created the bucket '%s'%s\n", b->to.bucket, bucket_copy_renames(b) ? ", which only admin keys can use" : "");
    return rc;
}
