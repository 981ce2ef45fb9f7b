/* Finds the best replica placement.  Once the main rack is fixed, greedily taking each admitted server gives the most replicas
 * and the earliest servers, because no choice excludes more than one other. */
#include "master/topology/placement.h"

#include <string.h>

#include "master/topology/injected_bugs.h"
#include "needle/check.h"

bool placement_same_data_center(const struct data_node *a, const struct data_node *b)
{
    return strcmp(a->data_center, b->data_center) == 0;
}

bool placement_same_rack(const struct data_node *a, const struct data_node *b)
{
    return strcmp(a->rack, b->rack) == 0 && placement_same_data_center(a, b);
}

static bool same_host(const struct data_node *a, const struct data_node *b)
{
    return strcmp(a->addr.host, b->addr.host) == 0;
}

static bool same_server(const struct data_node *a, const struct data_node *b)
{
    return a == b;
}

static uint32_t count_alike(struct data_node *const *nodes, uint32_t count, const struct data_node *n,
                            bool (*alike)(const struct data_node *a, const struct data_node *b))
{
    uint32_t found = 0;

    for (uint32_t i = 0; i < count; i++)
        found += alike(nodes[i], n);
    return found;
}

static bool (*const same_domain[FAILURE_DOMAINS])(const struct data_node *a, const struct data_node *b) = {
    [DOMAIN_HOST] = same_host, [DOMAIN_RACK] = placement_same_rack, [DOMAIN_DATA_CENTER] = placement_same_data_center};

static enum failure_domain heeded(enum failure_domain domain)
{
    return INJECTED(MASTER_BUG_DOMAIN_IGNORED) ? DOMAIN_HOST : domain;
}

bool placement_same_domain(enum failure_domain domain, const struct data_node *a, const struct data_node *b)
{
    return same_domain[heeded(domain)](a, b);
}

uint32_t placement_count_in_domain(enum failure_domain domain, struct data_node *const *nodes, uint32_t count,
                                   const struct data_node *n)
{
    return count_alike(nodes, count, n, same_domain[heeded(domain)]);
}

uint32_t placement_domains(enum failure_domain domain, struct data_node *const *nodes, uint32_t count)
{
    uint32_t domains = 0;

    for (uint32_t i = 0; i < count; i++)
        domains += placement_count_in_domain(domain, nodes, i, nodes[i]) == 0;
    return domains;
}

bool placement_has(struct data_node *const *nodes, uint32_t count, const struct data_node *n)
{
    return count_alike(nodes, count, n, same_server) > 0;
}

bool placement_has_host(struct data_node *const *nodes, uint32_t count, const struct data_node *n)
{
    return count_alike(nodes, count, n, same_host) > 0;
}

uint32_t placement_hosts(struct data_node *const *nodes, uint32_t count)
{
    return placement_domains(DOMAIN_HOST, nodes, count);
}

bool placement_admits(struct replica_placement rp, const struct data_node *anchor, struct data_node *const *nodes, uint32_t count,
                      const struct data_node *n)
{
    if (!placement_same_data_center(anchor, n))
        return rp.other_data_centers > 0 && count_alike(nodes, count, n, placement_same_data_center) == 0 &&
               count - count_alike(nodes, count, anchor, placement_same_data_center) < rp.other_data_centers;
    if (!placement_same_rack(anchor, n))
        return rp.other_racks > 0 && count_alike(nodes, count, n, placement_same_rack) == 0 &&
               count_alike(nodes, count, anchor, placement_same_data_center) <
                   count_alike(nodes, count, anchor, placement_same_rack) + rp.other_racks;
    return !placement_has(nodes, count, n) && count_alike(nodes, count, anchor, placement_same_rack) <= rp.same_rack;
}

bool placement_safer(const struct placement *a, const struct placement *b)
{
    return a->count != b->count ? a->count > b->count : a->hosts > b->hosts;
}

/* ---- the best choice ---- */

struct search {
    struct replica_placement rp;
    struct data_node *const *nodes;
    uint32_t count, members;
    struct spread spread; /* replaces rp, unless its count is 0 */
};

/* A server may share a domain only while enough positions remain for the domains that are missing. */
static bool admits(const struct search *s, const struct data_node *anchor, const struct placement *p, const struct data_node *n)
{
    if (s->spread.count == 0)
        return placement_admits(s->rp, anchor, p->nodes, p->count, n);
    return placement_count_in_domain(s->spread.domain, p->nodes, p->count, n) == 0 ||
           (!placement_has(p->nodes, p->count, n) &&
            p->count + s->spread.domains < s->spread.count + placement_domains(s->spread.domain, p->nodes, p->count));
}

/* Puts a server of another host in the place of p->nodes[at], if that one shares its host. */
static bool exchange(const struct search *s, const struct data_node *anchor, struct placement *p, uint32_t at)
{
    struct placement rest = *p;

    rest.nodes[at] = rest.nodes[--rest.count];
    if (!placement_has_host(rest.nodes, rest.count, p->nodes[at]))
        return false;
    for (uint32_t i = 0; i < s->count; i++) {
        if (!placement_has_host(rest.nodes, rest.count, s->nodes[i]) && admits(s, anchor, &rest, s->nodes[i])) {
            p->nodes[at] = s->nodes[i];
            return true;
        }
    }
    return false;
}

static struct placement best_around(const struct search *s, const struct data_node *anchor)
{
    uint32_t replicas = s->spread.count != 0 ? s->spread.count : replica_placement_copies(s->rp);
    struct placement p = {0};

    CHECK(replicas <= PLACEMENT_REPLICAS_MAX);
    for (uint32_t i = 0; i < s->count && p.count < replicas; i++)
        if (admits(s, anchor, &p, s->nodes[i]))
            p.nodes[p.count++] = s->nodes[i];
    for (uint32_t at = p.count; at > 0;) /* each exchange gains a host, so this ends */
        at = exchange(s, anchor, &p, at - 1) ? p.count : at - 1;
    p.hosts = placement_hosts(p.nodes, p.count);
    for (uint32_t i = 0; i < p.count; i++)
        p.kept += placement_has(s->nodes, s->members, p.nodes[i]);
    return p;
}

struct placement placement_best_spread(struct spread spread, struct data_node *const *nodes, uint32_t count, uint32_t members)
{
    CHECK(spread.domains >= 1 && spread.domains <= spread.count);
    return best_around(&(struct search){.nodes = nodes, .count = count, .members = members, .spread = spread}, NULL);
}

struct placement placement_best(struct replica_placement rp, struct data_node *const *nodes, uint32_t count, uint32_t members)
{
    const struct search s = {.rp = rp, .nodes = nodes, .count = count, .members = members};
    uint32_t replicas = replica_placement_copies(rp), racks = 0;
    struct data_node *tried[PLACEMENT_RACKS_MAX];
    struct placement best = {0};

    for (uint32_t i = 0; i < count && racks < PLACEMENT_RACKS_MAX; i++) {
        struct placement p;

        if (count_alike(tried, racks, nodes[i], placement_same_rack) > 0)
            continue;
        tried[racks++] = nodes[i];
        p = best_around(&s, nodes[i]);
        if (placement_safer(&p, &best) || (!placement_safer(&best, &p) && p.kept > best.kept))
            best = p;
        if (best.hosts == replicas && (best.kept == members || best.kept == replicas))
            break;
    }
    return best;
}
