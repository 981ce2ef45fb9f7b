/* The service dfs-server of this machine, as `dfs init` and `dfs join` set it up: its dfs.ini, its directories and its unit.
 *
 * Each step can be repeated after a crash.  The calls block, and return 0, or the exit status after printing an error. */
#ifndef DFS_CLI_SETUP_SERVICE_H
#define DFS_CLI_SETUP_SERVICE_H

#include <limits.h>
#include <sys/types.h>

#include "conf/config.h"

/* Zeroed but for `tool` before its first use. */
struct service {
    const char *tool;
    struct config config; /* as the daemon will read it */
    bool has_draft;       /* dfs.ini has no settings, and service_start() replaces it */
    char key_path[PATH_MAX];
    uid_t user;
    gid_t group;
};

/* Checks that the service can run here, and reads the settings that it will have.  It changes none.  `options` are those of the
 * command, and `masters` those of the cluster to join, or NULL.  Call service_release() in any case. */
int service_plan(struct service *s, const struct config *options, const char *masters);
/* The first of its directories that dfs has used before, or NULL. */
const char *service_used_dir(const struct service *s);
/* Checks that no directory has another user's files.  It prepares only that of `key_path`, which the package has usually done. */
int service_check_dirs(const struct service *s);
/* Creates the missing directories, gives the empty ones to the service's user, installs the settings, enables the unit, and returns
 * when the daemon has opened its ports. */
int service_start(struct service *s);
void service_release(struct service *s);

#endif
