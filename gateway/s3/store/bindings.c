/* Keeps a bucket that serves files from having anything of its own. */
#include "gateway/s3/store/bindings.h"

#include "gateway/s3/base/binding_rules.h"
#include "gateway/s3/base/call.h"

int binding_check_settings(struct s3_txn *t, const S3__Bucket *bucket)
{
    const char *message = bucket->binding != NULL ? s3_objection_to_binding(bucket) : NULL;

    return message != NULL ? s3_txn_reject(t, S3_NOT_IMPLEMENTED, message) : 0;
}

int binding_check_change(struct s3_txn *t, const S3__Binding *wanted)
{
    const S3__Binding *present = t->bucket->binding;

    if (wanted->file_system == 0 || wanted->partition == 0 || wanted->partition >= PARTITIONS_MAX)
        return S3_INVALID_ARGUMENT;
    if (present == NULL || (present->file_system == wanted->file_system && present->subvolume == wanted->subvolume))
        return 0;
    return s3_txn_reject(t, S3_INVALID_BUCKET_STATE, "The bucket serves other files. End that first, with -fs none.");
}

void binding_complete(const struct s3_txn *t, S3__Binding *wanted)
{
    const S3__Binding *present = t->bucket->binding;

    if (present != NULL) {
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

/* A sender that has cached the bucket from before its binding, or is of release 0.6.0, must not find it empty.  A download that
 * has begun before may end. */
int binding_check_call(struct s3_txn *t, const S3__Call *call)
{
    const S3__Binding *binding = t->bucket->binding;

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
