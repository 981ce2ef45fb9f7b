/* Takes a process out of the systemd unit that has started it.  On a host without systemd, the calls do nothing.  They block. */
#ifndef DFS_CLI_NBD_ATTACH_OWN_UNIT_H
#define DFS_CLI_NBD_ATTACH_OWN_UNIT_H

/* Moves a relay into the scope dfs-attach-PID.scope.  A logout does not end that, a suspend does not freeze it before the file
 * systems are flushed, and a shutdown stops it before the network and this host's servers.  Returns false after a failure. */
bool own_unit_enter(const char *disk, bool has_local_gateway);
/* Moves the process out of all units, so that it survives a kill of all processes of its own. */
void own_unit_leave_all(void);

#endif
