/* Counts the volume servers of each rack, and derives from the counts where a replication can place replicas.  It ignores
 * space and slots.  Runs on the master's loop; a census is valid for the current step of that loop. */
#ifndef DFS_MASTER_TOPOLOGY_RACK_CENSUS_H
#define DFS_MASTER_TOPOLOGY_RACK_CENSUS_H

#include "master/topology/topology.h"

/* Adjacent racks of a census: one rack, or those of one data center.  Zeroed, it is empty. */
struct rack_range {
    uint32_t first, end;
};

struct rack_tally {
    const struct data_node *example; /* one of its servers, for the names */
    uint32_t servers;                /* that are up or were, and are not being drained */
    uint32_t online;                 /* of those */
    struct rack_range site;          /* the racks of its data center */
    bool is_usable;                  /* set by rack_census_mark_usable() */
};

struct rack_census {
    struct rack_tally *racks; /* by data center, and then by name */
    uint32_t count, site_count;
};

/* The replications in use. */
struct replications {
    struct replica_placement all[UINT8_MAX + 1];
    uint32_t count;
};

struct domain_name {
    char text[2 * TOPOLOGY_NAME_MAX + 40];
};

enum rack_presence { RACK_NO_MEMBER, RACK_OFFLINE, RACK_ONLINE };

typedef bool rack_census_online_fn(const struct data_node *n, const void *arg);
/* Returns how to count a server that would otherwise be counted as `now`. */
typedef enum rack_presence rack_census_amend_fn(const struct data_node *n, enum rack_presence now, void *arg);

/* Sorts the servers.  One is online if it is up, and the function is NULL or agrees.  DFS_ENOMEM. */
int rack_census_take(const struct topology *t, rack_census_online_fn *is_online, const void *arg, struct rack_census *out);
/* The same as growth sees it, for the servers with disks of that type, which may be DISK_TYPE_ANY.  One is online if it takes new
 * data and such a disk works, even a full one.  `amend` may be NULL. */
int rack_census_take_on(const struct topology *t, uint8_t disk_type, rack_census_amend_fn *amend, void *arg,
                        struct rack_census *out);
void rack_census_release(struct rack_census *c);
/* Whether the directory keeps its server online in such a census. */
bool rack_census_counts_disk(const struct disk_report *d);

/* Finds a rack, or with the rack "" a data center.  The range is empty if it has no servers. */
struct rack_range rack_census_find(const struct rack_census *c, const char *data_center, const char *rack);
/* How many replicas of a new volume would be on online servers outside the racks `lost`; 0 without a placement. */
uint32_t rack_census_fit(const struct rack_census *c, struct replica_placement rp, struct rack_range lost);
/* Sets is_usable of each rack that some exact placement includes.  Returns false if there is no such placement. */
bool rack_census_mark_usable(struct rack_census *c, struct replica_placement rp);

/* "data center 'x'" if the rack is "", and otherwise "rack 'a'", with its data center if there are several. */
struct domain_name rack_census_name(const struct rack_census *c, const char *data_center, const char *rack);
/* Lists the default, and then the replications of the volumes that have files.  Walks all layouts. */
void replications_in_use(struct topology *t, struct replica_placement by_default, struct replications *out);

#endif
