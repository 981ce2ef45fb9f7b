/* Records that `dfs node rm` has removed a volume server without the key.  Such a server is no machine, so the list of machines
 * gets a removed record for each of its data directories.  In place of a public key, that has a hash of the directory's uuid
 * followed by zeros.  Its role is one that runs no server, so no other rule applies to it.  Pure; any thread. */
#ifndef DFS_MASTER_MACHINES_REMOVED_DIRECTORIES_H
#define DFS_MASTER_MACHINES_REMOVED_DIRECTORIES_H

#include "master/raft/fsm.h"

/* For machines_put(). */
struct fsm_machine removed_directory_record(const struct fsm_location *location, uint64_t now_s);
/* Whether the record is such a one, and so stands for no machine. */
bool machine_is_removed_directory(const struct fsm_machine *record);
/* A server that reports no directories has the uuid "", and is identified by its address. */
bool directory_is_removed(const struct fsm_machines *list, const char *uuid, const char *server);
/* Whether the machine of the volume server at that address, or all its directories, were removed. */
bool server_is_removed(const struct fsm *state, const char *server);

#endif
