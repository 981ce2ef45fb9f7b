/* The response of a master that waits for its directory (cli/daemon/waiting_master.h).  Pure; any thread. */
#ifndef DFS_NET_CLIENT_WAITING_RESPONSE_H
#define DFS_NET_CLIENT_WAITING_RESPONSE_H

#include <stdint.h>

#include "needle/bytes.h"

#define WAITING_VOLUME_PORT "VolumePort"

/* Returns the HTTP port of the volume server in that master's process, or 0 if the body is not such a response. */
uint16_t waiting_response_port(struct bytes body);

#endif
