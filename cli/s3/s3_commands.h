/* `dfs s3 key`, `dfs s3 allow` and `dfs s3 bucket`.  Each blocks, and returns its exit status: 0, 1 if it has failed, or 2 for a
 * wrong command line.  A change is in effect on every gateway when its command has ended. */
#ifndef DFS_CLI_S3_S3_COMMANDS_H
#define DFS_CLI_S3_S3_COMMANDS_H

#include "conf/tool_options.h"

int tool_s3_key(const struct tool_options *o, int argc, char **argv);
int tool_s3_allow(const struct tool_options *o, int argc, char **argv);
int tool_s3_bucket(const struct tool_options *o, int argc, char **argv);

#endif
