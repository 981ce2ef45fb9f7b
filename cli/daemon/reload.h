/* A daemon reloads its options at SIGHUP.  Options marked LIVE take effect.  Other changes are listed in the log and in
 * `systemctl status` at every reload until a restart.  After any error, nothing changes.  Main thread. */
#ifndef DFS_CLI_DAEMON_RELOAD_H
#define DFS_CLI_DAEMON_RELOAD_H

#include "conf/config.h"
#include "volume/base/dir_reload.h"

#define RELOAD_TEXT_MAX 1200u

/* What a reload would do now.  Each text is a clause, or "". */
struct reload_prediction {
    char unknown[RELOAD_TEXT_MAX];  /* why there is no prediction */
    char options[RELOAD_TEXT_MAX];  /* why the options would be rejected */
    char security[RELOAD_TEXT_MAX]; /* why the security settings would be */
    char restart[RELOAD_TEXT_MAX];  /* the changed options that need a restart */
};
typedef void reload_predicted_fn(const struct reload_prediction *p, void *arg);

struct reload_calls {
    /* Changes the data directories, and then calls r->done().  NULL if the process has no volume server. */
    void (*change_dirs)(struct dir_reload *r, void *arg);
    void (*tune)(const struct config *c, void *arg); /* the new options are borrowed for the call */
    void *arg;
    const struct config *found; /* the options of the start, with the paths at which it has found the directories */
};

/* The fields of struct dir_reload with these names. */
struct reload_keeps {
    bool max, disk_type, min_free;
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
    struct reload_keeps kept; /* from the last change of directories that succeeded */
    bool busy, again;
    char status[RELOAD_TEXT_MAX]; /* the outcome of the last reload, for `systemctl status` */

    reload_predicted_fn *predicted; /* set during a dry run */
    void *predicted_arg;
    struct reload_prediction prediction;
};

/* The options whose LIVE values are in effect; valid until the next reload ends. */
const struct config *reload_current(const struct reload *r);

/* Reads the options, and applies them unless they are invalid.  ended() is called before this returns, unless data directories must
 * be opened or released.  A reload that is requested meanwhile calls ended() at once, and begins afterwards. */
void reload_options(struct reload *r);
/* Takes the same steps, but changes and logs nothing.  fn is called once, perhaps before this returns. */
void reload_predict(struct reload *r, reload_predicted_fn *fn, void *arg);
/* After the volume server was freed. */
void reload_release(struct reload *r);

#endif
