/* `dfs s3 key`, `dfs s3 allow` and `dfs s3 bucket`.  Each blocks, and returns its exit status: 0, 1 if it has failed, or 2 for a
 * wrong command line.  A change is in effect on every gateway when its command has ended. */
#ifndef DFS_CLI_S3_S3_COMMANDS_H
#define DFS_CLI_S3_S3_COMMANDS_H

#include "conf/tool_options.h"

/* argv: "new" and a name, "list", or "remove" and a name. */
int tool_s3_key(const struct tool_options *o, int argc, char **argv);
/* argv: a key's name, a bucket and a right. */
int tool_s3_allow(const struct tool_options *o, int argc, char **argv);
/* argv: a bucket, "remove" or "abort" and a bucket, or nothing to list all. */
int tool_s3_bucket(const struct tool_options *o, int argc, char **argv);

#endif
