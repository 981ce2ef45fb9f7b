/* The allowlists that the master and the volume server of this process have of their own (net/auth/allowlist.h).
 *
 * Each is the union of an option and guard.white_list.  The option is the daemon's, which is whiteList in its section of dfs.ini,
 * or else the common one.  A master without either borrows the volume server's option, which has always guarded it, but does not
 * offer it to the cluster.  Main thread. */
#ifndef DFS_CONF_SECURITY_OWN_ALLOWLISTS_H
#define DFS_CONF_SECURITY_OWN_ALLOWLISTS_H

#include "conf/config.h"
#include "conf/security/security_settings.h"

/* Puts the lists into the options of the daemons.  Returns 0, or -1 with s->error. */
int own_allowlists_start(struct security_settings *s, struct config *c);
/* Checks the lists of a reload likewise. */
int own_allowlists_check(struct security_settings *s, const struct config *c);
/* Puts them into effect, unless one would be emptied. */
void own_allowlists_reload(struct security_settings *s, const struct config *c);
/* Whether that daemon, CMD_MASTER or CMD_VOLUME, has a list of its own. */
bool own_allowlists_have(enum command_id daemon);
/* Whether the volume server has one that the master does not share. */
bool own_allowlists_are_apart(void);
/* Whether that daemon has only the list of the other. */
bool own_allowlists_is_borrowed(enum command_id daemon);

#endif
