/* A call of net/pb/s3.proto to whoever serves it: the holder of the bucket's partition, or that of its file system if the bucket
 * has a binding and the call is about objects.  Gateways and commands both send their calls this way.  The loop of the client. */
#ifndef DFS_GATEWAY_S3_BASE_BUCKET_CALL_H
#define DFS_GATEWAY_S3_BASE_BUCKET_CALL_H

#include "gateway/s3/base/gateway.h"
#include "gateway/service/arena.h"
#include "net/pb/s3.pb-c.h"
#include "net/text/error_line.h"

/* How a process reaches the holders of both services.  Everything is borrowed. */
struct bucket_holders {
    const struct journal_client *client;
    struct partitions *buckets;
    struct partitions **file_systems; /* points to NULL until a call needs them; the owner frees them */
    bool waits_out_outages;           /* as in struct partitions_options, for those */
};

static inline struct bucket_holders s3_holders_of(struct s3_gateway *g)
{
    return (struct bucket_holders){
        .client = g->journals, .buckets = g->partitions, .file_systems = &g->file_systems, .waits_out_outages = true};
}

/* Sets *holders.file_systems, unless that has been done.  bucket_call_start() does it itself.  DFS_ENOMEM. */
int bucket_holders_open_file_systems(struct bucket_holders holders);

/* The caller zeroes it once, sets the public members, and keeps it and the bucket until done() or bucket_call_cancel(). */
struct bucket_call {
    const S3__Bucket *bucket; /* or NULL, and the call then goes to `partition` */
    uint32_t partition;
    uint32_t timeout_ms; /* for which it waits for a holder, a lease or room */
    /* As in struct partition_call.  It may free or restart the call. */
    void (*done)(struct bucket_call *c, int rc, struct bytes response);
    /* May be NULL.  Called whenever a change is about to be sent to a file system, the first time inside bucket_call_start().  The
     * call then waits for bucket_call_proceed() or bucket_call_cancel(). */
    void (*confirm_binding)(struct bucket_call *c);
    const char *error;

    /* private */
    struct partition_call call;
    struct file_call *file_call; /* instead */
};

/* Encodes the call into the arena, which must last until it ends.  With a bucket, it first sets call->bucket.  Returns 0 if done()
 * will be called.  DFS_ENOMEM, DFS_ETOOBIG, DFS_EINVAL. */
int bucket_call_start(struct bucket_call *c, struct bucket_holders holders, S3__Call *call, struct arena *arena);
/* Sends what confirm_binding() was asked about.  If that fails, it calls done() before it returns. */
void bucket_call_proceed(struct bucket_call *c);
/* Whether the last start has chosen the holder of a file system. */
static inline bool bucket_call_is_about_files(const struct bucket_call *c)
{
    return c->file_call != NULL;
}
/* Ends the call without done(), if it is running.  The arena may be released afterwards. */
void bucket_call_cancel(struct bucket_call *c);

#define S3_CANNOT_DECODE "cannot decode the gateway's response"
/* The waiting form (net/sys/await.h).  Returns 0 with a result in the arena, which may have an error; or a code with its line. */
int bucket_call_await(struct bucket_holders holders, const S3__Bucket *bucket, S3__Call *call, uint32_t timeout_ms,
                      struct arena *arena, S3__Result **out, char error[ERROR_LINE_MAX]);

#endif
