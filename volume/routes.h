/* The HTTP handler of the volume server. */
#ifndef DFS_VOLUME_ROUTES_H
#define DFS_VOLUME_ROUTES_H

#include "volume/health/sources.h"

/* One listening port.  An HTTP server that runs vs_http_handler must get the address of `listener` as its argument. */
struct routed_port {
    struct vs_port listener;
    const struct health_sources *health;
};

extern const struct http_handler vs_http_handler;

#endif
