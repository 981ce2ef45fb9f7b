/* What senders and holders both know about the calls of net/pb/s3.proto.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_CALL_H
#define DFS_GATEWAY_S3_BASE_CALL_H

#include "gateway/s3/base/error.h"
#include "net/pb/s3.pb-c.h"

/* A gateway's partitions_options.revision. */
#define S3_REVISION 5u

#define S3_TRASH_REQUESTS_DENIED "The requests for the trash are turned off in this bucket. An operator can run `dfs undo`."
#define S3_FILES_EXCEED_QUOTA    "The quota of the file system or subvolume that this bucket serves would be exceeded."

#define S3_SENDER_MAX 199u /* bytes of Call.sender; a holder records no longer one */

/* A call that lives until the end of the block: S3_CALL(GET_OBJECT, get_object, &get). */
#define S3_CALL(CASE, member, value) \
    (&(S3__Call){.base = PROTOBUF_C_MESSAGE_INIT(&s3__call__descriptor), .op_case = S3__CALL__OP_##CASE, .member = (value)})

/* The value for partition_call.changes. */
static inline bool s3_call_changes(const S3__Call *call)
{
    switch (call->op_case) {
    case S3__CALL__OP_GET_KEY:
    case S3__CALL__OP_GET_NAMED_KEY:
    case S3__CALL__OP_HAS_KEY:
    case S3__CALL__OP_LIST_KEYS:
    case S3__CALL__OP_LIST_DECLARED:
    case S3__CALL__OP_GET_DELETED_BUCKET:
    case S3__CALL__OP_GET_LAST_REMOVAL:
    case S3__CALL__OP_GET_ENTRY:
    case S3__CALL__OP_LIST_BUCKETS:
    case S3__CALL__OP_GET_BUCKET:
    case S3__CALL__OP_GET_USAGE:
    case S3__CALL__OP_GET_OBJECT:
    case S3__CALL__OP_LIST:
    case S3__CALL__OP_GET_UPLOAD:
    case S3__CALL__OP_LOCATE:
    case S3__CALL__OP_LIST_DELETED:
    case S3__CALL__OP_GET_TARGET:
    case S3__CALL__OP_LIST_TARGETS:
    case S3__CALL__OP_LIST_QUEUES:
    case S3__CALL__OP_LIST_BINDINGS:
    case S3__CALL__OP_LIST_USAGE:
    case S3__CALL__OP_LIST_TRASH:
        return false;
    case S3__CALL__OP_UNDO:
        return !call->undo->is_dry;
    case S3__CALL__OP_PURGE:
        return !call->purge->is_dry;
    case S3__CALL__OP_RESTORE_TRASH:
        return !call->restore_trash->is_dry;
    default:
        return true;
    }
}

/* Whether the call goes to the holder of the file system if its bucket has a binding. */
static inline bool s3_call_follows_binding(const S3__Call *call)
{
    switch (call->op_case) {
    case S3__CALL__OP_GET_OBJECT:
    case S3__CALL__OP_PUT_OBJECT:
    case S3__CALL__OP_SET_OBJECT:
    case S3__CALL__OP_DELETE_OBJECTS:
    case S3__CALL__OP_LIST:
    case S3__CALL__OP_CREATE_UPLOAD:
    case S3__CALL__OP_GET_UPLOAD:
    case S3__CALL__OP_PUT_PART:
    case S3__CALL__OP_COMPLETE_UPLOAD:
    case S3__CALL__OP_ABORT_UPLOAD:
    case S3__CALL__OP_LOCATE:
    case S3__CALL__OP_GET_USAGE:
        return true;
    default:
        return false;
    }
}

#endif
