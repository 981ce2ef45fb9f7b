/* Keeps keyless gRPC calls (net/auth/gate.h) from the gateways' collections.  Each function returns 0 for any other call, and
 * otherwise DFS_EDENIED, with the call's error text, if its subject is a gateway's.  On the method's executor. */
#ifndef DFS_VOLUME_BASE_KEYLESS_H
#define DFS_VOLUME_BASE_KEYLESS_H

#include "net/cluster/collection_role.h"
#include "volume/base/rpc.h"

/* Checks the request's fields volume_id, volume_ids and collection.  It runs before every method, so a method needs the others only
 * for what its request names in another way. */
int keyless_check_request(struct rpc *c, struct store *store);
int keyless_check_role(struct rpc *c, enum collection_role role);
/* A volume that is not mounted here passes. */
int keyless_check_volume(struct rpc *c, struct store *store, uint32_t volume_id);
int keyless_check_collection(struct rpc *c, struct store *store, const char *collection);
/* For a call that affects every volume of this server.  DFS_ENOMEM. */
int keyless_check_server(struct rpc *c, struct store *store);

#endif
