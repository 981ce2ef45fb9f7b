/* Counts the requests of a gateway's clients by tenant, key and address, for `dfs top`.  Any thread. */
#ifndef DFS_GATEWAY_CLIENT_LOAD_H
#define DFS_GATEWAY_CLIENT_LOAD_H

#include "net/load/load_report.h"

struct client_load {
    struct tenant_load *views[LOAD_VIEWS];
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

#endif
