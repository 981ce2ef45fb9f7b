/* Finds the masters for a tool that was given no -master.  Main thread. */
#ifndef DFS_CONF_FIND_MASTERS_H
#define DFS_CONF_FIND_MASTERS_H

#include "conf/option.h"

/* Takes the masters from DFS_MASTER, or else from the configuration of this node's daemons.  If dfs.ini exists but cannot be read,
 * the default stays and c->tool.unreadable_conf names the file.  Does nothing for a command without that option.  Returns 0, or
 * -1 after an error message. */
int find_masters(struct config *c, enum command_id cmd);
/* After that: the masters that the command will call, or NULL if it has no such option. */
const char *masters_of_command(const struct config *c, enum command_id cmd);
/* For a command that has the option: whether it or DFS_MASTER names them. */
bool are_masters_given(const struct config *c, enum command_id cmd);
/* Replaces the default of that option.  The list is borrowed. */
void set_default_masters(struct config *c, const char *masters);

#endif
