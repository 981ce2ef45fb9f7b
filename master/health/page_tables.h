/* The tables of servers, disks, volumes and collections on the master's web page.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_PAGE_TABLES_H
#define DFS_MASTER_HEALTH_PAGE_TABLES_H

#include "master/inventory/collection_walk.h"
#include "net/page/table.h"

#define OFFLINE_COLLECTIONS_MAX 32u

struct monitor;

/* A scan of the topology, and then of the replica sets for the volumes that no server reports.  Zeroed, it is at its start.
 * The caller releases the table. */
struct volume_walk {
    struct table table;
    uint32_t bucket_count, cursor, set_id;
    bool is_complete;
};

/* Zeroed, it is at its start.  The caller releases the table and the walk. */
struct collection_table {
    struct table table;
    struct collection_walk walk;
    bool is_complete;
    /* The collections of S3 that have unreadable volumes.  Those of the journals, and any beyond the array, affect all buckets. */
    uint64_t offline_hashes[OFFLINE_COLLECTIONS_MAX];
    uint32_t offline_count;
    bool affects_all_buckets;
};

/* Zeroed, it is at its start.  The caller releases the table. */
struct disk_table {
    struct table table;
    uint32_t node; /* the next index into topology.node_array */
};

/* Builds the table; the caller releases it. */
void page_table_of_servers(struct monitor *monitor, const struct view *view, struct table *out);
/* Adds about a thousand more volumes; true when all are in.  Anything may change between calls. */
bool page_table_of_volumes(struct monitor *monitor, const struct view *view, struct volume_walk *w);
/* The same for the data and journal directories of all servers. */
bool page_table_of_disks(struct monitor *monitor, const struct view *view, struct disk_table *d);
/* Adds collections for one slice of time; true when all are in. */
bool page_table_of_collections(struct inventory *inventory, const struct view *view, struct collection_table *c);

#endif
