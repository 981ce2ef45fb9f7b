/* What the NBD gateway counts.  Any loop. */
#ifndef DFS_GATEWAY_NBD_NBD_METRICS_H
#define DFS_GATEWAY_NBD_NBD_METRICS_H

#include <stdatomic.h>
#include <stdint.h>

#include "gateway/nbd/protocol.h"
#include "net/metrics.h"

struct read_cache;

/* Why the gateway closed a connection. */
enum nbd_drop { NBD_DROP_ALLOWLIST, NBD_DROP_LIMIT, NBD_DROP_PROTOCOL, NBD_DROP_TIMEOUT, NBD_DROP_KEY, NBD_DROPS };

struct nbd_metrics {
    struct metric_histogram latency[NBD_COMMANDS]; /* of successful requests */
    struct metric_counter read_bytes, written_bytes;
    struct metric_counter buffer_bytes; /* a gauge: each loop subtracts what it has added */
    _Atomic uint64_t invalid_requests, io_errors;
    _Atomic uint64_t dropped[NBD_DROPS];
    atomic_uint connections; /* in any phase, and also between two loops */
    atomic_uint waiting_connections;
    atomic_uint exports, deposed_disks;
    struct read_cache *cache; /* or NULL */
    struct request_results *results; /* net/health/request_results.h; or NULL */
    struct client_load *load;        /* gateway/client_load.h; or NULL */
};

/* Counts a closed connection, and logs the reason at a limited rate. */
void nbd_metrics_drop(struct nbd_metrics *m, enum nbd_drop kind, const char *client, const char *why);

/* Appends the metrics in the Prometheus text format. */
void nbd_metrics_write(const struct nbd_metrics *m, struct text_buffer *out);

#endif
