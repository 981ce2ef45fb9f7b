/* The options of a daemon with the paths at which its directories really are (volume/disks/discovery.h), and what follows for the
 * start if some are missing.  A start and `dfs config check` both use it.  Everything here blocks. */
#ifndef DFS_CLI_DAEMON_FOUND_DIRS_H
#define DFS_CLI_DAEMON_FOUND_DIRS_H

#include "conf/config.h"
#include "volume/disks/discovery.h"

struct found_dirs {
    struct config config; /* a shallow copy, which must not be released */
    struct discovery *discovery;
    struct wanted_dir *state_dirs[VOLUME_STATE_DIRS]; /* of the master and each gateway; NULL if the process does not run it */
    struct wanted_dir *indexes;                       /* -dir.idx, or NULL */
};

/* The parts of a process that keep state, in the order of state_dirs. */
extern const enum command_id found_dirs_parts[VOLUME_STATE_DIRS];

/* Returns the name of the file that such a part leaves in its directory.  The text is static. */
const char *found_dirs_marker(enum command_id part);

/* `listed` is borrowed until found_dirs_free().  `hanging` is a path that is not to be touched, or NULL.  DFS_ENOMEM. */
int found_dirs_new(const struct config *listed, const char *hanging, struct found_dirs **out);
/* NULL is allowed. */
void found_dirs_free(struct found_dirs *f);

/* Whether -peers names more than one master. */
bool master_has_peers(const struct master_options *master);
/* Returns the directory of that part, which is CMD_MASTER or a gateway, or NULL if the process does not run it. */
const struct wanted_dir *found_dirs_of(const struct found_dirs *f, enum command_id part);
/* Returns the directory without which the daemon cannot start, or NULL. */
const struct wanted_dir *found_dirs_obstacle(const struct found_dirs *f);
/* Whether the process is to run that part, which is CMD_MASTER or a gateway, and has its directory. */
bool found_dirs_can_run(const struct found_dirs *f, enum command_id part);
/* Whether the process is to run that part, but its directory is missing. */
bool found_dirs_awaits(const struct found_dirs *f, enum command_id part);
/* Gives an awaited part the directory that a later search has found. */
void found_dirs_take(struct found_dirs *f, const struct found_dirs *later, enum command_id part);

/* Takes over what config_follow_masters() has changed in the listed options. */
void found_dirs_follow_masters(struct found_dirs *f, const struct config *listed);

/* Returns what a directory is for, such as "data directory".  The text is static. */
const char *found_dirs_role_name(const struct wanted_dir *w);
/* Logs the directories that have moved or are missing.  Returns false if the daemon cannot start. */
bool found_dirs_log(const struct found_dirs *f);
/* Records the disks of the master and the gateways that run.  The volume server records its own. */
void found_dirs_save(const struct found_dirs *f);

#endif
