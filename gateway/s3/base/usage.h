/* The counters of a bucket.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_USAGE_H
#define DFS_GATEWAY_S3_BASE_USAGE_H

#include "needle/bytes.h"
#include "net/pb/s3.pb-c.h"

/* What counts against the quota. */
static inline uint64_t usage_bytes(const S3__Usage *u)
{
    return u->bytes + u->old_bytes + u->upload_bytes;
}

/* These two leave out the rows that stay in the trash after their versions were restored. */
static inline uint64_t usage_trash_objects(const S3__Usage *u)
{
    return u->trash_objects - min_u64(u->trash_objects, u->restored_objects);
}

static inline uint64_t usage_trash_bytes(const S3__Usage *u)
{
    return u->trash_bytes - min_u64(u->trash_bytes, u->restored_bytes);
}

/* Counts a new row of the trash. */
static inline void usage_add_trash(S3__Usage *u, const S3__Trash *row)
{
    u->trash_objects++;
    u->trash_bytes += row->object->size;
    u->restored_objects += row->is_restored;
    u->restored_bytes += row->is_restored ? row->object->size : 0;
}

/* The reverse.  The counts of restored rows may be too low after a write by release 0.8.0 or an offline restore. */
static inline void usage_remove_trash(S3__Usage *u, const S3__Trash *row)
{
    u->trash_objects--;
    u->trash_bytes -= row->object->size;
    u->restored_objects -= min_u64(u->restored_objects, row->is_restored);
    u->restored_bytes -= min_u64(u->restored_bytes, row->is_restored ? row->object->size : 0);
}

#endif
