/* What every gateway has, whatever its protocol: a loop, a locked directory that gives it its holder id, a client of the cluster,
 * and an optional metrics port.  These functions belong to the main thread, and the members to the loop once that runs. */
#ifndef DFS_GATEWAY_CORE_GATEWAY_CORE_H
#define DFS_GATEWAY_CORE_GATEWAY_CORE_H

#include "gateway/client_load.h"
#include "gateway/core/gateway_options.h"
#include "gateway/journal/journal.h"
#include "net/health/traffic.h"
#include "net/text/text_buffer.h"

struct failing_peers;
struct gateway_core;

/* What differs between the gateways. */
struct gateway_kind {
    const char *name; /* in messages: "NBD" */
    const char *thread_name, *lock_file, *server_header;
    uint32_t connections_per_server; /* at most, to a volume server */
    /* Both run on the loop.  stop() begins to stop the gateway, which calls gateway_core_stopped() in the end. */
    void (*write_metrics)(struct gateway_core *core, struct text_buffer *out);
    void (*stop)(struct gateway_core *core);
    enum interface interface;
    /* NULL, or lists the other gateways with which its work fails (net/health/gateway_faults.h).  It runs on the loop. */
    void (*list_failing_peers)(struct gateway_core *core, struct failing_peers *out);
};

struct gateway_core {
    const struct gateway_kind *kind;
    const struct gateway_options *options;
    struct loop *loop;
    struct object_client objects;   /* it is opened on the loop, as soon as most of the masters' names resolve */
    struct journal_client journals; /* the gateway fills in `address` */
    struct request_results *results; /* net/health/request_results.h; all loops count in that of the first core */
    struct client_load load;         /* likewise */
    struct http_workers *workers;    /* for `objects`, or NULL; the gateway sets and owns them, and further cores copy this */

    /* private */
    int lock_fd;
    struct text_buffer masters; /* those that resolve, each followed by a comma */
    uint32_t listed_masters, resolved_masters;
    struct loop_timer resolve;
    struct http_server *metrics_port;
    struct result_reporter *reporter;
    struct loop_msg stop, *stopped;
    struct loop *owner_loop;
    struct gateway_core *awaited_by;
    _Atomic uint32_t awaited_clients;
};

/* The number of loops for that value of -loops: at least 1, and no more than the limit of open files allows.  Logs a reduction. */
uint32_t gateway_core_loop_count(const struct gateway_kind *kind, uint32_t option);
/* Creates the loop and locks the directory.  Blocks.  After an error, whose cause it logs, there is nothing to release. */
int gateway_core_init(struct gateway_core *core, const struct gateway_kind *kind, const struct gateway_options *o);
/* The same for a further loop of the gateway, with its own client of the cluster and a copy of first->journals.  It has no lock and
 * no metrics port, so loop_start() starts it, and the gateway itself tells it to stop.  index: for the thread's name. */
int gateway_core_init_further(struct gateway_core *core, const struct gateway_core *first, uint32_t index);
/* Opens the metrics port and starts the loop.  DFS_ENOTHREAD. */
int gateway_core_start(struct gateway_core *core);
/* Makes `first` open its client only after this further loop has, so that what `first` reads can be used here.  Before both run. */
void gateway_core_open_before(struct gateway_core *core, struct gateway_core *first);
/* Has kind->stop() called.  `stopped` is posted to `loop` when the gateway has stopped. */
void gateway_core_stop(struct gateway_core *core, struct loop *loop, struct loop_msg *stopped);
/* Reports that.  The gateway's loop. */
void gateway_core_stopped(struct gateway_core *core);
/* Ends the loop, if it runs.  The gateway then frees its own parts, and calls gateway_core_release() last. */
void gateway_core_join(struct gateway_core *core);
void gateway_core_release(struct gateway_core *core);

#endif
