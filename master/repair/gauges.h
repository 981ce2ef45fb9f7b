/* SeaweedFS's gauges of replicas, which have a series for each kind of volume and for each volume.  Only the first few get one; the
 * statistics has the whole numbers.  Pure; any thread. */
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
        uint32_t number; /* lacking: of volumes; mismatched: the volume's */
    } under_replicated[GAUGES_SERIES_MAX], mismatched[GAUGES_SERIES_MAX];
    uint32_t under_replicated_count, mismatched_count;
};

/* Counts a volume with these traits (repair_stats.h). */
void gauges_add(struct gauges *g, const struct topo_volume *v, unsigned traits);
/* As /metrics has them. */
void gauges_print(const struct gauges *g, struct text_buffer *out);

#endif
