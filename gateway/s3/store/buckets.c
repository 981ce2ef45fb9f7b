#include "gateway/s3/store/buckets.h"

#include "gateway/s3/base/binding_rules.h"
#include "gateway/s3/base/bucket_switches.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/gateway.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/base/public_access.h"
#include "gateway/s3/base/usage.h"
#include "gateway/s3/store/bindings.h"
#include "gateway/s3/store/collections.h"
#include "gateway/s3/store/events.h"
#include "gateway/s3/store/rights_history.h"

/* A page of buckets ends after this many, or after so many bytes of their settings. */
#define LISTED_BUCKETS_MAX 128u
#define LISTED_BYTES_MAX   (256u << 10)

/* Of an encoded Bucket without its earlier policies.  A transaction writes all of it twice: as a row and as its response. */
#define SETTINGS_MAX (448u << 10)
/* Terraform destroys such a bucket only if it gets exactly AWS's message. */
#define VERSIONING_IS_LOCKED "An Object Lock configuration is present on this bucket, so the versioning state cannot be changed."

static int check_settings(struct s3_txn *t, const S3__Bucket *b)
{
    bool has_days = b->lock_days != 0, has_years = b->lock_years != 0;

    if (s3_acls_are_disabled(b) && b->acl != S3__ACL__PRIVATE)
        return S3_INVALID_ACL_WITH_OWNERSHIP;
    if (b->lock_enabled && b->versioning != S3__VERSIONING__ENABLED)
        return s3_txn_reject(t, S3_INVALID_BUCKET_STATE, "A bucket with object lock must have versioning enabled.");
    if (b->lock_mode != S3__LOCK_MODE__UNLOCKED ? !b->lock_enabled || has_days == has_years : has_days || has_years)
        return S3_INVALID_RETENTION_PERIOD;
    if (b->lock_days > S3_RETENTION_DAYS_MAX || b->lock_years > S3_RETENTION_YEARS_MAX)
        return S3_INVALID_RETENTION_PERIOD;
    S3__Bucket present = *b;
    present.n_earlier_policies = 0;
    return s3__bucket__get_packed_size(&present) <= SETTINGS_MAX ? 0 : S3_MAX_MESSAGE_LENGTH_EXCEEDED;
}

static int write_bucket(struct s3_txn *t, S3__Bucket *bucket)
{
    struct row_key k;
    int rc = binding_check_settings(t, bucket);

    if (rc == 0)
        rc = check_settings(t, bucket);
    if (bucket->binding != NULL)
        (void)s3_access_date(bucket, t->rows.date_ms);
    t->bucket = t->result.bucket = bucket;
    return rc == 0 ? s3_txn_put(t, row_of_number(&k, ROW_BUCKET, t->bucket_id), &bucket->base) : rc;
}

int bucket_find_deleted(struct s3_txn *t, S3__Bucket **out)
{
    struct row_key k;

    return s3_txn_get(t, row_of_number(&k, ROW_DELETED_BUCKET, t->bucket_id), &s3__bucket__descriptor, out);
}

static int prepare_new(struct s3_txn *t, S3__Bucket *bucket)
{
    const S3__Bucket wanted = *bucket;

    if (bucket->binding != NULL)
        return S3_INVALID_ARGUMENT;
    if (bucket->lock_enabled)
        bucket->versioning = S3__VERSIONING__ENABLED;
    bucket->n_collections = bucket->n_earlier_policies = 0;
    return collections_change(t, bucket, &wanted, false);
}

int s3_serve_create_bucket(struct s3_txn *t, const S3__Call *call)
{
    S3__Bucket *bucket = call->create_bucket, *deleted = NULL;
    S3__BucketEntry *entry = bucket->entry;
    struct row_key k;

    if (entry == NULL || entry->id == 0 || entry->id != t->bucket_id || entry->partition != t->holder->index)
        return S3_INVALID_ARGUMENT;
    if (t->bucket != NULL) {
        t->result.existed = true;
        t->result.bucket = t->bucket;
        return 0;
    }
    int rc = bucket_find_deleted(t, &deleted);
    if (rc != 0)
        return rc;
    if (deleted != NULL) {
        if (entry->generation <= (deleted->entry != NULL ? deleted->entry->generation : 0))
            return S3_NO_SUCH_BUCKET;
        map_delete(t->map, row_of_number(&k, ROW_DELETED_BUCKET, t->bucket_id));
        bucket = deleted;
        bucket->entry = entry;
    } else {
        rc = prepare_new(t, bucket);
    }
    if (rc == 0)
        rc = write_bucket(t, bucket);
    return rc == 0 && bucket->n_notifications != 0 ? events_update_queues(t) : rc;
}

int s3_serve_get_usage(struct s3_txn *t, const S3__Call *)
{
    int rc = s3_txn_load_usage(t);

    t->result.usage = t->usage;
    return rc;
}

int s3_serve_get_bucket(struct s3_txn *t, const S3__Call *call)
{
    t->result.bucket = t->bucket;
    return s3_serve_get_usage(t, call);
}

int s3_serve_get_deleted_bucket(struct s3_txn *t, const S3__Call *)
{
    int rc = bucket_find_deleted(t, &t->result.bucket);

    return rc == 0 && t->result.bucket == NULL ? S3_NO_SUCH_BUCKET : rc;
}

int s3_serve_set_deleted_access(struct s3_txn *t, const S3__Call *call)
{
    S3__Bucket *b = NULL;
    struct row_key k;
    int rc = bucket_find_deleted(t, &b);

    if (rc != 0 || b == NULL || b->entry == NULL)
        return rc != 0 ? rc : S3_NO_SUCH_BUCKET;
    b->public_get = call->set_deleted_access->public_get;
    rc = policy_replace_in_bucket(t, b, call->set_deleted_access->policy);
    return rc != 0 ? rc : s3_txn_put(t, row_of_number(&k, ROW_DELETED_BUCKET, t->bucket_id), &b->base);
}

static int set_collections(struct s3_txn *t, const S3__Bucket *values)
{
    int rc = s3_txn_load_usage(t);

    if (rc != 0)
        return rc;
    const S3__Usage *u = t->usage;

    rc = collections_change(t, t->bucket, values, usage_bytes(u) + u->trash_bytes != 0);
    return rc == 0 ? write_bucket(t, t->bucket) : rc;
}

static int set_policy(struct s3_txn *t, char *policy)
{
    int rc = policy_replace_in_bucket(t, t->bucket, policy);

    return rc == 0 ? write_bucket(t, t->bucket) : rc;
}

int s3_serve_set_bucket(struct s3_txn *t, const S3__Call *call)
{
    const struct bucket_switch *plain = bucket_switch_of(call->set_bucket->setting);
    const S3__Bucket *values = call->set_bucket->values;
    S3__Bucket *b = t->bucket;

    if (values == NULL)
        return S3_INVALID_ARGUMENT;
    if (plain != NULL) {
        bucket_switch_set(plain, b, bucket_switch_is_on(plain, values));
        return write_bucket(t, b);
    }
    switch (call->set_bucket->setting) {
    case S3__SETTING__ACL:
        b->acl = values->acl;
        break;
    case S3__SETTING__PUBLIC:
        if (values->public_get && !b->public_get && s3_public_block(b).blocks_policy)
            return s3_txn_reject(t, S3_ACCESS_DENIED, S3_PUBLIC_POLICY_BLOCKED);
        b->public_get = values->public_get;
        break;
    case S3__SETTING__QUOTA:
        b->quota_bytes = values->quota_bytes;
        break;
    case S3__SETTING__TAGS:
        b->tags = values->tags;
        b->n_tags = values->n_tags;
        break;
    case S3__SETTING__CORS:
        b->cors = values->cors;
        b->n_cors = values->n_cors;
        break;
    case S3__SETTING__VERSIONING:
        if (values->versioning == S3__VERSIONING__OFF) /* a bucket in that state has no hidden versions */
            return S3_ILLEGAL_VERSIONING_CONFIGURATION;
        if (values->versioning != S3__VERSIONING__ENABLED && b->lock_enabled)
            return s3_txn_reject(t, S3_INVALID_BUCKET_STATE, VERSIONING_IS_LOCKED);
        b->versioning = values->versioning;
        b->states_mfa_delete |= values->states_mfa_delete;
        break;
    case S3__SETTING__LIFECYCLE:
        b->lifecycle = values->lifecycle;
        b->n_lifecycle = values->n_lifecycle;
        b->transition_size_varies = values->transition_size_varies;
        break;
    case S3__SETTING__LOCK: /* it cannot be disabled */
        b->lock_enabled = true;
        b->lock_mode = values->lock_mode;
        b->lock_days = values->lock_days;
        b->lock_years = values->lock_years;
        break;
    case S3__SETTING__POLICY:
        return set_policy(t, values->policy);
    case S3__SETTING__ENCRYPTION:
        b->encrypts = values->encrypts;
        b->has_bucket_key = values->has_bucket_key;
        b->customer_keys = values->customer_keys;
        break;
    case S3__SETTING__OWNERSHIP:
        b->ownership = values->ownership;
        break;
    case S3__SETTING__PUBLIC_BLOCK:
        b->public_block = values->public_block;
        break;
    case S3__SETTING__NOTIFICATIONS:
        b->notifications = values->notifications;
        b->n_notifications = values->n_notifications;
        break;
    case S3__SETTING__COLLECTIONS:
        return set_collections(t, values);
    default:
        return S3_NOT_IMPLEMENTED;
    }
    int rc = write_bucket(t, b);
    return rc == 0 && call->set_bucket->setting == S3__SETTING__NOTIFICATIONS ? events_update_queues(t) : rc;
}

int s3_serve_set_bucket_limit(struct s3_txn *t, const S3__Call *call)
{
    const S3__SetLimit *set = call->set_bucket_limit;

    if (set->sets_rate)
        t->bucket->rate_bytes = set->rate_bytes;
    if (set->sets_iops)
        t->bucket->iops = set->iops;
    return write_bucket(t, t->bucket);
}

static int require_no_rows(struct s3_txn *t, enum row_type type)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = s3_txn_scan(t, row_of_number(&k, type, t->bucket_id), &cursor);

    if (rc == 0)
        rc = map_next(cursor, &row, &value);
    if (rc == DFS_ENOTFOUND)
        return 0;
    return rc != 0 ? rc : S3_BUCKET_NOT_EMPTY;
}

int s3_serve_bind_bucket(struct s3_txn *t, const S3__Call *call)
{
    S3__Binding *binding = call->bind_bucket->binding;
    int rc = binding != NULL ? binding_check_change(t, call->bind_bucket) : 0;

    if (call->bind_bucket->only_repeats && t->bucket->binding == NULL)
        return s3_txn_reject(t, S3_INVALID_BUCKET_STATE, "The bucket no longer serves files.");
    if (binding != NULL)
        binding_complete(t, binding);
    if (call->bind_bucket->enables_implicit_dirs && t->bucket->binding == NULL && t->bucket->suspended_binding == NULL)
        t->bucket->has_implicit_dirs = true;
    t->bucket->binding = binding;
    t->bucket->suspended_binding = NULL;
    if (binding == NULL)
        return write_bucket(t, t->bucket);
    if (rc == 0)
        rc = require_no_rows(t, ROW_OBJECT);
    if (rc == 0)
        rc = require_no_rows(t, ROW_UPLOAD);
    if (rc == 0) /* it rejects versioning, without which there are no hidden versions */
        rc = write_bucket(t, t->bucket);
    if (rc == 0)
        map_raise_version(t->map, BINDING_MAP_VERSION);
    return rc;
}

/* The caller goes on to remove the entry, so a create_bucket that is still under way must not succeed later. */
static int delete_missing(struct s3_txn *t)
{
    S3__Bucket *deleted = NULL, none = S3__BUCKET__INIT;
    S3__BucketEntry entry = S3__BUCKET_ENTRY__INIT;
    struct row_key k;
    int rc = bucket_find_deleted(t, &deleted);

    if (rc != 0 || deleted != NULL || t->bucket_id == 0)
        return rc != 0 ? rc : S3_NO_SUCH_BUCKET;
    entry.id = t->bucket_id;
    none.entry = &entry;
    return s3_txn_put(t, row_of_number(&k, ROW_DELETED_BUCKET, t->bucket_id), &none.base);
}

int s3_serve_delete_bucket(struct s3_txn *t, const S3__Call *)
{
    S3__Garbage garbage = S3__GARBAGE__INIT;
    struct row_key k;

    if (t->bucket == NULL)
        return delete_missing(t);
    int rc = require_no_rows(t, ROW_OBJECT);
    if (rc == 0)
        rc = require_no_rows(t, ROW_VERSION);
    if (rc == 0)
        rc = s3_txn_load_usage(t);
    if (rc == 0)
        rc = s3_txn_put(t, row_of_number(&k, ROW_DELETED_BUCKET, t->bucket_id), &t->bucket->base);
    if (rc != 0)
        return rc;
    map_delete(t->map, row_of_number(&k, ROW_BUCKET, t->bucket_id));
    bool has_rules = t->bucket->n_notifications != 0;
    t->result.had_collections = collections_are_used(t->bucket);
    t->bucket = NULL;
    if (has_rules && (rc = events_update_queues(t)) != 0)
        return rc;
    t->result.id = map_unique(t->map);
    garbage.kind = S3__GARBAGE__KIND__UPLOADS;
    garbage.bucket = t->bucket_id;
    return t->usage->uploads != 0 ? s3_txn_queue(t, (struct trash_stamp){.number = map_unique(t->map)}, &garbage) : 0;
}

/* ---- all buckets of the partition ---- */

int bucket_visit_page(struct s3_txn *t, enum row_type type, uint64_t after, int (*visit)(struct s3_txn *t, struct bytes value))
{
    struct row_key from, prefix, to;
    struct map_cursor *cursor;
    struct bytes row, value;
    size_t read_bytes = 0;

    row_of_number(&from, type, after);
    int rc = map_scan(t->map, row_add_byte(&from, 0), row_after(&to, row_begin(&prefix, type)), &cursor);

    for (uint32_t visited = 0; rc == 0 && visited < LISTED_BUCKETS_MAX && read_bytes < LISTED_BYTES_MAX; visited++) {
        rc = map_next(cursor, &row, &value);
        if (rc != 0)
            break;
        if (row.n != ROW_HEAD_BYTES)
            return DFS_ECORRUPT;
        t->result.id = be64_get(row.p + 1);
        read_bytes += value.n;
        rc = visit(t, value);
    }
    t->result.is_truncated = rc == 0;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int add_usage(struct s3_txn *t, struct bytes value, bool is_deleted)
{
    S3__BucketUsage *listed = arena_message(&t->arena, &s3__bucket_usage__descriptor);
    S3__Bucket *bucket;
    int rc = listed != NULL ? s3_txn_decode(t, value, &s3__bucket__descriptor, &bucket) : DFS_ENOMEM;

    if (rc == 0)
        rc = s3_txn_get_usage(t, t->result.id, &listed->usage);
    if (rc != 0 || bucket->entry == NULL || (is_deleted && listed->usage == NULL))
        return rc;
    listed->name = bucket->entry->name;
    listed->has_binding = bucket->binding != NULL;
    return s3_txn_append(t, &t->result.bucket_usages, &t->result.n_bucket_usages, listed);
}

static int add_present_usage(struct s3_txn *t, struct bytes value)
{
    return add_usage(t, value, false);
}

static int add_deleted_usage(struct s3_txn *t, struct bytes value)
{
    return add_usage(t, value, true);
}

int s3_serve_list_usage(struct s3_txn *t, const S3__Call *call)
{
    if (call->list_usage->lists_deleted)
        return bucket_visit_page(t, ROW_DELETED_BUCKET, call->list_usage->after, add_deleted_usage);
    return bucket_visit_page(t, ROW_BUCKET, call->list_usage->after, add_present_usage);
}
