/* `dfs volume accept`: an operator declares the up-to-date replicas of a volume lost, and either an older replica becomes
 * authoritative or the volume is written off.  Runs on the master's loop; the planner must be ready. */
#ifndef DFS_MASTER_REPAIR_ACCEPT_H
#define DFS_MASTER_REPAIR_ACCEPT_H

#include "master/repair/planner.h"

/* Given instead of a server, to write the volume off. */
#define ACCEPT_NONE "none"

/* The advice that replaces this command while faulty_journal_dir_may_hold(). */
#define JOURNAL_DIR_FAULT_ADVICE                                                                                                   \
    "A -journalDir that is full, out of service or no longer set may have a current replica, so fix that first. If its SSD is "    \
    "lost, replace it or remove the option, and restart that server. If the whole server is lost, drain it."

/* Whether an online volume server reports that its journal directory is full, out of service or no longer set.  It needs no
 * planner. */
bool journal_dirs_have_fault(const struct topology *t);
/* Whether the volume is unavailable and could be in such a directory, so that it must not be given up.  That includes the directory
 * of a member that went offline with the fault. */
bool faulty_journal_dir_may_hold(struct repair *r, const struct condition *condition);

/* The URL of such a server that has a member, or NULL.  Until it has reported, nothing of the volume may be given up.  Valid as
 * long as the view. */
const char *accept_starting_server(struct repair *r, const struct condition *condition);

/* Without `apply`, reports what may be missing or reappear afterwards.  With it, returns DFS_EAGAIN until the change is
 * committed, and must be called again.  DFS_ENOTFOUND, DFS_EDENIED, DFS_ENOSPC, DFS_ENOMEM.  Every result is also reported to s. */
int accept_replica(struct repair *r, uint32_t volume_id, const char *url, bool apply, const struct reporter *reporter);

#endif
