/* The calls of net/pb/s3.proto as blocking functions, for commands.  They return 0, a negative DFS_E* code, or the positive enum
 * s3_error of the result; after either, c->admin.error has one line.  Results are in the arena.  One thread. */
#ifndef DFS_CLI_S3_HOLDER_CALL_H
#define DFS_CLI_S3_HOLDER_CALL_H

#include "gateway/s3/admin/buckets.h"
#include "gateway/s3/admin/keys.h"
#include "gateway/tools/journal/partition_client.h"

/* For the functions of gateway/s3/admin. */
struct s3_caller holder_caller(struct partition_client *c, struct arena *arena);
/* The short form of s3_caller_call(). */
#define holder_call(c, arena, ...) s3_caller_call(holder_caller(c, arena), __VA_ARGS__)

/* Calls about the objects of one bucket, which follow its binding. */
struct bucket_client {
    struct partition_client *client;
    const S3__Bucket *bucket; /* with its entry; NULL until the settings have been read */

    /* private */
    struct arena *arena;
    const S3__BucketEntry *entry;
};

/* Borrows its arguments.  A call that needs the bucket's settings reads them into the arena. */
void bucket_client_init(struct bucket_client *b, struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry);
/* The same, but it reads them at once.  S3_NO_SUCH_BUCKET. */
int bucket_client_open(struct bucket_client *b, struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry);
int bucket_client_call(struct bucket_client *b, struct arena *arena, S3__Call *call, S3__Result **out);
/* Calls visit() for each object, version or open upload below the prefix, and stops with its first error.  An item has its object.
 * One page is in memory at a time. */
int bucket_client_each(struct bucket_client *b, S3__Listing listing, const char *prefix,
                       int (*visit)(void *arg, const S3__Item *item), void *arg);

/* The usage of the subvolume or file system that a bucket serves.  The open uploads are those of the bucket, and `bytes` includes
 * them.  S3_INVALID_BUCKET_STATE: the files are removed, or the binding is not complete. */
int holder_get_file_usage(struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry, S3__Usage **out);

#endif
