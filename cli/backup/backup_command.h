/* `dfs backup`: one run, a continuous mirror, -list and -accept.  Main thread. */
#ifndef DFS_CLI_BACKUP_BACKUP_COMMAND_H
#define DFS_CLI_BACKUP_BACKUP_COMMAND_H

#include "volume/tools/tools.h"

/* argv: the backup directory.  Returns the exit status.  With -every it runs until a signal ends the process. */
int backup_command_run(const struct file_tool_options *o, int argc, char **argv);

#endif
