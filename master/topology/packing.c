/* Packs replicas into racks, then into data centers, and then into the cluster.
 *
 * The problem is the same on each level: one bin is the main one and takes several replicas of a byte, and some other
 * bins take one each.  A bin has `bytes` in all, and can be the main one for packed_bytes, as the level below found. */
#include "master/topology/packing.h"

#include <math.h>

#define PRECISION 1e-6

struct level {
    uint32_t main_replicas, other_bins;
};

/* A bin takes part at most once in each byte, so what it has beyond the total serves only the further replicas of a main
 * bin.  Those that such a surplus does not cover compete with all others. */
static bool fits(struct level level, const struct packing_bin *bins, uint32_t count, double total)
{
    double further = level.main_replicas - 1;
    double shared = 0, surplus = 0;

    for (const struct packing_bin *b = bins; b < bins + count; b++) {
        double own = fmin(b->bytes, total);

        shared += own;
        surplus += fmin(b->bytes - own, further * b->packed_bytes);
    }
    return shared + fmin(surplus, further * total) >= (level.main_replicas + level.other_bins) * total;
}

/* Returns the one bin that stands for all of them on the next level. */
static struct packing_bin merge(struct level level, const struct packing_bin *bins, uint32_t count)
{
    struct packing_bin all = {.data_center = bins[0].data_center, .rack = bins[0].rack};
    double low = 0, high = 0;

    for (uint32_t i = 0; i < count; i++) {
        all.bytes += bins[i].bytes;
        high += bins[i].packed_bytes;
    }
    high = floor(fmin(high, all.bytes / (level.main_replicas + level.other_bins)));
    if (fits(level, bins, count, high))
        low = high;
    while (high - low > fmax(1, low * PRECISION)) {
        double middle = floor((low + high) / 2);

        if (fits(level, bins, count, middle))
            low = middle;
        else
            high = middle;
    }
    all.packed_bytes = low;
    return all;
}

static uint32_t rack_of(const struct packing_bin *b)
{
    return b->rack;
}

static uint32_t data_center_of(const struct packing_bin *b)
{
    return b->data_center;
}

/* Replaces the bins of each domain by one, and returns the number of domains. */
static uint32_t merge_domains(struct level level, struct packing_bin *bins, uint32_t count,
                              uint32_t (*domain_of)(const struct packing_bin *b))
{
    uint32_t domains = 0, first = 0;

    for (uint32_t end = 1; end <= count; end++) {
        if (end < count && domain_of(&bins[end]) == domain_of(&bins[first]))
            continue;
        bins[domains++] = merge(level, bins + first, end - first);
        first = end;
    }
    return domains;
}

uint64_t packing_bytes(struct replica_placement rp, struct packing_bin *bins, uint32_t count)
{
    struct level servers = {1, rp.same_rack};
    struct level racks = {1u + rp.same_rack, rp.other_racks};
    struct level data_centers = {1u + rp.same_rack + rp.other_racks, rp.other_data_centers};

    if (count == 0)
        return 0;
    for (uint32_t i = 0; i < count; i++)
        bins[i].packed_bytes = bins[i].bytes;
    count = merge_domains(servers, bins, count, rack_of);
    count = merge_domains(racks, bins, count, data_center_of);
    return (uint64_t)fmin(merge(data_centers, bins, count).packed_bytes, (double)PACKING_BYTES_MAX);
}
