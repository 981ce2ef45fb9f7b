#include "cli/s3/import/buckets.h"

#include "cli/s3/import/bucket_settings.h"
#include "gateway/s3/admin/lifecycle_guard.h"
#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/base/gateway.h"
#include "gateway/s3/base/public_access.h"
#include "gateway/s3/provision/guards.h"
#include "needle/array.h"
#include "net/text/text_buffer.h"

#define BIT(setting) (1u << (setting))

struct imported_bucket {
    const char *name;
    S3__Bucket *values;
    bool is_new;
    uint32_t changes; /* of one that exists: a BIT() for each setting that is to be written */
};

/* In the order in which they are written, so that a run which is killed leaves no policy or rule without the protection. */
static const struct {
    S3__Setting setting;
    const char *name;
} settings[] = {
    {S3__SETTING__VERSIONING, "versioning"}, {S3__SETTING__LOCK, "object lock"}, {S3__SETTING__ENCRYPTION, "encryption"},
    {S3__SETTING__QUOTA, "quota"},           {S3__SETTING__TAGS, "tags"},        {S3__SETTING__POLICY, "policy"},
    {S3__SETTING__LIFECYCLE, "lifecycle"},
};

#define note(im, bucket, reason, ...) report_note(&(im)->report, REPORT_BUCKET, (bucket), reason, __VA_ARGS__)

/* ---- reading ---- */

static int read_bucket(struct import *im, struct imported_buckets *b, const struct export_file *files, size_t count)
{
    struct imported_bucket item = {.name = files->dir};
    bool is_exported = false;

    for (size_t i = 0; i < count; i++)
        is_exported |= bucket_settings_always_have(files[i].name);
    if (!is_exported)
        return import_damaged(im, &im->buckets, files->dir, files->name, "is not part of a bucket, which would have a quota.json");
    if (!s3_is_bucket_name(item.name)) {
        report_count(&im->report, REPORT_BUCKET, REPORT_LEFT_OUT);
        note(im, item.name, "name",
             "The bucket is left out, because a name has " S3_BUCKET_NAME_RULE ". Rename its directory in the unpacked export.");
        return 0;
    }
    if (!ARRAY_RESERVE(b->items, b->cap, b->count + 1))
        return import_out_of_memory(im);
    int rc = bucket_settings_read(im, files, count, &item.values);

    if (rc == 0)
        b->items[b->count++] = item;
    return rc;
}

/* Nothing tells such an export from one of a later release whose buckets have no policies. */
static void note_absent_policies(struct import *im)
{
    for (size_t i = 0; i < im->buckets.count; i++)
        if (strcmp(im->buckets.files[i].name, "policy.json") == 0)
            return;
    note(im, "*", "policies_unknown",
         "The export has no bucket policy. MinIO before RELEASE.2024-08-26 exports none, and its public buckets are then private "
         "in dfs. With such a release, unpack the export, save each policy that `mc anonymous get-json` prints as "
         "BUCKET/policy.json, and import that directory.");
}

int buckets_read(struct import *im, struct imported_buckets *b)
{
    const struct minio_export *e = &im->buckets;
    int rc = 0;

    for (size_t first = 0, end = 0; first < e->count && rc == 0; first = end) {
        while (end < e->count && strcmp(e->files[end].dir, e->files[first].dir) == 0)
            end++;
        rc = read_bucket(im, b, &e->files[first], end - first);
    }
    if (b->count != 0)
        note_absent_policies(im);
    return rc;
}

/* ---- planning ---- */

/* Frees the results of earlier calls.  DFS_ENOTFOUND, also for a bucket whose creation or deletion was interrupted. */
static int find_bucket(struct command_run *run, const char *name, S3__Result **out)
{
    arena_release(&run->arena);
    run->bucket_name = name;
    return COMMAND_ADMIN(run, s3_admin_find_bucket, name, out);
}

/* Why not even -overwrite changes the setting, or NULL. */
static const char *objection_to(const S3__Bucket *stored, const S3__Bucket *wanted, S3__Setting setting)
{
    if (stored->binding != NULL)
        return "the bucket serves a file system";
    if (setting == S3__SETTING__VERSIONING && wanted->versioning != S3__VERSIONING__ENABLED)
        return "an import never suspends versioning";
    if (setting == S3__SETTING__ENCRYPTION && !wanted->encrypts)
        return "an import never ends encryption";
    if (setting == S3__SETTING__LOCK)
        return s3_objection_to_lock(stored, wanted);
    return setting == S3__SETTING__POLICY ? s3_objection_to_policy(stored, wanted) : NULL;
}

/* Leaves the lifecycle as it is if a rule may expire an object that the bucket has earlier than the stored rules do. */
static int guard_objects(struct import *im, struct imported_bucket *item, const S3__Result *stored)
{
    for (size_t i = 0; i < item->values->n_lifecycle; i++) {
        bool exposes = false;
        int rc = COMMAND_ADMIN(&im->run, s3_admin_rule_exposes, stored, item->values, i, &exposes);

        if (rc != 0)
            return rc;
        if (!exposes)
            continue;
        item->changes &= ~BIT(S3__SETTING__LIFECYCLE);
        note(im, item->name, "expire_existing",
             "The lifecycle stays as it is, because the rule '%s' would delete objects that the bucket already has. To accept "
             "that, add -expireExisting.",
             item->values->lifecycle[i]->id);
    }
    return 0;
}

static void note_changes(struct import *im, const struct imported_bucket *item)
{
    struct text_buffer names = {0};

    for (size_t i = 0; i < ARRAY_LEN(settings); i++)
        if ((item->changes & BIT(settings[i].setting)) != 0)
            text_printf(&names, "%s%s", names.len != 0 ? ", " : "", settings[i].name);
    if (names.failed)
        im->report.failed = true;
    else if (im->run.options->overwrite)
        note(im, item->name, "overwritten", "The bucket exists, and gets these settings from the export: %s.", names.data);
    else
        note(im, item->name, "exists",
             "The bucket exists, and keeps these settings although the export has others: %s. -overwrite replaces them. The "
             "imported policies that name the bucket apply to it either way.",
             names.data);
    text_release(&names);
}

static int plan_existing(struct import *im, struct imported_bucket *item, const S3__Result *stored)
{
    const struct tool_options *o = im->run.options;
    bool differs = false;
    int rc = 0;

    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        if (!s3_setting_differs(&im->run.arena, stored->bucket, item->values, settings[i].setting))
            continue;
        const char *objection = objection_to(stored->bucket, item->values, settings[i].setting);

        differs = true;
        if (objection == NULL)
            item->changes |= BIT(settings[i].setting);
        else
            note(im, item->name, "protected", "The bucket exists, and keeps its %s even with -overwrite: %s%s", settings[i].name,
                 objection, objection[strlen(objection) - 1] == '.' ? "" : ".");
    }
    if (s3_serves_everybody(stored->bucket) || s3_effective_acl(stored->bucket, stored->bucket->acl) != S3__ACL__PRIVATE)
        note(im, item->name, "public",
             "The bucket exists, and stays public by its ACL or by -public, whatever MinIO allowed. Look at it with `dfs s3 bucket "
             "NAME` before you copy objects into it.");
    if (o->overwrite && !o->expires_existing && (item->changes & BIT(S3__SETTING__LIFECYCLE)) != 0)
        rc = guard_objects(im, item, stored);
    if (item->changes != 0)
        note_changes(im, item);
    if (!o->overwrite)
        item->changes = 0;
    report_count(&im->report, REPORT_BUCKET, item->changes != 0 ? REPORT_CHANGED : differs ? REPORT_KEPT : REPORT_UNCHANGED);
    return rc;
}

static int compare_with_entry(const void *name, const void *entry)
{
    return strcmp(name, (*(S3__BucketEntry *const *)entry)->name);
}

/* Marks the buckets whose names are free, and checks that the cluster can take them. */
static int find_new_buckets(struct import *im, struct imported_buckets *b)
{
    S3__Result *all = NULL;
    size_t added = 0;
    int rc = command_call(&im->run, NULL, S3_CALL(LIST_BUCKETS, list_buckets, &(S3__ListBuckets)S3__LIST_BUCKETS__INIT), &all);

    if (rc != 0)
        return rc;
    for (size_t i = 0; i < b->count; i++) {
        b->items[i].is_new = all->n_entries == 0 || bsearch(b->items[i].name, all->entries, all->n_entries,
                                                            sizeof(S3__BucketEntry *), compare_with_entry) == NULL;
        added += b->items[i].is_new;
    }
    if (all->n_entries + added > S3_BUCKETS_MAX)
        return command_fail(&im->run, DFS_ETOOBIG, "a cluster has at most %u buckets, but it has %zu and the export would add %zu",
                            S3_BUCKETS_MAX, all->n_entries, added);
    return 0;
}

int buckets_plan(struct import *im, struct imported_buckets *b)
{
    int rc = find_new_buckets(im, b);

    for (size_t i = 0; i < b->count && rc == 0; i++) {
        struct imported_bucket *item = &b->items[i];
        S3__Result *stored = NULL;

        rc = item->is_new ? DFS_ENOTFOUND : find_bucket(&im->run, item->name, &stored);
        item->is_new = rc == DFS_ENOTFOUND;
        if (item->is_new) {
            report_count(&im->report, REPORT_BUCKET, REPORT_CREATED);
            rc = 0;
        } else if (rc == 0) {
            rc = plan_existing(im, item, stored);
        }
    }
    return rc;
}

/* ---- applying ---- */

static int create_bucket(struct command_run *run, const struct imported_bucket *item)
{
    S3__Bucket bucket = *item->values;
    struct bucket_creation creation = {.name = item->name, .settings = &bucket};

    arena_release(&run->arena);
    run->bucket_name = item->name;
    int rc = COMMAND_ADMIN(run, s3_admin_create_bucket, &creation);

    for (size_t i = 0; i < ARRAY_LEN(settings) && rc == 0 && creation.result->existed; i++)
        if (s3_setting_differs(&run->arena, creation.result->bucket, item->values, settings[i].setting))
            rc = command_fail(run, DFS_EEXIST, "somebody else has just created it");
    return rc;
}

static int change_bucket(struct command_run *run, const struct imported_bucket *item)
{
    S3__Result *stored = NULL;
    int rc = find_bucket(run, item->name, &stored);

    for (size_t i = 0; i < ARRAY_LEN(settings) && rc == 0; i++)
        if ((item->changes & BIT(settings[i].setting)) != 0)
            rc = COMMAND_ADMIN(run, s3_admin_set_bucket, stored->bucket->entry, settings[i].setting, item->values, NULL);
    return rc;
}

int buckets_apply(struct import *im, const struct imported_buckets *b)
{
    struct command_run *run = &im->run;

    for (size_t i = 0; i < b->count; i++) {
        const struct imported_bucket *item = &b->items[i];

        if (!item->is_new && item->changes == 0)
            continue;
        run->has_changed = true;
        int rc = item->is_new ? create_bucket(run, item) : change_bucket(run, item);

        if (rc != 0)
            return command_fail(run, rc, "cannot import the bucket '%s': %s", item->name, run->client.admin.error);
    }
    return 0;
}

void buckets_release(struct imported_buckets *b)
{
    for (size_t i = 0; i < b->count; i++)
        s3__bucket__free_unpacked(b->items[i].values, NULL);
    free(b->items);
    *b = (struct imported_buckets){0};
}
