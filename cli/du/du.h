/* `dfs du`: what uses the space.  The functions block, print their errors, and return the exit status.  Main thread. */
#ifndef DFS_CLI_DU_DU_H
#define DFS_CLI_DU_DU_H

#include "conf/tool_options.h"

#define DU_TOOL "du"

/* The table of the cluster, from its counters.  `scheme` selects a part of it, such as "s3://", or is empty. */
int du_cluster(const struct tool_options *o, const char *scheme);
/* These two scan what is below an s3:// address, and below an fs:// address. */
int du_objects(const struct tool_options *o, const char *address);
int du_files(const struct tool_options *o, const char *address);

#endif
