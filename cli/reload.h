/* A daemon reloads its options at SIGHUP.  Options marked LIVE take effect.  Other changes are listed in the log and in
 * `systemctl status` at every reload until a restart.  After any error, nothing changes.  Main thread. */
#ifndef DFS_CLI_RELOAD_H
#define DFS_CLI_RELOAD_H

#include "conf/config.h"
#include "volume/base/dir_reload.h"

struct reload_calls {
    /* Changes the data directories, and then calls r->done().  NULL if the process has no volume server. */
    void (*change_dirs)(struct dir_reload *r, void *arg);
    void (*tune)(const struct config *c, void *arg); /* the new options are borrowed for the call */
    void *arg;
};

/* Set the first four fields, and zero the others. */
struct reload {
    const struct config *started;
    struct loop *loop;
    struct reload_calls calls;
    void (*ended)(struct reload *r); /* a reload has succeeded or failed */

    struct config latest; /* zeroed until a reload succeeds */
    struct config next;   /* while the directories are being changed */
    struct dir_reload dirs;
    bool keeps_max, keeps_disk_type, keeps_min_free; /* from the last change of directories that succeeded */
    bool busy, again;
    char status[1200]; /* the outcome of the last reload, for `systemctl status` */
};

/* The options whose LIVE values are in effect; valid until the next reload ends. */
const struct config *reload_current(const struct reload *r);

/* Reads the options, and applies them unless they are invalid.  ended() is called before this returns, unless data directories must
 * be opened or released.  A reload that is requested meanwhile calls ended() at once, and begins afterwards. */
void reload_options(struct reload *r);
/* After the volume server was freed. */
void reload_release(struct reload *r);

#endif
