/* SeaweedFS's replica gauges, which have a series per kind of volume or per volume.  Only the first few get a series;
 * repair_stats.h has the totals.  Pure; any thread. */
#ifndef DFS_MASTER_REPAIR_GAUGES_H
#define DFS_MASTER_REPAIR_GAUGES_H

#include "master/topology/volume_layout.h"
#include "net/metrics.h"

#define GAUGES_SERIES_MAX 64u

/* Zeroed, it is empty. */
struct gauges {
    struct gauge_series {
        char collection[COLLECTION_NAME_MAX + 1];
        struct replica_placement rp;
        struct ttl ttl;
        const char *disk_type; /* lives as long as the topology */
        uint32_t number;       /* under_replicated: a count of volumes; mismatched: the volume id */
    } under_replicated[GAUGES_SERIES_MAX], mismatched[GAUGES_SERIES_MAX];
    uint32_t under_replicated_count, mismatched_count;
};

/* Counts a volume with these traits (repair_stats.h). */
void gauges_add(struct gauges *g, const struct topo_volume *v, unsigned traits);
/* Writes them in the format of /metrics. */
void gauges_print(const struct gauges *g, struct text_buffer *out);

#endif
