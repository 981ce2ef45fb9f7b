/* Counts the requests of a gateway's clients by tenant, key and address, for `dfs top` and the metrics.  Any thread. */
#ifndef DFS_GATEWAY_CLIENT_LOAD_H
#define DFS_GATEWAY_CLIENT_LOAD_H

#include "net/load/load_report.h"

#define CLIENT_LOADS_MAX 3u /* in one process, which has at most one gateway of each kind */

struct client_load {
    struct tenant_load *views[LOAD_VIEWS];
    struct tenant_totals *totals; /* tenant_totals.h */
    struct tenant_sizes *sizes;   /* tenant_sizes.h */
};

/* Who has made a request.  Each may be NULL or "". */
struct requester {
    const char *tenant; /* from tenant_name() */
    const char *key, *address;
};

/* The struct must be zeroed, and is released also after an error.  DFS_ENOMEM. */
int client_load_init(struct client_load *load);
void client_load_release(struct client_load *load);
/* Does nothing if `load` is NULL. */
void client_load_add(struct client_load *load, struct requester who, const struct tenant_counts *counts, uint64_t now_ms);
/* Appends a load report, which fits in a form for the masters even if all of it must be escaped. */
void client_load_report(struct client_load *load, uint64_t now_ms, struct text_buffer *out);
/* Writes the metrics of the tenants of all gateways of a process. */
void client_load_metrics(struct client_load *const *loads, size_t count, struct text_buffer *out);
/* load->sizes, or NULL if `load` is NULL. */
struct tenant_sizes *client_load_sizes(const struct client_load *load);

#endif
