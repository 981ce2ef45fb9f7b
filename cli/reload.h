/* A daemon reloads its options at SIGHUP.  Options marked LIVE take effect.  Other changes are listed in the log and in
 * `systemctl status` at every reload until a restart.  After any error, nothing changes.  Main thread. */
#ifndef DFS_CLI_RELOAD_H
#define DFS_CLI_RELOAD_H

#include "conf/config.h"

struct reload {
    const struct config *started;
    struct config latest; /* zeroed until a reload succeeds; config_release() it at exit */
    char status[512];     /* the outcome of the last reload, for `systemctl status` */
};

/* The options whose LIVE values are in effect; valid until the next reload. */
const struct config *reload_current(const struct reload *r);

/* Calls tune() with the new options, unless they are invalid.  They are borrowed for the call. */
void reload_options(struct reload *r, void (*tune)(const struct config *c, void *arg), void *arg);

#endif
