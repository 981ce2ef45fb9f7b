/* Lets a follower serve assigns from blocks of ids (net/cluster/id_blocks.h) instead of forwarding each one to the leader.
 *
 * Only the leader chooses volumes and keys, by an ordinary Assign call, so a leader of any version can supply blocks.  Whatever no
 * block covers is forwarded, and so every error is the leader's own.  Runs on the master's loop. */
#ifndef DFS_MASTER_API_FOLLOWER_IDS_H
#define DFS_MASTER_API_FOLLOWER_IDS_H

#include "master/assign/assign.h"

struct master_api;

/* A block expires this long after it was requested.  This bounds how long a follower assigns without the leader, and how long it
 * may name a volume that the leader has closed for a reason that no heartbeat shows, such as a vacuum or a drain.  It is also the
 * least time that a client waits before it asks for another id after a rejected write. */
#define FOLLOWER_BLOCK_LIFE_MS 100u

/* Sets api->id_blocks, which the master frees with id_blocks_free() after its relay.  Returns 0 or DFS_ENOMEM. */
int follower_ids_init(struct master_api *api);

/* Fills in the result of the assign as assign_start() does, or returns false if it must be forwarded.  client is the address that
 * the leader would check against its allowlist, or "". */
bool follower_ids_assign(struct master_api *api, struct assign *a, const char *client);

/* Discards the blocks whose keys may be in use, now that this server has reported `key` as its highest. */
void follower_ids_saw_key(struct master_api *api, const struct data_node *n, uint64_t key);

#endif
