/* What senders and holders both know about the calls of net/pb/fs.proto.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_CALL_H
#define DFS_GATEWAY_FS_BASE_CALL_H

#include <errno.h>
#include <string.h>

#include "needle/bytes.h"
#include "net/pb/fs.pb-c.h"

#define FS_SERVICE            "fs" /* partitions_options.name */
#define FS_SYSTEM_NAME_MAX    63u
#define FS_SUBVOLUME_NAME_MAX 128u
#define FS_SYSTEM_NAME_RULE   "1 to 63 letters, digits, '.', '_' and '-', and begins with neither '.' nor '-'"

#define FS_WATCH_MS 300u /* see WatchLeases; after half a second, a sender would look for another holder */

#define CLONE_MARK_XATTR "trusted.dfs.cloning" /* on the root of a clone until its copy is complete */

/* A holder raises every file system to the last format.  Snapshots and backups keep theirs, and 0 stands for the first. */
#define FS_FORMAT_1 1u
#define FS_FORMAT_2 2u
#define FS_FORMAT_3 3u

/* A gateway's partitions_options.revision. */
#define FS_REVISION 8u

/* The errors of a Result that concern the sender, and never reach an application. */
#define FS_CLIENT_EXPIRED ENOTCONN    /* of any call but those about grants, if it names a client that is not registered */
#define FS_GRANT_CLOSED   ECANCELED   /* the needles must be written again under other ids */
#define FS_NOT_DEFERRED   ENOBUFS     /* the data of a Commit that defers must be stored as needles */
#define FS_REMOVED        ENODEV      /* the partition has no file system with the call's id */
#define FS_LEASED         EINPROGRESS /* another client has a lease, so the call must be sent again after `wait_ms` */
#define FS_LIMITED        FS_LEASED   /* the same for a limit */
#define FS_OCCUPIED       EADDRINUSE  /* only for commands: the partition has another file system than its entry says */
#define FS_NO_BUCKETS     EMEDIUMTYPE /* the file system lacks has_buckets */

/* A message that lives until the end of the block: FS_MESSAGE(Lookup, lookup, .directory = id). */
#define FS_MESSAGE(Type, type, ...)  (&(Fs__##Type){.base = PROTOBUF_C_MESSAGE_INIT(&fs__##type##__descriptor), __VA_ARGS__})
/* The same for a call: FS_CALL(GET_INODE, get_inode, &get). */
#define FS_CALL(CASE, member, value) FS_MESSAGE(Call, call, .op_case = FS__CALL__OP_##CASE, .member = (value))

/* These two convert between a view and a field of a message, and copy nothing. */
static inline struct bytes fs_bytes(ProtobufCBinaryData data)
{
    return bytes_of(data.data, data.len);
}

static inline ProtobufCBinaryData fs_binary(struct bytes b)
{
    return (ProtobufCBinaryData){.len = b.n, .data = (uint8_t *)b.p};
}

/* Sets the time that the call gives to the inodes that it changes, from Unix time in nanoseconds. */
static inline void fs_call_set_time(Fs__Call *call, uint64_t unix_ns)
{
    call->time_s = (int64_t)(unix_ns / 1000000000);
    call->time_ns = (uint32_t)(unix_ns % 1000000000);
}

/* The value for partition_call.changes. */
static inline bool fs_call_changes(const Fs__Call *call)
{
    switch (call->op_case) {
    case FS__CALL__OP_POLL:
    case FS__CALL__OP_WATCH_LEASES:
    case FS__CALL__OP_RETURN_LEASE:
    case FS__CALL__OP_LOOKUP:
    case FS__CALL__OP_GET_INODE:
    case FS__CALL__OP_LIST:
    case FS__CALL__OP_GET_XATTR:
    case FS__CALL__OP_TEST_LOCK:
    case FS__CALL__OP_GET_ENTRY:
    case FS__CALL__OP_PLAN_DRAIN:
    case FS__CALL__OP_LIST_ENTRIES:
    case FS__CALL__OP_GET_FILE_SYSTEM:
    case FS__CALL__OP_AWAIT_PINS:
    case FS__CALL__OP_LIST_CLIENTS:
    case FS__CALL__OP_LIST_KEYS:
    case FS__CALL__OP_GET_SUBVOLUME:
    case FS__CALL__OP_GET_COLLECTION:
    case FS__CALL__OP_LIST_SUBVOLUMES:
    case FS__CALL__OP_PLAN_CLEANING:
    case FS__CALL__OP_COUNT_UPLOADS:
    case FS__CALL__OP_BROWSE:
        return false;
    case FS__CALL__OP_UNDO:
        return !call->undo->is_dry;
    case FS__CALL__OP_USER_UNDO:
        return !call->user_undo->is_dry;
    case FS__CALL__OP_PURGE:
        return !call->purge->is_dry;
    case FS__CALL__OP_OBJECT_CALL:
        return call->object_call->changes;
    default:
        return true;
    }
}

static inline bool fs_call_is_undo(const Fs__Call *call)
{
    return call->op_case == FS__CALL__OP_UNDO || call->op_case == FS__CALL__OP_USER_UNDO;
}

/* The bytes of a file that the extents carry themselves. */
static inline uint64_t fs_inline_bytes(Fs__Extent *const *extents, size_t count)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < count; i++)
        bytes += extents[i]->data.len;
    return bytes;
}

/* The name of a subvolume has 1 to FS_SUBVOLUME_NAME_MAX letters, digits, `.`, `_` and `-`, and begins with neither `.` nor `-`. */
static inline bool fs_is_valid_subvolume_name(const char *name)
{
    size_t n = strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");

    return n >= 1 && n <= FS_SUBVOLUME_NAME_MAX && name[n] == '\0' && name[0] != '.' && name[0] != '-';
}

/* That of a file system is the same, but has at most FS_SYSTEM_NAME_MAX bytes. */
static inline bool fs_is_valid_name(const char *name)
{
    return fs_is_valid_subvolume_name(name) && strlen(name) <= FS_SYSTEM_NAME_MAX;
}

#endif
