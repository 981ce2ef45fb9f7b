/* Collects and prints SeaweedFS's gauges of under-replicated and misplaced volumes. */
#include "master/repair/gauges.h"

#include <string.h>

#include "master/repair/repair_stats.h"

static struct gauge_series series_of(const struct volume_layout *l, uint32_t number)
{
    struct gauge_series s = {.rp = l->placement, .ttl = l->ttl, .number = number};

    s.disk_type = disk_types_shown(&l->topology->disk_types, l->disk_type);
    memcpy(s.collection, l->collection, sizeof s.collection);
    return s;
}

static void add_under_replicated(struct gauges *g, const struct volume_layout *l)
{
    for (struct gauge_series *s = g->under_replicated; s < g->under_replicated + g->under_replicated_count; s++) {
        if (strcmp(s->collection, l->collection) == 0 && ttl_to_u32(s->ttl) == ttl_to_u32(l->ttl) &&
            replica_placement_to_byte(s->rp) == replica_placement_to_byte(l->placement) &&
            strcmp(s->disk_type, disk_types_shown(&l->topology->disk_types, l->disk_type)) == 0) {
            s->number++;
            return;
        }
    }
    if (g->under_replicated_count < GAUGES_SERIES_MAX)
        g->under_replicated[g->under_replicated_count++] = series_of(l, 1);
}

void gauges_add(struct gauges *g, const struct topo_volume *v, unsigned traits)
{
    if ((traits & TRAIT(UNDER_REPLICATED)) != 0)
        add_under_replicated(g, v->layout);
    if ((traits & (TRAIT(UNDER_REPLICATED) | TRAIT(OVER_REPLICATED) | TRAIT(MISPLACED))) != 0 &&
        g->mismatched_count < GAUGES_SERIES_MAX)
        g->mismatched[g->mismatched_count++] = series_of(v->layout, v->id);
}

void gauges_print(const struct gauges *g, struct text_buffer *out)
{
    struct metric_family f;
    char rp[4], ttl[TTL_TEXT_MAX];

    f = metric_family(out, METRIC_GAUGE, "SeaweedFS_master_under_replicated_volumes", "Under-replicated volumes.");
    for (const struct gauge_series *s = g->under_replicated; s < g->under_replicated + g->under_replicated_count; s++) {
        replica_placement_format(s->rp, rp);
        ttl_format(s->ttl, ttl);
        metric_put(f, LABELS("collection", s->collection, "disk", s->disk_type, "rp", rp, "ttl", ttl), s->number);
    }
    f = metric_family(out, METRIC_GAUGE, "SeaweedFS_master_replica_placement_mismatch",
                      "1 for a volume whose replicas do not match its replication setting.");
    for (const struct gauge_series *s = g->mismatched; s < g->mismatched + g->mismatched_count; s++)
        metric_put(f, LABELS("collection", s->collection, "id", metric_number(s->number).text), 1);
}
