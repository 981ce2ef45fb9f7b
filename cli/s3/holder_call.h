/* The calls of net/pb/s3.proto as blocking functions, for commands.  They return 0, a negative DFS_E* code, or the positive enum
 * s3_error of the result; after either, c->admin.error has one line.  Results are in the arena.  One thread. */
#ifndef DFS_CLI_S3_HOLDER_CALL_H
#define DFS_CLI_S3_HOLDER_CALL_H

#include "cli/journal/partition_client.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/error.h"
#include "gateway/service/arena.h"

/* bucket: the one that is called, or NULL for the first partition.  `out` may be NULL. */
int holder_call(struct partition_client *c, struct arena *arena, const S3__BucketEntry *bucket, S3__Call *call, S3__Result **out);
/* For a call to the first partition whose result is one entry. */
int holder_call_for_entry(struct partition_client *c, struct arena *arena, S3__Call *call, S3__BucketEntry **out);
/* S3_NO_SUCH_BUCKET. */
int holder_get_entry(struct partition_client *c, struct arena *arena, const char *name, S3__BucketEntry **out);
/* Asks the entry's partition whether it has the bucket.  S3_NO_SUCH_BUCKET. */
int holder_probe_bucket(struct partition_client *c, struct arena *arena, const S3__BucketEntry *bucket);

/* Calls about the objects of one bucket, which follow its binding. */
struct bucket_client {
    struct partition_client *client;
    const S3__Bucket *bucket; /* with its entry; NULL until the settings have been read */

    /* private */
    struct arena *arena;
    const S3__BucketEntry *entry;
    struct partitions *file_systems;
};

/* Borrows its arguments until bucket_client_close().  A call that needs the bucket's settings reads them into the arena. */
void bucket_client_init(struct bucket_client *b, struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry);
/* The same, but it reads them at once.  Call bucket_client_close() in any case.  S3_NO_SUCH_BUCKET. */
int bucket_client_open(struct bucket_client *b, struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry);
int bucket_client_call(struct bucket_client *b, struct arena *arena, S3__Call *call, S3__Result **out);
/* Calls visit() for each open upload, whose item has its object, and stops with its first error.  One page is in memory at a time.
 */
int bucket_client_each_upload(struct bucket_client *b, int (*visit)(void *arg, const S3__Item *item), void *arg);
/* Also allowed for zeroed memory. */
void bucket_client_close(struct bucket_client *b);

/* The usage of the subvolume or file system that a bucket serves.  The open uploads are those of the bucket, and `bytes` includes
 * them.  S3_INVALID_BUCKET_STATE: the files are removed, or the binding is not complete. */
int holder_get_file_usage(struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry, S3__Usage **out);

#endif
