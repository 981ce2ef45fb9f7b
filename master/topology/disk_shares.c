/* Computes the cost of a volume from the counts and weights of its disks. */
#include "master/topology/disk_shares.h"

#include "needle/check.h"

/* All counts are halved when one reaches this, so a new disk has little to catch up with. */
#define RECENT_ASSIGNS_MAX 64.0

static double cost_of_disk(const struct disk_entry *disk, double count)
{
    return (2 * count + 1) / disk->weight;
}

double disk_shares_cost(const struct topo_volume *v)
{
    double cost = 0;

    for (const struct replica *r = v->replicas; r < v->replicas + topo_volume_named(v); r++)
        cost += cost_of_disk(r->disk_entry, r->disk_entry->recent_assigns);
    return cost;
}

void disk_shares_note_assigns(struct disk_index *open, const struct topo_volume *v, double assigns)
{
    bool has_reached_limit = false;

    for (const struct replica *r = v->replicas; r < v->replicas + topo_volume_named(v); r++) {
        if (r->disk_entry->set != open)
            continue;
        r->disk_entry->recent_assigns += assigns;
        has_reached_limit |= r->disk_entry->recent_assigns >= RECENT_ASSIGNS_MAX;
    }
    for (uint32_t i = 0; has_reached_limit && i < open->count; i++)
        open->sorted[DISKS_BY_URL][i]->recent_assigns /= 2;
}

void stripe_disks_init(struct stripe_disks *s, struct topology *t, const struct stripe_volumes *volumes)
{
    s->volumes = volumes;
    s->count = 0;
    for (uint32_t i = 0; i < volumes->count; i++) {
        const struct topo_volume *v = topology_find(t, volumes->ids[i]);

        if (v == NULL || !v->writable)
            continue;
        for (uint32_t k = 0; k < topo_volume_named(v) && s->count < ARRAY_LEN(s->disks); k++)
            s->disks[s->count++] = v->replicas[k].disk_entry;
    }
}

/* Another disk of the same server counts a little, because it shares the link. */
static double count_in_stripe(const struct stripe_disks *s, const struct disk_entry *disk)
{
    double count = 0;

    for (uint32_t i = 0; i < s->count; i++) {
        if (s->disks[i] == disk)
            count += 1;
        else if (s->disks[i]->node == disk->node)
            count += 1.0 / STRIPE_WIDTH_MAX;
    }
    return count;
}

double stripe_disks_cost(const struct stripe_disks *s, const struct topo_volume *v)
{
    double cost = 0;

    for (const struct replica *r = v->replicas; r < v->replicas + topo_volume_named(v); r++)
        cost += cost_of_disk(r->disk_entry, count_in_stripe(s, r->disk_entry));
    for (uint32_t i = 0; i < s->volumes->count; i++) /* among equals, a volume that the stripe lacks goes first */
        cost += s->volumes->ids[i] == v->id;
    return cost;
}
