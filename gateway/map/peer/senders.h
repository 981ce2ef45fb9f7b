/* What a service may know about the senders of the requests that it serves.  The loop that serves the request. */
#ifndef DFS_GATEWAY_MAP_PEER_SENDERS_H
#define DFS_GATEWAY_MAP_PEER_SENDERS_H

#include "gateway/map/partitions/partitions.h"

/* Inside serve() or serve_key(): the address of the sender, without the port.  NULL for a call of this process. */
const char *partitions_sender(const struct partitions *p);

#endif
