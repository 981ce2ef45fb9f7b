/* Turns the error of a result into a code and a line, and sends the calls of a gateway's own fibers. */
#include "gateway/s3/admin/caller.h"

#include "gateway/s3/base/bucket_call.h"
#include "net/sys/await.h"

#define FILES_TIMEOUT_MS 5000u

static int send_from_gateway(struct s3_caller c, const S3__Bucket *bucket, S3__Call *call, S3__Result **out)
{
    return bucket_call_await(s3_holders_of(c.arg), bucket, call, c.timeout_ms, c.arena, out, c.error);
}

struct s3_caller s3_caller_of_gateway(struct s3_gateway *g, struct arena *arena, char error[ERROR_LINE_MAX])
{
    return (struct s3_caller){.send = send_from_gateway,
                              .arg = g,
                              .loop = g->loop,
                              .partitions = g->partitions,
                              .arena = arena,
                              .error = error,
                              .timeout_ms = S3_OUTAGE_MS};
}

static int send_to_file_systems(struct fs_caller c, const struct partition_call *call, struct bytes *response)
{
    const struct bucket_holders holders = s3_holders_of(c.arg);
    int rc = fiber_is_cancelled() ? DFS_ECANCELLED : bucket_holders_open_file_systems(holders);

    c.arg = *holders.file_systems;
    return rc != 0 ? error_line_take(c.error, rc, NULL) : fs_caller_send_to_partitions(c, call, response);
}

struct fs_caller s3_caller_of_file_systems(struct s3_gateway *g, struct arena *arena, char error[ERROR_LINE_MAX])
{
    return (struct fs_caller){
        .send = send_to_file_systems, .arg = g, .loop = g->loop, .arena = arena, .error = error, .timeout_ms = FILES_TIMEOUT_MS};
}

int s3_caller_call_in(struct s3_caller c, const S3__Bucket *bucket, S3__Call *call, S3__Result **out)
{
    S3__Result *result = NULL;
    int rc = c.send(c, bucket, call, &result);

    if (rc != 0)
        return rc;
    if (result->error > INT16_MAX)
        return error_line_set(c.error, DFS_EPROTO, S3_CANNOT_DECODE);
    if (out != NULL)
        *out = result;
    if (result->error == S3_OK)
        return 0;
    return error_line_set(c.error, (int)result->error, "%s",
                          result->message[0] != '\0' ? result->message : s3_error_info(result->error)->text);
}

int s3_caller_call(struct s3_caller c, const S3__BucketEntry *entry, S3__Call *call, S3__Result **out)
{
    S3__Bucket bucket = S3__BUCKET__INIT;

    bucket.entry = (S3__BucketEntry *)entry;
    return s3_caller_call_in(c, entry != NULL ? &bucket : NULL, call, out);
}

int s3_caller_call_for_entry(struct s3_caller c, S3__Call *call, S3__BucketEntry **out)
{
    S3__Result *result = NULL;
    int rc = s3_caller_call(c, NULL, call, &result);

    if (rc != 0)
        return rc;
    if (result->n_entries != 1)
        return s3_caller_incomplete(c);
    *out = result->entries[0];
    return 0;
}

int s3_caller_incomplete(struct s3_caller c)
{
    error_line_set(c.error, DFS_EPROTO, "the gateway's response is incomplete");
    return DFS_EPROTO;
}
