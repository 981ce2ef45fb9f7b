/* Adds up the room of each domain, and compares it with the most that the placement can put into one. */
#include "master/growth/needed_domains.h"

#include "master/growth/node_fill.h"
#include "master/topology/placement.h"

/* A domain is needed if it must take this share of the most that it may.  Reports lag, so it is below 1. */
#define NEEDED_SHARE 0.85

static bool is_in_scope(struct replica_placement rp, const struct data_node *a, const struct data_node *b)
{
    if (rp.other_data_centers > 0)
        return true;
    return rp.other_racks > 0 ? placement_same_data_center(a, b) : placement_same_rack(a, b);
}

static bool is_same_domain(struct replica_placement rp, const struct data_node *a, const struct data_node *b)
{
    if (rp.other_data_centers > 0)
        return placement_same_data_center(a, b);
    return rp.other_racks > 0 ? placement_same_rack(a, b) : a == b;
}

static uint32_t replicas_in_main_domain(struct replica_placement rp)
{
    if (rp.other_data_centers > 0)
        return 1u + rp.same_rack + rp.other_racks;
    return rp.other_racks > 0 ? 1u + rp.same_rack : 1;
}

/* d->count if the server is in none of them. */
static uint32_t index_of(const struct needed_domains *d, const struct data_node *n)
{
    uint32_t i = 0;

    while (i < d->count && !is_same_domain(d->placement, d->members[i], n))
        i++;
    return i;
}

void needed_domains_find(struct needed_domains *out, const struct topology *t, struct replica_placement rp, uint8_t disk_type,
                         const struct data_node *main_server)
{
    struct needed_domains all = {.placement = rp};
    double room_bytes[NEEDED_DOMAINS_MAX] = {0};
    double sum_bytes = 0;

    *out = all;
    TOPOLOGY_FOREACH_NODE (n, t) {
        if (!data_node_takes_data_on(n, disk_type) || !is_in_scope(rp, main_server, n))
            continue;
        uint32_t i = index_of(&all, n);

        if (i == NEEDED_DOMAINS_MAX)
            return;
        if (i == all.count)
            all.members[all.count++] = n;
        double bytes = node_fill_room_bytes(n, disk_type, t->size_limit_bytes);

        room_bytes[i] += bytes;
        sum_bytes += bytes;
    }
    double usable_bytes = sum_bytes * replicas_in_main_domain(rp) / replica_placement_copies(rp);

    for (uint32_t i = 0; i < all.count; i++)
        if (room_bytes[i] > NEEDED_SHARE * usable_bytes)
            out->members[out->count++] = all.members[i];
}

bool needed_domains_include(const struct needed_domains *d, const struct data_node *n)
{
    return index_of(d, n) < d->count;
}
