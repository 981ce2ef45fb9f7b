/* The master's metrics, in the text format of Prometheus.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_MASTER_METRICS_H
#define DFS_MASTER_HEALTH_MASTER_METRICS_H

#include "net/http/http_server.h"

struct monitor;
struct text_buffer;

/* Appends them all. */
void master_metrics(struct monitor *monitor, struct text_buffer *out);

/* Serves -metricsPort; the argument of its server is the monitor. */
extern const struct http_handler master_metrics_handler;

#endif
