/* Writes the gateway's metrics.  The masters report each disk's holder, space and stalls, so no metric here names a disk. */
#include "gateway/nbd/nbd_metrics.h"

#include <inttypes.h>

#include "gateway/journal/read_cache.h"
#include "gateway/nbd/vdisk/record_counts.h"
#include "net/sys/log.h"

#define DROP_LOG_INTERVAL_MS 5000u

void nbd_metrics_drop(struct nbd_metrics *m, enum nbd_drop kind, const char *client, const char *why)
{
    static struct log_gate gates[NBD_DROPS];
    uint64_t more;

    m->dropped[kind]++;
    if (log_every(&gates[kind], DROP_LOG_INTERVAL_MS, &more))
        log_warning("closing the NBD connection of %s: %s (%" PRIu64 " more like this)", client, why, more);
}

static void put_requests(struct text_buffer *out, const struct nbd_metrics *m)
{
    static const char *const commands[NBD_COMMANDS] = {
        [NBD_CMD_READ] = "read",
        [NBD_CMD_WRITE] = "write",
        [NBD_CMD_FLUSH] = "flush",
        [NBD_CMD_TRIM] = "trim",
        [NBD_CMD_WRITE_ZEROES] = "write_zeroes",
        [NBD_CMD_BLOCK_STATUS] = "block_status",
    };
    struct metric_family f = metric_family(out, METRIC_HISTOGRAM, "dfs_nbd_request_seconds", "Duration of successful requests.");

    for (int i = 0; i < NBD_COMMANDS; i++)
        if (commands[i] != NULL)
            metric_put_histogram(f, LABELS("command", commands[i]), &m->latency[i]);
    metric_put_counter(out, "dfs_nbd_read_bytes_total", "Bytes of successful reads.", metric_value(&m->read_bytes));
    metric_put_counter(out, "dfs_nbd_written_bytes_total", "Bytes of successful writes.", metric_value(&m->written_bytes));
    metric_put_counter(out, "dfs_nbd_invalid_requests_total", "Requests that were rejected as invalid.", m->invalid_requests);
    metric_put_counter(out, "dfs_nbd_io_errors_total", "Requests that failed because a block is corrupt or missing.", m->io_errors);
}

static void put_records(struct text_buffer *out)
{
    struct metric_family f =
        metric_family(out, METRIC_COUNTER, "dfs_nbd_limited_records_total", "Journal records whose size was limited, by reason.");

    metric_put(f, LABELS("reason", "ssd"), metric_value(&vdisk_record_counts.kept_small));
    metric_put(f, LABELS("reason", "spread"), metric_value(&vdisk_record_counts.spread));
}

static void put_connections(struct text_buffer *out, const struct nbd_metrics *m)
{
    static const char *const reasons[NBD_DROPS] = {"allowlist", "limit", "protocol", "timeout", "key"};
    struct metric_family f =
        metric_family(out, METRIC_COUNTER, "dfs_nbd_dropped_connections_total", "Connections that the gateway closed, by reason.");

    for (int i = 0; i < NBD_DROPS; i++)
        metric_put(f, LABELS("reason", reasons[i]), m->dropped[i]);
    metric_put_gauge(out, "dfs_nbd_connections", "Open NBD connections.", m->connections);
    metric_put_gauge(out, "dfs_nbd_waiting_connections", "Connections that wait for memory of -bufferMB.", m->waiting_connections);
    metric_put_gauge(out, "dfs_nbd_buffer_bytes", "Memory for the data of requests in progress.", metric_value(&m->buffer_bytes));
    metric_put_gauge(out, "dfs_nbd_exports", "Disks and snapshots that are open, or being opened or closed.", m->exports);
    metric_put_gauge(out, "dfs_nbd_deposed_disks", "Disks that another holder took, and that are rejected until a restart.",
                     m->deposed_disks);
}

static void put_cache(struct text_buffer *out, struct read_cache *cache)
{
    struct read_cache_stats s = read_cache_stats(cache);

    metric_put_counter(out, "dfs_nbd_cache_hits_total", "Blocks that were read from the cache.", s.hits);
    metric_put_counter(out, "dfs_nbd_cache_misses_total", "Blocks that the cache did not have.", s.misses);
    metric_put_counter(out, "dfs_nbd_cache_dropped_fills_total", "Blocks that the cache was too busy to store.", s.dropped_fills);
    metric_put_gauge(out, "dfs_nbd_cache_used_bytes", "Bytes in the read cache.", s.used_bytes);
    metric_put_gauge(out, "dfs_nbd_cache_capacity_bytes", "Size of the read cache.", s.capacity_bytes);
}

void nbd_metrics_write(const struct nbd_metrics *m, struct text_buffer *out)
{
    put_requests(out, m);
    put_records(out);
    put_connections(out, m);
    if (m->cache != NULL)
        put_cache(out, m->cache);
}
