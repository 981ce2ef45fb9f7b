/* The counts of each tenant since a gateway has started, for its metrics.  Their number is bounded: a tenant that has been idle for
 * an hour is forgotten, and those that find no place share one name.  Any thread. */
#ifndef DFS_GATEWAY_TENANT_TOTALS_H
#define DFS_GATEWAY_TENANT_TOTALS_H

#include "net/load/tenant_load.h"
#include "net/text/text_buffer.h"

#define TENANT_TOTALS_MAX   1000u
#define TENANT_TOTALS_OTHER "other"

struct tenant_totals;

/* DFS_ENOMEM. */
int tenant_totals_new(struct tenant_totals **out);
/* NULL is allowed. */
void tenant_totals_free(struct tenant_totals *t);
/* Adds what `load` has counted since the last call. */
void tenant_totals_collect(struct tenant_totals *t, struct tenant_load *load, uint64_t now_ms);
/* Writes the metrics of the gateways of one process, whose tenants differ. */
void tenant_totals_write(struct tenant_totals *const *all, size_t count, struct text_buffer *out);

#endif
