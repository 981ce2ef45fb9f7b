/* Decodes the S3 call in an ObjectCall, checks that its files exist, and encodes its result. */
#include "gateway/fs/objects/objects.h"

#include "gateway/fs/objects/lists.h"
#include "gateway/fs/objects/reads.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/s3/base/call.h"

static int check_binding(struct fs_txn *t, uint64_t subvolume)
{
    struct fs_subvolume *s;

    if (!t->system->has_buckets)
        return FS_OLD_FORMAT;
    if (subvolume == 0)
        return 0;
    int rc = fs_subvolume_load(t, subvolume, &s);

    if (rc != 0)
        return rc == ENOENT ? FS_REMOVED : rc;
    return s->row->state == FS__STATE__ACTIVE ? 0 : FS_REMOVED;
}

static int dispatch(struct object_txn *o, const S3__Call *call)
{
    if (!message_is_understood(&call->base))
        return object_reject(o, S3_NOT_IMPLEMENTED, "The gateway that holds the file system does not understand this call.");
    switch (call->op_case) {
    case S3__CALL__OP_GET_OBJECT:
        return object_serve_get(o, call->get_object);
    case S3__CALL__OP_LOCATE:
        return object_serve_locate(o, call->locate);
    case S3__CALL__OP_LIST:
        return object_serve_list(o, call->list);
    case S3__CALL__OP_GET_UPLOAD:
        return object_reject(o, S3_NO_SUCH_UPLOAD, "");
    default:
        return object_reject(o, S3_NOT_IMPLEMENTED, S3_FILES_ARE_READ_ONLY);
    }
}

int fs_serve_objects(struct fs_txn *t)
{
    struct object_txn o = {.txn = t, .call = t->call->object_call, .result = S3__RESULT__INIT};
    const S3__Call *call = arena_unpack(&t->arena, &s3__call__descriptor, fs_bytes(o.call->call));

    o.response = FS_NEW(t, object_result);
    if (t->arena.failed)
        return DFS_ENOMEM;
    if (call == NULL || s3_call_changes(call) != o.call->changes)
        return EINVAL;
    int rc = check_binding(t, o.call->subvolume);

    if (rc == 0)
        rc = dispatch(&o, call);
    if (rc != 0)
        return rc;
    o.response->result = fs_binary(arena_pack(&t->arena, &o.result.base));
    t->result.object_result = o.response;
    return t->arena.failed ? DFS_ENOMEM : 0;
}
