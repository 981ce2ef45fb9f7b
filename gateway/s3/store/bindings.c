/* Keeps a bucket that serves files from having anything of its own, and lists such buckets. */
#include "gateway/s3/store/bindings.h"

#include "gateway/s3/base/binding_rules.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/store/buckets.h"

int binding_check_settings(struct s3_txn *t, const S3__Bucket *bucket)
{
    const char *message = bucket->binding != NULL ? s3_objection_to_binding(bucket) : NULL;

    return message != NULL ? s3_txn_reject(t, S3_NOT_IMPLEMENTED, message) : 0;
}

int binding_check_change(struct s3_txn *t, const S3__BindBucket *bind)
{
    const S3__Binding *present = t->bucket->binding, *wanted = bind->binding;

    if (wanted->file_system == 0 || wanted->partition == 0 || wanted->partition >= PARTITIONS_MAX)
        return S3_INVALID_ARGUMENT;
    if (present == NULL || s3_has_same_files(present, wanted) || s3_has_same_files(present, bind->replaced))
        return 0;
    return s3_txn_reject(t, S3_INVALID_BUCKET_STATE, S3_SERVES_OTHER_FILES);
}

void binding_complete(const struct s3_txn *t, S3__Binding *wanted)
{
    const S3__Binding *present = t->bucket->binding != NULL ? t->bucket->binding : t->bucket->suspended_binding;

    wanted->access_changed_ms = 0;
    if (s3_has_same_files(wanted, present)) {
        wanted->access_changed_ms = present->access_changed_ms;
        wanted->access_crc = present->access_crc;
        wanted->bound_ms = present->bound_ms;
        wanted->has_tied_acls |= present->has_tied_acls;
    } else if (wanted->bound_ms == 0) {
        wanted->bound_ms = t->now_ms;
    }
}

static bool is_about_trash(const S3__Call *call)
{
    switch (call->op_case) {
    case S3__CALL__OP_UNDO:
    case S3__CALL__OP_PURGE:
    case S3__CALL__OP_LIST_TRASH:
    case S3__CALL__OP_RESTORE_TRASH:
    case S3__CALL__OP_RESTORE_OBJECT:
        return true;
    default:
        return false;
    }
}

/* A sender that has cached the bucket from before its binding must not find it empty.  A download that
 * has begun before may end. */
int binding_check_call(struct s3_txn *t, const S3__Call *call)
{
    const S3__Binding *binding = t->bucket->binding;

    if (t->bucket->suspended_binding != NULL && s3_call_follows_binding(call))
        return s3_txn_reject(t, S3_INVALID_BUCKET_STATE, "A restore has suspended the bucket, until an operator binds it again.");
    if (binding == NULL || call->op_case == S3__CALL__OP_LOCATE)
        return 0;
    if (s3_call_follows_binding(call))
        return s3_txn_reject(t, S3_SERVICE_UNAVAILABLE, "The bucket now serves the files of a file system. Try again.");
    if (!is_about_trash(call))
        return 0;
    const char *message =
        arena_printf(&t->arena, "The bucket serves the files of a file system. Use fs://%s/KEY instead.", binding->name);

    return message != NULL ? s3_txn_reject(t, S3_INVALID_BUCKET_STATE, message) : DFS_ENOMEM;
}

int binding_date_settings(struct s3_txn *t, struct bytes row, S3__Bucket *bucket)
{
    if (bucket->binding == NULL || map_is_full(t->map) || !s3_access_date(bucket, t->rows.date_ms))
        return 0;
    return s3_txn_put(t, row, &bucket->base);
}

/* One damaged bucket must not hide the others. */
static int add_if_bound(struct s3_txn *t, struct bytes value)
{
    S3__Bucket *bucket;
    int rc = s3_txn_decode(t, value, &s3__bucket__descriptor, &bucket);

    if (rc != 0 || (bucket->binding == NULL && bucket->suspended_binding == NULL) || bucket->entry == NULL)
        return rc == DFS_ECORRUPT ? 0 : rc;
    S3__BoundBucket *bound = arena_message(&t->arena, &s3__bound_bucket__descriptor);

    if (bound == NULL)
        return DFS_ENOMEM;
    bound->name = bucket->entry->name;
    bound->is_suspended = bucket->binding == NULL;
    bound->binding = bound->is_suspended ? bucket->suspended_binding : bucket->binding;
    return s3_txn_append(t, &t->result.bound_buckets, &t->result.n_bound_buckets, bound);
}

int s3_serve_list_bindings(struct s3_txn *t, const S3__Call *call)
{
    return bucket_visit_page(t, ROW_BUCKET, call->list_bindings->after, add_if_bound);
}
