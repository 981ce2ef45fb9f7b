/* `dfs umount`, and the helper that makes umount(8) wait.  Main thread. */
#ifndef DFS_CLI_MOUNT_UMOUNT_COMMAND_H
#define DFS_CLI_MOUNT_UMOUNT_COMMAND_H

#include "conf/tool_options.h"

/* Returns the exit status. */
int umount_command_run(const struct tool_options *o, int argc, char **argv);

/* Whether the program was started as umount.fuse.dfs, a link to dfs, which umount(8) runs for the type that the kernel shows. */
bool umount_helper_is_named(const char *program);
/* For `umount.fuse.dfs MOUNTPOINT [-nlfvr] [-t TYPE] [-N NAMESPACE]`: waits a few seconds at most for the mount's changes, and
 * then becomes umount(8), which decides the exit status.  Returns one only if that fails. */
int umount_helper_run(int argc, char **argv);

#endif
