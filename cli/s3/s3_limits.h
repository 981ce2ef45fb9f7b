/* Stores -rate and -iops for a bucket or an access key.  Blocks; one thread. */
#ifndef DFS_CLI_S3_S3_LIMITS_H
#define DFS_CLI_S3_S3_LIMITS_H

#include "cli/s3/command_run.h"

/* Changes the bucket, or run->key_name if `bucket` is NULL, and warns if a gateway would ignore the limit.  The errors
 * are those of command_call(). */
int s3_limits_store(struct command_run *run, const S3__BucketEntry *bucket, S3__Result **out);

#endif
