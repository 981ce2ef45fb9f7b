/* Merges the load reports of all servers into the table of `dfs top` and of the web page.  The master's loop. */
#ifndef DFS_MASTER_HEALTH_TOP_H
#define DFS_MASTER_HEALTH_TOP_H

#include "master/health/load_sources.h"
#include "net/page/table.h"
#include "net/text/jsonw.h"

struct monitor;

/* Writes the document of /cluster/top.  DFS_ENOMEM: nothing was written. */
int top_json(struct monitor *monitor, const struct load_sources *sources, enum load_view view, struct jsonw *w);
/* Builds the table of tenants.  The caller releases it. */
void page_table_of_tenants(const struct monitor *monitor, const struct load_sources *sources, const struct view *view,
                           struct table *out);

#endif
