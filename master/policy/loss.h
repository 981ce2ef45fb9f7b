/* What the loss of some volume servers or disks would do to the writes of each collection, given its replication, its disk type,
 * and the journals that hold its names.  The status asks this for each rack and data center, `dfs ok-to-stop` for its targets,
 * and a drain for its server or disk.  Free space is not considered.  redundancy.h says which losses stored data survives.
 *
 * Runs on the leader's loop.  A model and its results are valid for the current step of that loop. */
#ifndef DFS_MASTER_POLICY_LOSS_H
#define DFS_MASTER_POLICY_LOSS_H

#include "master/topology/rack_census.h"
#include "net/text/reporter.h"

struct policies;

#define LOSS_WRITES_MAX 4u

/* Whether the server would be left without its disks of that type, which may be DISK_TYPE_ANY. */
typedef bool loss_includes_fn(const struct data_node *n, uint8_t disk_type, const void *arg);

struct loss {
    const char *data_center, *rack; /* a whole one, if `includes` is NULL; the rack is "" for a data center */
    loss_includes_fn *includes;
    loss_includes_fn *coincides; /* the servers that would be missing at the same time for another reason; or NULL */
    const void *arg;             /* of both functions */
    bool is_drain;               /* the servers leave the placements, so that no degraded volume awaits them; it may have begun */
};

/* What the new volumes of one or more collections need. */
struct write_need {
    struct replica_placement placement;
    uint8_t disk_type;      /* or DISK_TYPE_ANY */
    const char *collection; /* one of them; NULL for the default replication on any disks */
    bool has_journals;      /* those that all buckets, file systems and virtual disks share */
};

struct stopped_write {
    struct write_need need;
    uint32_t required, left; /* replicas: by -minReplicas, and those that could still be placed */
    bool is_lasting;         /* no other server with such disks is missing, so waiting does not help */
};

struct loss_effect {
    uint32_t count; /* of the needs that are met now, and would not be */
    struct stopped_write writes[LOSS_WRITES_MAX];
    bool stops_journals; /* so no bucket, file system or virtual disk could be written, whatever its own collection */
};

/* The needs of a cluster, and the servers that can meet them.  Private. */
struct loss_model {
    struct policies *policies;
    struct write_need *needs;
    uint32_t count, cap;
    struct rack_census censuses[DISK_TYPES_MAX + 1]; /* by disk type, taken on demand; the last is for DISK_TYPE_ANY */
};

/* Walks all layouts and policies.  DFS_ENOMEM.  The model must be released in either case. */
int loss_model_init(struct loss_model *model, struct policies *policies);
void loss_model_release(struct loss_model *model);

/* The default replication comes first in the result.  A whole rack or data center costs a walk over the racks for each
 * need, and any other loss also a sort of the servers.  DFS_ENOMEM. */
int loss_assess(struct loss_model *model, const struct loss *loss, struct loss_effect *out);
/* Reports which writes would stop, in a sentence for each need. */
void loss_effect_report(const struct policies *policies, const struct loss_effect *e, const struct reporter *reporter);

#endif
