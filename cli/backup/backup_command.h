/* `dfs backup`, with or without recovery points.  Main thread. */
#ifndef DFS_CLI_BACKUP_BACKUP_COMMAND_H
#define DFS_CLI_BACKUP_BACKUP_COMMAND_H

#include "volume/tools/tools.h"

/* Returns the exit status. */
int backup_command_run(const struct file_tool_options *o, int argc, char **argv);

#endif
