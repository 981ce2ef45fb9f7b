/* `dfs s3 bucket abort`.  It blocks, on the main thread. */
#ifndef DFS_CLI_S3_ABORT_UPLOADS_H
#define DFS_CLI_S3_ABORT_UPLOADS_H

#include "cli/s3/command_run.h"

/* Aborts the bucket's multipart uploads that have received nothing after until_s, in Unix seconds, and prints the outcome.  With
 * -dryRun it only counts them.  Returns as a step of command_run_step(); a run that has failed can be repeated. */
int abort_uploads(struct command_run *run, const S3__BucketEntry *bucket, uint64_t until_s);

#endif
