/* -fs of `dfs s3 bucket`.  The functions that take a run block, and fail its step.  The main thread. */
#ifndef DFS_CLI_S3_S3_BINDINGS_H
#define DFS_CLI_S3_S3_BINDINGS_H

#include "cli/s3/command_run.h"

/* Returns NULL, or what is wrong with -fs and the options beside it.  Static. */
const char *s3_binding_usage_error(const struct tool_options *o);
/* Finds the files that -fs names, and checks that all gateways could serve them.  It changes nothing.  *out is in the run's arena,
 * or is NULL if the option is omitted or says none. */
int s3_binding_find(struct command_run *run, S3__Binding **out);
/* For -implicitDirs without files to bind: fails unless the bucket has a binding, and keeps it.  `entry` is NULL for a new one. */
int s3_binding_require(struct command_run *run, const S3__BucketEntry *entry);
/* Gives the bucket that binding.  After an interruption it can be repeated. */
int s3_binding_set(struct command_run *run, const S3__BucketEntry *entry, S3__Binding *binding);
/* The same for removing its binding, if it has one.  It aborts the open uploads, or warns if it cannot. */
int s3_binding_end(struct command_run *run, const S3__BucketEntry *entry);
/* Puts the usage of the files into the result of GetBucket, if that has a binding.  Returns NULL, or why the usage is unknown,
 * which is static.  It never fails the step. */
const char *s3_binding_read_usage(struct command_run *run, S3__Result *result);

#endif
