/* What a server reports to the masters for `dfs top`: a line for each of its busiest names.
 *
 *     NAME READS WRITES READ_BYTES WRITTEN_BYTES DISK_COST WAIT_US CALLS CONTINUED LIMITED_US
 *
 * The counts are scaled to LOAD_REPORT_SPAN_S, so those of all
 * servers can be added.  A name may occur several times. Any thread. */
#ifndef DFS_NET_LOAD_LOAD_REPORT_H
#define DFS_NET_LOAD_LOAD_REPORT_H

#include "net/load/tenant_load.h"
#include "net/text/text_buffer.h"

#define LOAD_REPORT_SPAN_S 100u
#define LOAD_REPORT_MEMBER "Load" /* of a volume server's health report */

/* A request counts under one name of each view. */
enum load_view { LOAD_BY_TENANT, LOAD_BY_KEY, LOAD_BY_CLIENT, LOAD_VIEWS };

/* "tenant", "key" or "client".  Static. */
const char *load_view_name(enum load_view view);
/* The view to which a name belongs. */
enum load_view load_view_of(const char *name);
/* Appends the busiest rows, as far as they fit in bytes_max. */
void load_report_append(struct text_buffer *out, struct tenant_load *load, uint64_t now_ms, size_t bytes_max);
/* Takes the next line off the report.  False at its end, and at a malformed line.  Further columns are ignored. */
bool load_report_next(struct bytes *report, struct tenant_row *out);

#endif
