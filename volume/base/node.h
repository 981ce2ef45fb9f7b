/* The identity and the mode of this volume server.  It holds only values, and no pointers to other parts of the server.
 *
 * Any thread may read it.  Apart from the atomic fields and o.slow_ms, it is constant after volume_server_new(). */
#ifndef DFS_VOLUME_BASE_NODE_H
#define DFS_VOLUME_BASE_NODE_H

#include <stdatomic.h>

#include "net/addr.h"
#include "volume/base/options.h"

struct volume_node {
    struct volume_options o;
    char self_url[ADDR_TEXT_MAX]; /* ip:port */
    char public_url[ADDR_TEXT_MAX];
    struct addr self_addr; /* the numeric address at which this process reaches itself */
    uint64_t start_s;
    uint64_t start_mono_ms;

    atomic_bool stopping;
    atomic_bool maintenance;   /* set by the gRPC call SetState: the server accepts no new data */
    atomic_uint state_version; /* counts those calls */
};

#endif
