/* SIGHUP: a daemon reads its options anew.  Those whose row says LIVE take effect; other changes are named, in the log and in
 * `systemctl status`, at every reload until a restart.  One mistake leaves everything as it is.  Main thread. */
#ifndef DFS_CLI_RELOAD_H
#define DFS_CLI_RELOAD_H

#include "conf/config.h"

struct reload {
    const struct config *started;
    struct config latest; /* zeroed until a reload has gone well; config_release() it at the end */
};

/* The options whose LIVE rows hold now; valid until the next reload. */
const struct config *reload_current(const struct reload *r);

/* Calls tune() with the new options, unless they are wrong.  They are borrowed for the call. */
void reload_options(struct reload *r, void (*tune)(const struct config *c, void *arg), void *arg);

#endif
