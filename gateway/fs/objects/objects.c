/* Decodes the S3 call in an ObjectCall, checks that its files exist, and encodes its result. */
#include "gateway/fs/objects/objects.h"

#include "gateway/fs/objects/completion.h"
#include "gateway/fs/objects/deletions.h"
#include "gateway/fs/objects/lists.h"
#include "gateway/fs/objects/reads.h"
#include "gateway/fs/objects/upload_list.h"
#include "gateway/fs/objects/uploads.h"
#include "gateway/fs/objects/writes.h"
#include "gateway/fs/store/space.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/s3/base/call.h"

static int check_binding(struct fs_txn *t, uint64_t subvolume)
{
    struct fs_subvolume *s;

    if (!t->system->has_buckets)
        return FS_NO_BUCKETS;
    if (subvolume == 0)
        return 0;
    int rc = fs_subvolume_load(t, subvolume, &s);

    if (rc != 0)
        return rc == ENOENT ? FS_REMOVED : rc;
    return s->row->state == FS__STATE__ACTIVE ? 0 : FS_REMOVED;
}

static int serve_usage(struct object_txn *o)
{
    struct fs_txn *t = o->txn;

    o->result.usage = arena_message(&t->arena, &s3__usage__descriptor);
    if (o->result.usage == NULL)
        return DFS_ENOMEM;
    t->subvolume = o->call->subvolume;
    int rc = fs_txn_respond_usage(t);

    if (rc != 0)
        return rc;
    const Fs__Usage *usage = t->subvolume != 0 ? t->result.subvolume_usage : t->result.usage;

    o->result.usage->objects = usage->files;
    o->result.usage->bytes = usage->bytes;
    o->result.collection = usage->collection;
    o->result.quota_left_bytes = UINT64_MAX;
    if (usage->quota_bytes != 0)
        o->result.quota_left_bytes = usage->quota_bytes - min_u64(usage->bytes, usage->quota_bytes);
    return 0;
}

static int dispatch(struct object_txn *o, const S3__Call *call)
{
    if (!message_is_understood(&call->base))
        return object_reject(o, S3_NOT_IMPLEMENTED, "The gateway that holds the file system does not understand this call.");
    switch (call->op_case) {
    case S3__CALL__OP_GET_OBJECT:
        return object_serve_get(o, call->get_object);
    case S3__CALL__OP_PUT_OBJECT:
        return object_serve_put(o, call->put_object);
    case S3__CALL__OP_SET_OBJECT:
        return object_serve_set(o, call->set_object);
    case S3__CALL__OP_DELETE_OBJECTS:
        return object_serve_delete(o, call->delete_objects);
    case S3__CALL__OP_GET_USAGE:
        return serve_usage(o);
    case S3__CALL__OP_LOCATE:
        return object_serve_locate(o, call->locate);
    case S3__CALL__OP_LIST:
        if (call->list->listing == S3__LISTING__UPLOADS)
            return object_serve_list_uploads(o, call->bucket, call->list);
        return object_serve_list(o, call->list);
    case S3__CALL__OP_CREATE_UPLOAD:
        return object_serve_create_upload(o, call->bucket, call->create_upload);
    case S3__CALL__OP_GET_UPLOAD:
        return object_serve_get_upload(o, call->bucket, call->get_upload);
    case S3__CALL__OP_PUT_PART:
        return object_serve_put_part(o, call->bucket, call->put_part);
    case S3__CALL__OP_COMPLETE_UPLOAD:
        return object_serve_complete_upload(o, call->bucket, call->complete_upload);
    case S3__CALL__OP_ABORT_UPLOAD:
        return object_serve_abort_upload(o, call->bucket, call->abort_upload);
    default:
        return object_reject(o, S3_NOT_IMPLEMENTED, "A bucket that serves files does not support this request.");
    }
}

/* As in an ordinary bucket, the client decides whether to wait for room, and is told to retry while a server is expected back. */
static int reject_for_space(struct object_txn *o)
{
    const struct map_txn *map = o->txn->rows.map;

    if (map_is_full(map))
        return object_reject(o, map_stays_full(map) ? S3_INSUFFICIENT_STORAGE : S3_SERVICE_UNAVAILABLE, "");
    if (fs_space_rejects_names(o->txn))
        return object_reject(o, S3_INSUFFICIENT_STORAGE, "The index of this bucket's file system is full. Delete objects.");
    return object_reject(o, S3_INSUFFICIENT_STORAGE, "");
}

static void keep_only_error(struct object_txn *o)
{
    S3__Result result = S3__RESULT__INIT;

    result.error = o->result.error;
    result.message = o->result.message;
    o->result = result;
    fs__object_result__init(o->response);
}

int fs_serve_objects(struct fs_txn *t)
{
    struct object_txn o = {.txn = t, .call = t->call->object_call, .result = S3__RESULT__INIT};
    const S3__Call *call = arena_unpack(&t->arena, &s3__call__descriptor, fs_bytes(o.call->call));

    o.response = FS_NEW(t, object_result);
    if (t->arena.failed)
        return DFS_ENOMEM;
    if (call == NULL || call->bucket == 0 || s3_call_changes(call) != o.call->changes)
        return EINVAL;
    o.bucket = o.call->acl_bucket != 0 ? o.call->acl_bucket : call->bucket;
    if (strlen(call->sender) <= S3_SENDER_MAX)
        t->access_key = call->sender;
    t->only_removes = call->op_case == S3__CALL__OP_DELETE_OBJECTS || call->op_case == S3__CALL__OP_ABORT_UPLOAD;
    int rc = check_binding(t, o.call->subvolume);

    if (rc == 0)
        rc = dispatch(&o, call);
    if (rc == ENOSPC)
        rc = reject_for_space(&o);
    if (rc == FS_OBJECT_REJECTED)
        keep_only_error(&o);
    else if (rc != 0)
        return rc;
    o.response->result = fs_binary(arena_pack(&t->arena, &o.result.base));
    t->result.object_result = o.response;
    return t->arena.failed ? DFS_ENOMEM : rc;
}
