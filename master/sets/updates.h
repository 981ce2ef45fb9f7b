/* What servers are told: sets, orders, addresses, and last the answer to their heartbeat, which is their lease.
 * Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_UPDATES_H
#define DFS_MASTER_SETS_UPDATES_H

#include "master/sets/soft_state.h"

/* Of one message. */
#define UPDATE_SETS_MAX 4096u

/* These have something sent with the next updates_send(), if the server attends: whatever is due; */
void updates_wake(struct session *a);
/* the set, if the server has reported an older one or none; */
void updates_add_set(struct session *a, uint32_t volume_id);
/* an order, unless it is the same as the last; */
void updates_add_order(struct replica_note *c, DfsPb__OrderKind kind, uint32_t generation);
/* to all who share a set with that server, where it is now. */
void updates_add_server(struct session *a);
/* The same for one place. */
void updates_add_location(struct controller *k, uint32_t location);

/* To all for whom something is due.  A stream that does not take it is ended. */
void updates_send(struct controller *k);
/* Drops what was to be sent. */
void updates_clear(struct session *a);
/* Answers GetSets, on any master.  The ids are tidy. */
void updates_reply(struct controller *k, struct grpc_call *call, const struct id_list *volume_ids);

#endif
