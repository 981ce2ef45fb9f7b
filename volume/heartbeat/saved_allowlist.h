/* The allowlist that a volume server inherits from its leader (net/auth/allowlist.h).  It is saved in every data directory, so that
 * it also holds after a restart while no master runs.  heartbeat.c is its only user.  Control loop.
 *
 * The file dfs.allowlist has three lines: the cluster's id, its list, which is empty for the default, and the members' addresses.
 * A fourth has the CRC-32C of those, in 8 hexadecimal digits.  A server of a cluster of dfs whose copies are missing, damaged or
 * different admits only loopback until a leader has told it the list. */
#ifndef DFS_VOLUME_HEARTBEAT_SAVED_ALLOWLIST_H
#define DFS_VOLUME_HEARTBEAT_SAVED_ALLOWLIST_H

#include "net/pb/master.pb-c.h"
#include "volume/heartbeat/directory_file.h"

struct findings;

#define SAVED_ALLOWLIST_NAME "dfs.allowlist"

/* Embedded. */
struct saved_allowlist {
    struct directory_file file;
    bool is_told;         /* by a leader, since the start */
    bool leader_has_none; /* it has no list, so a saved one stays */
};

/* Reads the files of the cluster with that id, which may be "".  The owner has initialized `file`.  Blocks; before the loop runs.
 */
void saved_allowlist_load(struct saved_allowlist *s, const char *cluster_id);
/* Follows the response with which a master has accepted this server. */
void saved_allowlist_take(struct saved_allowlist *s, const MasterPb__HeartbeatResponse *r, bool is_from_leader);
/* Has the pool store the list if that has changed. */
void saved_allowlist_store(struct saved_allowlist *s, const char *cluster_id);
/* Adds a note if the server admits other addresses than the cluster's list does. */
void saved_allowlist_check(const struct saved_allowlist *s, const char *server, struct findings *out);

#endif
