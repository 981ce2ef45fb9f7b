/* `dfs s3 policy` and `dfs s3 role`.  Each blocks, and returns its exit status: 0, 1 if it has failed, or 2 for a wrong command
 * line.  Main thread. */
#ifndef DFS_CLI_S3_S3_ROLES_H
#define DFS_CLI_S3_S3_ROLES_H

#include "conf/tool_options.h"

/* argv has the words after the command's name. */
int tool_s3_policy(const struct tool_options *o, int argc, char **argv);
int tool_s3_role(const struct tool_options *o, int argc, char **argv);

#endif
