/* A pass for the totals visits the buckets, and then the counters, because a deleted bucket has counters for as long as it has
 * trash.  It also tells the holder which collections they use. */
#include "gateway/s3/store/totals.h"

#include <stdio.h>

#include "gateway/client_load.h"
#include "gateway/s3/auth/policy.h"
#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/store/bindings.h"
#include "gateway/s3/store/collections.h"
#include "gateway/s3/store/versions.h"
#include "gateway/tenant_sizes.h"

#define STEP_SETTINGS_BYTES 4096u /* a step ends once it has read this much, because parsing policies is slow */

static uint64_t size_of(const struct s3_bucket_usage *b)
{
    return b->bytes + b->trash_bytes;
}

static void list_if_large(struct s3_largest_buckets *largest, const S3__Bucket *bucket, const S3__Usage *usage, bool is_deleted)
{
    struct s3_bucket_usage entry = {.quota_bytes = bucket->quota_bytes, .is_deleted = is_deleted};
    struct s3_bucket_usage *smallest = &largest->list[0];

    snprintf(entry.name, sizeof entry.name, "%s", bucket->entry->name);
    snprintf(entry.collection, sizeof entry.collection, "%s", s3_collection_for(bucket, S3__STORAGE_CLASS__STANDARD));
    if (usage != NULL) {
        entry.objects = usage->objects;
        entry.bytes = usage_bytes(usage);
        entry.trash_bytes = usage_trash_bytes(usage);
    }
    if (largest->listed < S3_BUCKETS_LISTED_MAX) {
        largest->list[largest->listed++] = entry;
        return;
    }
    for (uint32_t i = 1; i < largest->listed; i++)
        if (size_of(&largest->list[i]) < size_of(smallest))
            smallest = &largest->list[i];
    if (size_of(&entry) > size_of(smallest))
        *smallest = entry;
}

static void note_size(const struct s3_holder *h, const S3__Bucket *bucket, const S3__Usage *usage)
{
    struct tenant_size size = {.quota_bytes = bucket->quota_bytes};

    tenant_name(TENANT_BUCKET, bytes_str(bucket->entry->name), size.name);
    if (usage != NULL) {
        size.bytes = usage_bytes(usage);
        size.files = usage->objects + usage->old_objects;
    }
    tenant_sizes_note(client_load_sizes(h->gateway->load), h->index, &size);
}

static int add_bucket(struct s3_txn *t, struct bytes row, struct bytes value, struct s3_sums *sums)
{
    struct s3_totals *totals = &sums->totals;
    S3__Bucket *bucket;
    S3__Usage *usage = NULL;
    struct row_key k;
    int rc = row.n == ROW_HEAD_BYTES ? s3_txn_decode(t, value, &s3__bucket__descriptor, &bucket) : DFS_ECORRUPT;

    if (rc == 0)
        rc = collections_watch(t->holder, bucket);
    if (rc == 0)
        rc = binding_date_settings(t, row_of_number(&k, ROW_BUCKET, be64_get(row.p + 1)), bucket);
    if (rc != 0)
        return rc;
    uint64_t quota = bucket->quota_bytes;

    rc = s3_txn_get_usage(t, be64_get(row.p + 1), &usage);
    totals->buckets++;
    sums->has_bindings |= bucket->binding != NULL || bucket->suspended_binding != NULL;
    if (rc == 0 && bucket->entry != NULL && bucket->binding == NULL) { /* a file system reports the size of its files */
        list_if_large(&sums->largest, bucket, usage, false);
        note_size(t->holder, bucket, usage);
    }
    if (usage == NULL)
        return rc;
    if (bucket->lock_enabled)
        totals->lock_bytes += usage->bytes + usage->old_bytes;
    if (usage->upload_bytes > totals->upload_bucket_bytes && bucket->entry != NULL) {
        totals->upload_bucket_bytes = usage->upload_bytes;
        snprintf(totals->upload_bucket, sizeof totals->upload_bucket, "%s", bucket->entry->name);
    }
    if (quota != 0 && usage_bytes(usage) >= quota - quota / 100 * (100 - S3_FULL_PERCENT) && totals->full_buckets++ == 0)
        snprintf(totals->full_bucket, sizeof totals->full_bucket, "%s", bucket->entry != NULL ? bucket->entry->name : "");
    return rc;
}

static int add_if_deleted(struct s3_txn *t, uint64_t id, const S3__Usage *usage, struct s3_sums *sums)
{
    S3__Bucket *deleted = NULL;
    struct row_key k;
    int rc = s3_txn_get(t, row_of_number(&k, ROW_DELETED_BUCKET, id), &s3__bucket__descriptor, &deleted);

    if (rc != 0 || deleted == NULL)
        return rc;
    if (deleted->entry != NULL)
        list_if_large(&sums->largest, deleted, usage, true);
    return collections_watch(t->holder, deleted);
}

static int add_usage(struct s3_txn *t, struct bytes row, struct s3_sums *sums)
{
    struct s3_totals *totals = &sums->totals;
    S3__Usage *usage = NULL;
    int rc = row.n == ROW_HEAD_BYTES ? s3_txn_get_usage(t, be64_get(row.p + 1), &usage) : DFS_ECORRUPT;

    if (rc != 0 || usage == NULL)
        return rc;
    if (usage->trash_bytes != 0 && usage->objects == 0)
        rc = add_if_deleted(t, be64_get(row.p + 1), usage, sums);
    if (rc != 0)
        return rc;
    totals->objects += usage->objects + usage->old_objects;
    totals->bytes += usage_bytes(usage);
    totals->old_bytes += usage->old_bytes;
    totals->upload_bytes += usage->upload_bytes;
    totals->old_objects += usage->old_objects;
    totals->trash_objects += usage_trash_objects(usage);
    totals->trash_bytes += usage_trash_bytes(usage);
    sums->kept_trash_bytes += usage->trash_bytes;
    return 0;
}

int totals_step(struct s3_txn *t, struct sweep_step *step)
{
    enum row_type type = step->position.n != 0 && step->position.p[0] == ROW_USAGE ? ROW_USAGE : ROW_BUCKET;
    struct s3_sums *sums = step->sums;
    struct row_key prefix;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = sweep_scan(t->map, row_begin(&prefix, type), step, &cursor);

    for (uint32_t visited = 0; rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; visited++) {
        if (visited == step->limit)
            return sweep_continue_at(step, row);
        rc = type == ROW_BUCKET ? add_bucket(t, row, value, sums) : add_usage(t, row, sums);
        if (rc != 0)
            return sweep_fail_at(step, row, visited, rc);
    }
    if (rc != DFS_ENOTFOUND)
        return rc;
    return type == ROW_BUCKET ? sweep_continue_at(step, row_begin(&prefix, ROW_USAGE)) : 0;
}

static int validate_policy(struct s3_txn *t, struct bytes value, struct s3_invalid_policies *invalid)
{
    S3__Bucket *bucket;
    char why[POLICY_WHY_MAX];
    int rc = s3_txn_decode(t, value, &s3__bucket__descriptor, &bucket);

    if (rc != 0 || bucket->policy[0] == '\0' || bucket->entry == NULL)
        return rc;
    rc = policy_parse(bytes_str(bucket->policy), bucket->entry->name, NULL, why);
    if (rc == DFS_EINVAL && invalid->count++ == 0)
        snprintf(invalid->bucket, sizeof invalid->bucket, "%s", bucket->entry->name);
    return rc == DFS_EINVAL ? 0 : rc;
}

int policies_step(struct s3_txn *t, struct sweep_step *step)
{
    struct s3_sums *sums = step->sums;
    struct row_key prefix;
    struct map_cursor *cursor;
    struct bytes row, value;
    size_t read_bytes = 0;
    int rc = sweep_scan(t->map, row_begin(&prefix, ROW_BUCKET), step, &cursor);

    for (uint32_t visited = 0; rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; visited++) {
        if (visited == step->limit || read_bytes >= STEP_SETTINGS_BYTES)
            return sweep_continue_at(step, row);
        read_bytes += value.n;
        rc = validate_policy(t, value, &sums->invalid_policies);
        if (rc != 0)
            return sweep_fail_at(step, row, visited, rc);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
