/* The calls of net/pb/s3.proto as straight code, for commands and for the fibers of gateways (net/sys/await.h).  The functions of
 * this directory return 0, a negative DFS_E* code, or a positive enum s3_error; after either, `error` has one line. */
#ifndef DFS_GATEWAY_S3_ADMIN_CALLER_H
#define DFS_GATEWAY_S3_ADMIN_CALLER_H

#include "gateway/fs/admin/caller.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/error.h"
#include "gateway/s3/base/gateway.h"

/* How a process reaches the holders.  It borrows everything, and is passed by value. */
struct s3_caller {
    /* Sends the call as struct bucket_call does, and waits.  Returns 0 with a result, which may have an error; or a DFS_E* code
     * with its line. */
    int (*send)(struct s3_caller c, const S3__Bucket *bucket, S3__Call *call, S3__Result **out);
    void *arg;
    struct loop *loop;
    struct partitions *partitions; /* of the buckets */
    struct arena *arena;           /* gets the results */
    char *error;                   /* ERROR_LINE_MAX bytes */
    uint32_t timeout_ms;           /* of each call */
};

/* For a fiber of the gateway that belongs to no request. */
struct s3_caller s3_caller_of_gateway(struct s3_gateway *g, struct arena *arena, char error[ERROR_LINE_MAX]);
/* The same for its calls to the file systems, whose outage must not hold it up for long. */
struct fs_caller s3_caller_of_file_systems(struct s3_gateway *g, struct arena *arena, char error[ERROR_LINE_MAX]);

/* entry: the bucket that is called, or NULL for the first partition.  `out` may be NULL, and is set also after a positive error. */
int s3_caller_call(struct s3_caller c, const S3__BucketEntry *entry, S3__Call *call, S3__Result **out);
/* The same with the bucket's settings, so that a call about its objects follows its binding. */
int s3_caller_call_in(struct s3_caller c, const S3__Bucket *bucket, S3__Call *call, S3__Result **out);
/* For a call to the first partition whose result is one entry. */
int s3_caller_call_for_entry(struct s3_caller c, S3__Call *call, S3__BucketEntry **out);
/* Fails with DFS_EPROTO, because a result lacks something. */
int s3_caller_incomplete(struct s3_caller c);

#endif
