/* `dfs s3 target`, which creates, lists and removes the webhooks that notification rules may name.  The main thread. */
#ifndef DFS_CLI_S3_S3_TARGETS_H
#define DFS_CLI_S3_S3_TARGETS_H

#include "conf/tool_options.h"

/* argv: "new" and a name, "list", or "remove" and a name.  Blocks, and returns the exit status: 0, 1 if it has failed, or 2 for a
 * wrong command line.  A change is in effect on every gateway when the command has ended. */
int tool_s3_target(const struct tool_options *o, int argc, char **argv);

#endif
