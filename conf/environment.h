/* The DFS_* variables.  Each option of a daemon has one: DFS_, and then the option's name in `dfs server` in upper case, with '_'
 * for '.'.  So -volume.port is DFS_VOLUME_PORT, also for `dfs volume`.  A variable only replaces the default, which lets a
 * container image set variables that every other source overrides.  DFS_MASTER is the exception to the rule: it has the addresses
 * of the masters, as for the tools, and the switch -master of `dfs server` is DFS_SERVER_MASTER.
 *
 * Main thread. */
#ifndef DFS_CONF_ENVIRONMENT_H
#define DFS_CONF_ENVIRONMENT_H

#include "conf/option.h"

/* The dfs.key of a command, or "none" for a process that is to take no key from this machine. */
#define KEY_PATH_VARIABLE "DFS_KEY_PATH"

/* Sets the options that no other source has set; of a tool, only -security, -strictSecurity, -probeSocket and -dataCenter.
 * Warns of variables that name no option.  Returns 0, or -1 after a line for each invalid value. */
int environment_read(struct config *c, enum command_id cmd);

/* The file that DFS_OPTIONS names, or "".  It has to be read before the command line. */
const char *environment_options_file(enum command_id cmd);

#endif
