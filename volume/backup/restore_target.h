/* The directories that a restore writes, and the files that keep servers off them.
 *
 *   dfs.restoring   A restore has failed or is under way.  The file is empty until the backup has been read, and then has the plan
 *                   as lines of NAME=VALUE, below a sentence for the operator.
 *   dfs.restored    In a data directory, until the first start: the path of the master's state that belongs to it.
 *
 * Main thread; all calls block.  Those that return an int print their errors, and return the exit status. */
#ifndef DFS_VOLUME_BACKUP_RESTORE_TARGET_H
#define DFS_VOLUME_BACKUP_RESTORE_TARGET_H

#include "volume/backup/restore_plan.h"
#include "volume/engine/store.h"

struct restore_target {
    /* The caller sets these; all are borrowed. */
    const struct restore_hooks *hooks;
    struct console *console;
    const char *dirs[STORE_LOCATIONS_MAX];
    uint32_t dir_count;
    const char *master_dir; /* "": no state is written */
    bool is_in_place;       /* the only data directory is the backup */

    bool was_unfinished; /* set by restore_target_claim(): an earlier attempt had begun to write */
};

/* Creates the directories, and marks those that hold neither volumes nor a master's state.  Call it before anything can fail. */
int restore_target_reserve(const struct restore_target *t);
/* The time of the point that an unfinished restore with this value of -at has chosen, or 0. */
uint64_t restore_target_noted_time(const struct restore_target *t, const char *at);
/* Records the plan in each directory, and removes what an unfinished restore with another plan has left.  Changes nothing if a
 * directory holds anything else.  Clears master_dir if the restore adds volumes to a cluster whose master has run there. */
int restore_target_claim(struct restore_target *t, const struct restore_plan *plan);
/* Lets servers start on the directories.  A backup stays closed to them until its promotion has reached the last stage. */
int restore_target_finish(const struct restore_target *t);
/* Removes dfs.restoring durably. */
int restore_target_unmark(const char *dir, struct console *c);

#endif
