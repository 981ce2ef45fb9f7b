/* Builds a route from the list of running gateways. */
#include "gateway/fs/relay/route.h"

#include <strings.h>

#include "gateway/fs/base/call.h"
#include "gateway/fs/base/task.h"
#include "gateway/map/relays/relays.h"
#include "net/site.h"

enum candidates { NEAR_REPLICA_HOST, NEAR_ANY_HOST, FAR_REPLICA_HOST, FAR_ANY_HOST };

struct draft {
    const struct partitions *partitions;
    struct bytes site;
    struct route_replicas replicas;
    uint32_t start;
    struct known_gateway chosen[FS_ROUTE_RELAYS_MAX];
    uint32_t count, near_count;
};

/* A mount without a gateway in its site stays in that of the holder, which it has to call anyway. */
static struct bytes nearest_site(const struct partitions *p, struct bytes site)
{
    struct known_gateway g;

    for (uint32_t i = 0; site.n != 0 && partitions_gateway_at(p, i, &g); i++)
        if (bytes_eq(site, bytes_str(g.site)))
            return site;
    return bytes_str(site_name());
}

static uint64_t membership_of(const struct partitions *p)
{
    struct known_gateway g;
    uint64_t digest = 0;

    for (uint32_t i = 0; partitions_gateway_at(p, i, &g); i++)
        digest ^= g.id;
    return digest;
}

static bool is_on_replica_host(const struct draft *d, const struct known_gateway *g)
{
    struct addr address;

    if (addr_parse(bytes_str(g->address), &address) != 0)
        return false;
    for (uint32_t i = 0; i < d->replicas.count; i++)
        if (strcasecmp(addr_name(d->replicas.places[i]), address.host) == 0)
            return true;
    return false;
}

static bool is_candidate(const struct draft *d, const struct known_gateway *g, enum candidates kind)
{
    bool wants_near = kind == NEAR_REPLICA_HOST || kind == NEAR_ANY_HOST;

    if (bytes_eq(d->site, bytes_str(g->site)) != wants_near)
        return false;
    return kind == NEAR_ANY_HOST || kind == FAR_ANY_HOST || is_on_replica_host(d, g);
}

static uint32_t count_candidates(const struct draft *d, enum candidates kind)
{
    uint32_t count = 0;
    struct known_gateway g;

    for (uint32_t i = 0; partitions_gateway_at(d->partitions, i, &g); i++)
        count += is_candidate(d, &g, kind);
    return count;
}

/* Appends as many as fit, in cyclic order from the start. */
static void add_candidates(struct draft *d, enum candidates kind)
{
    uint32_t room = FS_ROUTE_RELAYS_MAX - d->count;
    uint32_t total = count_candidates(d, kind);
    struct known_gateway g;
    uint32_t at = total - (uint32_t)((uint64_t)d->start * total >> 32);

    for (uint32_t i = 0; total > 0 && partitions_gateway_at(d->partitions, i, &g); i++) {
        if (!is_candidate(d, &g, kind))
            continue;
        if (at % total < room)
            d->chosen[d->count + at % total] = g;
        at++;
    }
    d->count += (uint32_t)min_u64(total, room);
}

/* With keeps_site, any gateway of the site is better than a far one on the host of a replica. */
static void choose(struct draft *d, bool keeps_site)
{
    add_candidates(d, NEAR_REPLICA_HOST);
    bool has_far_host = d->count == 0 && count_candidates(d, FAR_REPLICA_HOST) > 0;
    bool takes_any = d->count == 0 && !has_far_host;

    if (takes_any || (has_far_host && keeps_site))
        add_candidates(d, NEAR_ANY_HOST);
    d->near_count = d->count;
    add_candidates(d, takes_any ? FAR_ANY_HOST : FAR_REPLICA_HOST);
}

struct bytes fs_route_pack(const struct partitions *p, struct bytes site, struct route_replicas replicas, uint32_t start,
                           struct arena *a)
{
    struct draft d = {.partitions = p, .replicas = replicas, .start = start};
    Fs__Relay relays[FS_ROUTE_RELAYS_MAX];
    Fs__Relay *list[FS_ROUTE_RELAYS_MAX];

    d.site = nearest_site(p, site);
    /* Through a site that has neither the mount nor a replica, the bytes would cross twice. */
    choose(&d, bytes_eq(d.site, site) || replicas.has_near);
    for (uint32_t i = 0; i < d.count; i++) {
        relays[i] = *FS_MESSAGE(Relay, relay, .id = d.chosen[i].id, .address = (char *)(uintptr_t)d.chosen[i].address);
        list[i] = &relays[i];
    }
    Fs__Route *route = FS_MESSAGE(Route, route, .n_relays = d.count, .relays = list, .near_count = d.near_count);

    route->membership = membership_of(p);
    return arena_pack(a, &route->base);
}
