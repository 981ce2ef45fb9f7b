/* The ACLs that release 0.7.0 has given to the files of a bucket, and `dfs s3 bucket tie`.  They block, on the main thread. */
#ifndef DFS_CLI_S3_OLDER_ACLS_H
#define DFS_CLI_S3_OLDER_ACLS_H

#include "cli/s3/command_run.h"

enum older_acls { OLDER_ACLS_NONE, OLDER_ACLS_SOME, OLDER_ACLS_UNKNOWN };

/* Whether release 0.7.0 has bound the bucket, and no tie has been completed since. */
bool older_acls_are_likely(const S3__Bucket *bucket);
/* Looks at the first few thousand objects of a bucket that has a binding, and adds the answer to the JSON.  If it cannot see all,
 * the answer is UNKNOWN only where such ACLs are likely.  It never fails the step. */
enum older_acls older_acls_look(struct command_run *run, const S3__Bucket *bucket);
/* Prints the lines of `dfs s3 bucket BUCKET` about them, unless there are none, or with -json. */
void older_acls_print(const struct command_run *run, enum older_acls found);
/* Lists them, and ties each to its key, except with -dryRun.  Returns as a step of command_run_step(); a run that has failed can
 * be repeated. */
int older_acls_tie(struct command_run *run, const S3__BucketEntry *entry);

#endif
