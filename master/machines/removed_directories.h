/* Records the data directories that `dfs node rm` has removed.  The list of machines gets a removed record for each.  In place of a
 * public key, that has a hash of the directory's uuid followed by zeros.  Its role is one that runs no server, so no other rule
 * applies to it.  joined_s is set once it is in use again.  Pure; any thread. */
#ifndef DFS_MASTER_MACHINES_REMOVED_DIRECTORIES_H
#define DFS_MASTER_MACHINES_REMOVED_DIRECTORIES_H

#include "master/raft/fsm.h"

/* For machines_put(). */
struct fsm_machine removed_directory_record(const struct fsm_location *location, uint64_t now_s);
/* Whether the record is such a one, and so stands for no machine. */
bool machine_is_removed_directory(const struct fsm_machine *record);
/* The directory's record, or NULL if it is not removed.  A server that reports no directories has the uuid "", and is identified by
 * its address. */
const struct fsm_machine *removed_directory(const struct fsm_machines *list, const char *uuid, const char *server);
/* Whether a directory was last seen at that address, and was neither replaced nor, unless `or_removed`, removed. */
bool has_directory_at(const struct fsm *state, const char *server, bool or_removed);

#endif
