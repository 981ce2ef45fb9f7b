/* -collection and -storageClass of `dfs s3 bucket`, and how its output shows the collections.  The main thread. */
#ifndef DFS_CLI_S3_S3_COLLECTIONS_H
#define DFS_CLI_S3_S3_COLLECTIONS_H

#include "cli/s3/command_run.h"

/* Returns NULL, or what is wrong with the two options.  Static. */
const char *s3_collections_usage_error(const struct tool_options *o);
/* Makes `values` name what the options do, if anything.  It points into the run's arena.  DFS_ENOMEM. */
int s3_collections_of_options(struct command_run *run, S3__Bucket *values);
/* Fails the step unless the masters accept -collection and all gateways would obey it.  Blocks. */
int s3_collections_check(struct command_run *run);
/* Warns if the command has sent the bucket's new data to a collection with a weaker replication.  Blocks. */
void s3_collections_warn_if_weaker(const struct command_run *run, const S3__Bucket *before, const S3__Bucket *after);

/* Adds the members "Collection" and "StorageClasses", where "" is the base. */
void s3_collections_put(struct jsonw *w, const S3__Bucket *bucket);
/* Print the lines for one bucket, and the end of its line in a list.  Both print nothing if it names no collection. */
void s3_collections_print(const S3__Bucket *bucket);
void s3_collections_print_brief(const S3__Bucket *bucket);

#endif
