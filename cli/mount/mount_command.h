/* `dfs mount [HOSTS:/]NAME[@SNAP][/DIR] MOUNTPOINT`.  Main thread. */
#ifndef DFS_CLI_MOUNT_MOUNT_COMMAND_H
#define DFS_CLI_MOUNT_MOUNT_COMMAND_H

#include "conf/config.h"

/* Lets the HOSTS of the source replace -master, before the key of that cluster is looked for.  0, or -1 after an error message. */
int mount_command_take_masters(struct config *c, int argc, char **argv);
/* argv has the words that are not options, unchecked.  Returns the exit status.  It forks, so no other thread may be running; it
 * calls security_watch_start() itself. */
int mount_command_run(struct config *c, int argc, char **argv);

#endif
