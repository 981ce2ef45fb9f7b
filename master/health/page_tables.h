/* The servers and the volumes, as rows for the master's page.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_PAGE_TABLES_H
#define DFS_MASTER_HEALTH_PAGE_TABLES_H

#include "net/page/table.h"

struct master_server;

/* Through the topology, and then through the log for the volumes that no server reports.  Zeroed, it is at its beginning. */
struct volume_walk {
    struct table table; /* for the caller to release */
    uint32_t bucket_count, cursor, set_id;
};

/* Makes the table, for the caller to release. */
void page_table_of_servers(struct master_server *m, const struct view *view, struct table *out);
/* Takes in the next thousand volumes or so; true when all are in.  Anything may change between calls. */
bool page_table_of_volumes(struct master_server *m, const struct view *view, struct volume_walk *w);

#endif
