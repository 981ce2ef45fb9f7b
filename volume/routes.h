/* The HTTP handler of the volume server. */
#ifndef DFS_VOLUME_ROUTES_H
#define DFS_VOLUME_ROUTES_H

#include "volume/health/sources.h"

/* The argument of an HTTP server that runs vs_http_handler is the `listener` of this struct. */
struct routed_port {
    struct vs_port listener;
    const struct health_sources *health;
};

extern const struct http_handler vs_http_handler;

#endif
