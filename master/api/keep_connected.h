/* Streams the changes of volume locations to subscribers, such as SeaweedFS's filers.  Runs on the master's loop. */
#ifndef DFS_MASTER_API_KEEP_CONNECTED_H
#define DFS_MASTER_API_KEEP_CONNECTED_H

#include "net/grpc/grpc.h"

struct data_node;
struct master_api;

/* Of KeepConnected. */
extern const struct grpc_call_ops keep_connected_ops;
/* Tells every subscriber, in the next step of the loop; slow ones are dropped, never waited for. */
void keep_connected_location(struct master_api *api, const struct data_node *n, uint32_t volume_id, bool added);
/* Sends subscribers to the new leader, or greets them as the leader. */
void keep_connected_leader_changed(struct master_api *api);
/* Responds to ListClusterNodes with the subscribers of that type. */
void keep_connected_cluster_nodes(struct master_api *api, struct grpc_call *call, const char *type);
/* Whether a filer that gives itself this address is connected; *out is where its connection comes from, with the ports that it
 * names. */
bool keep_connected_filer(const struct master_api *api, const struct addr *named, struct addr *out);

#endif
