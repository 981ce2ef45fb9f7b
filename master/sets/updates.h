/* Sends updates on the Attend streams: sets, orders, addresses, and last the heartbeat response, which grants the lease.
 * Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_UPDATES_H
#define DFS_MASTER_SETS_UPDATES_H

#include "master/sets/soft_state.h"

/* The limit for one message. */
#define UPDATE_SETS_MAX 4096u

/* These queue something for the next updates_send(), if the server has a stream.  This one: whatever is due. */
void updates_wake(struct session *session);
/* The set, if the server has reported an older one or none. */
void updates_add_set(struct session *session, uint32_t volume_id);
/* The shard sets of the volume, if it has any.  A set is always sent with them. */
void updates_add_shard_volume(struct session *session, uint32_t volume_id);
/* The same, to the holders of that shard set and to the volume's replicas. */
void updates_add_shard_set(struct controller *controller, const struct shard_record *r);
/* The order to give up a shard file in that directory. */
void updates_add_removal(struct session *session, const struct shard_record *r, uint32_t shard, uint32_t dir);
/* The order to take a shard set back from the retention area, to all servers: the log no longer says who held it. */
void updates_add_restore(struct controller *controller, uint32_t volume_id, uint64_t id);
/* An order, unless it equals the last one. */
void updates_add_order(struct replica_note *note, DfsPb__OrderKind kind, uint32_t generation);
/* That server's current address, to all servers that share a set or a shard set with it. */
void updates_add_server(struct session *session);
/* The same for one location. */
void updates_add_location(struct controller *controller, uint32_t location);

/* Sends everything that is queued.  A stream that does not accept it is ended. */
void updates_send(struct controller *controller);
/* Drops what was to be sent. */
void updates_clear(struct session *session);
/* Responds to GetSets, on any master.  The ids must be sorted and unique. */
void updates_reply(struct controller *controller, struct grpc_call *call, const struct id_list *volume_ids);

#endif
