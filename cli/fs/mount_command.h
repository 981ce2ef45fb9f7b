/* `dfs mount [HOSTS:/]NAME[@SNAP][/DIR] MOUNTPOINT`.  Main thread. */
#ifndef DFS_CLI_FS_MOUNT_COMMAND_H
#define DFS_CLI_FS_MOUNT_COMMAND_H

#include "conf/config.h"

/* argv has the words that are not options, unchecked.  Returns the exit status.  It forks, so no other thread may be running; it
 * calls security_watch_start() itself. */
int mount_command_run(struct config *c, int argc, char **argv);

#endif
