/* `dfs backup` with recovery points: one run, a continuous mirror, -list and -accept.  Main thread. */
#ifndef DFS_CLI_BACKUP_MIRROR_COMMAND_H
#define DFS_CLI_BACKUP_MIRROR_COMMAND_H

#include "volume/tools/tools.h"

/* Whether the options or the backup directory call for tool_mirror() instead of tool_backup(). */
bool mirror_is_wanted(const struct file_tool_options *o, int argc, char **argv);
/* argv: the backup directory.  Returns the exit status.  With -every it runs until a signal ends the process. */
int tool_mirror(const struct file_tool_options *o, int argc, char **argv);
/* `dfs backup` without recovery points.  Blocks, and returns the exit status. */
int tool_backup(const struct file_tool_options *o, int argc, char **argv);

#endif
