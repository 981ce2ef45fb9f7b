/* The responses that a master sends on heartbeat streams: limits and keys, the leader, the other masters, and the leader's
 * fencing token.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEARTBEAT_HEARTBEAT_RESPONSE_H
#define DFS_MASTER_HEARTBEAT_HEARTBEAT_RESPONSE_H

#include <stdint.h>

#include "master/topology/data_node.h"

struct heartbeats;

/* Sends one to a server with a stream.  Once n->told_cluster is set, the leader adds what its directories must store
 * (membership.h). */
void heartbeat_response_send(struct heartbeats *heartbeats, struct data_node *n);
/* To a server that talks only to the leader: names the leader, if that is another master.  Returns whether it did. */
bool heartbeat_response_redirect(struct heartbeats *heartbeats, struct grpc_call *call);
/* Changes when all servers need a new response. */
uint32_t heartbeat_response_digest(const struct heartbeats *heartbeats);

#endif
