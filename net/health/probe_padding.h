/* The header that makes a probe larger than a jumbo frame (peer_probe.h), for all who send one.  Any thread. */
#ifndef DFS_NET_HEALTH_PROBE_PADDING_H
#define DFS_NET_HEALTH_PROBE_PADDING_H

#include "needle/bytes.h"
#include "net/health/peer_probe.h"

/* Its whole line, and its value.  Both are constant. */
struct bytes probe_padding_line(void);
struct bytes probe_padding_value(void);

#endif
