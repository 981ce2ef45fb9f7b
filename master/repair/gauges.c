#include "master/repair/gauges.h"

#include <string.h>

#include "master/repair/census.h"

#define LACKING_NAME "SeaweedFS_master_under_replicated_volumes"
#define MISMATCH_NAME "SeaweedFS_master_replica_placement_mismatch"

static struct gauge_series series_of(const struct volume_layout *l, uint32_t number)
{
    struct gauge_series s = {.rp = l->placement, .ttl = l->ttl, .number = number};

    s.disk_type = disk_types_shown(&l->topology->disk_types, l->disk_type);
    memcpy(s.collection, l->collection, sizeof s.collection);
    return s;
}

static void add_lacking(struct gauges *g, const struct volume_layout *l)
{
    for (struct gauge_series *s = g->lacking; s < g->lacking + g->lacking_count; s++) {
        if (strcmp(s->collection, l->collection) == 0 && ttl_to_u32(s->ttl) == ttl_to_u32(l->ttl) &&
            replica_placement_to_byte(s->rp) == replica_placement_to_byte(l->placement) &&
            strcmp(s->disk_type, disk_types_shown(&l->topology->disk_types, l->disk_type)) == 0) {
            s->number++;
            return;
        }
    }
    if (g->lacking_count < GAUGES_SERIES_MAX)
        g->lacking[g->lacking_count++] = series_of(l, 1);
}

void gauges_add(struct gauges *g, const struct topo_volume *v, unsigned traits)
{
    if ((traits & TRAIT(LACKING)) != 0)
        add_lacking(g, v->layout);
    if ((traits & (TRAIT(LACKING) | TRAIT(SURPLUS) | TRAIT(MISPLACED))) != 0 && g->mismatched_count < GAUGES_SERIES_MAX)
        g->mismatched[g->mismatched_count++] = series_of(v->layout, v->id);
}

void gauges_print(const struct gauges *g, struct text_buffer *out)
{
    char name[2 * COLLECTION_NAME_MAX + 1], rp[4], ttl[TTL_TEXT_MAX], disk[2 * DISK_TYPE_NAME_MAX + 1];

    metric_text_head(out, LACKING_NAME, "gauge", "volumes with too few copies");
    for (const struct gauge_series *s = g->lacking; s < g->lacking + g->lacking_count; s++) {
        replica_placement_format(s->rp, rp);
        ttl_format(s->ttl, ttl);
        text_printf(out, LACKING_NAME "{collection=\"%s\",disk=\"%s\",rp=\"%s\",ttl=\"%s\"} %u\n",
                    metric_label_escape(bytes_str(s->collection), name, sizeof name),
                    metric_label_escape(bytes_str(s->disk_type), disk, sizeof disk), rp, ttl, s->number);
    }
    metric_text_head(out, MISMATCH_NAME, "gauge", "1 for a volume whose copies are not as its replication asks");
    for (const struct gauge_series *s = g->mismatched; s < g->mismatched + g->mismatched_count; s++)
        text_printf(out, MISMATCH_NAME "{collection=\"%s\",id=\"%u\"} 1\n",
                    metric_label_escape(bytes_str(s->collection), name, sizeof name), s->number);
}
