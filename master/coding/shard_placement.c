/* Ranks the directories for a shard.  Taking the best admitted directory for one shard after another places as many as any other
 * method, because a choice uses up only that directory and one position in its domain. */
#include "master/coding/shard_placement.h"

#include <stdio.h>

#include "master/coding/shard_room.h"
#include "master/coding/space.h"
#include "master/topology/disk_report.h"
#include "needle/check.h"

/* Why a server offers no directory.  Where several directories differ, the last in this order is reported. */
enum refusal { REFUSAL_DOWN, REFUSAL_LEGACY, REFUSAL_CLOSED, REFUSAL_DISK_TYPE, REFUSAL_FULL, REFUSAL_TAKEN, REFUSAL_NONE };

/* Of two directories, the one with the lesser first differing field is better. */
struct rank {
    uint32_t in_domain, on_host, on_device;
    bool is_busy;
    double fullness;
};

struct shard_placement shard_placement_for_encode(const struct coding *c, const struct coded_volume *v)
{
    return (struct shard_placement){.rules = *v->code,
                                    .disk_type = coded_volume_disk_type(c->deps.topology, v),
                                    .shard_bytes = space_shard_bytes(space_content(v->largest), v->code),
                                    .encoded = v};
}

void shard_placement_add(struct shard_placement *p, struct shard_site site)
{
    CHECK(p->count < FSM_HOLDERS_MAX);
    p->nodes[p->count] = site.node;
    p->dirs[p->count] = site.dir;
    p->locations[p->count++] = site.location;
}

bool shard_placement_admits(const struct shard_placement *p, const struct data_node *n)
{
    return placement_count_in_domain(p->rules.domain, p->nodes, p->count, n) < code_policy_shards_per_domain(&p->rules);
}

/* ---- one directory ---- */

double shard_site_capacity(const struct coding *c, const struct data_node *n, uint32_t dir)
{
    const struct disk_report *disk = data_node_disk_by_uuid(n, n->uuids[dir].text);

    return (double)n->uuids[dir].weight_bytes + (double)coding_load_of(c, n)->shard_bytes[dir] +
           (disk != NULL ? (double)(disk->free_bytes + disk->trash_bytes) : 0) + 1;
}

double shard_site_fullness(const struct coding *c, const struct data_node *n, uint32_t dir)
{
    const struct server_load *load = coding_load_of(c, n);

    return ((double)n->uuids[dir].weight_bytes + (double)load->shard_bytes[dir] + (double)load->promised_bytes[dir]) /
           shard_site_capacity(c, n, dir);
}

static bool is_taken(const struct shard_placement *p, uint32_t location)
{
    for (uint32_t i = 0; i < p->count; i++)
        if (p->locations[i] == location)
            return true;
    for (uint32_t i = 0; p->set != NULL && i < p->set->record.count; i++)
        if (p->set->record.holders[i].location == location)
            return true;
    return location == p->avoided_location;
}

static enum refusal server_refusal(const struct data_node *n)
{
    if (!n->up || (n->keeps_sets && !controller_sees_live(n)))
        return REFUSAL_DOWN;
    if (!controller_sees_live(n))
        return REFUSAL_LEGACY;
    return data_node_takes_data(n) && !n->loading ? REFUSAL_NONE : REFUSAL_CLOSED;
}

static enum refusal site_refusal(const struct coding *c, const struct shard_placement *p, struct shard_site site)
{
    const struct node_uuid *dir = &site.node->uuids[site.dir];

    if (dir->placeholder || dir->draining || site.location == 0)
        return REFUSAL_CLOSED;
    if (dir->disk_type == DISK_TYPE_JOURNAL || !disk_type_suits(dir->disk_type, p->disk_type))
        return REFUSAL_DISK_TYPE;
    if (site.node == p->avoided_server || is_taken(p, site.location))
        return REFUSAL_TAKEN;
    return shard_room_missing(c, p, site.node, site.dir) == 0 ? REFUSAL_NONE : REFUSAL_FULL;
}

static struct shard_site site_at(const struct coding *c, struct data_node *n, uint32_t dir)
{
    return (struct shard_site){n, dir, controller_location(c->deps.controller, n, dir)};
}

/* ---- the best directory ---- */

static bool is_better(const struct rank *a, const struct rank *b)
{
    if (a->in_domain != b->in_domain)
        return a->in_domain < b->in_domain;
    if (a->on_host != b->on_host)
        return a->on_host < b->on_host;
    if (a->on_device != b->on_device)
        return a->on_device < b->on_device;
    return a->is_busy != b->is_busy ? b->is_busy : a->fullness < b->fullness;
}

static struct rank rank_server(const struct shard_placement *p, const struct data_node *n)
{
    return (struct rank){.in_domain = placement_count_in_domain(p->rules.domain, p->nodes, p->count, n),
                         .on_host = placement_count_in_domain(DOMAIN_HOST, p->nodes, p->count, n)};
}

static void rank_site(const struct coding *c, const struct shard_placement *p, struct shard_site site, struct rank *rank)
{
    const uint32_t golden_ratio = 2654435761u;

    rank->is_busy = p->prefers_idle_server && !coding_may_enter(c, site.node, site.dir);
    rank->on_device = 0;
    for (uint32_t i = 0; i < p->count; i++)
        rank->on_device += p->nodes[i] == site.node && data_node_same_device(site.node, p->dirs[i], site.dir);
    if (p->shuffle != 0)
        rank->fullness = (uint32_t)((uint64_t)(site.location + p->shuffle) * p->shuffle * golden_ratio);
    else
        rank->fullness = shard_site_fullness(c, site.node, site.dir);
}

struct shard_site shard_placement_next(const struct coding *c, const struct shard_placement *p)
{
    struct shard_site best = {0};
    struct rank best_rank = {0};

    TOPOLOGY_FOREACH_NODE (n, c->deps.topology) {
        if (server_refusal(n) != REFUSAL_NONE)
            continue;
        struct rank rank = rank_server(p, n);

        for (uint32_t dir = 0; dir < n->uuid_count && (best.node == NULL || rank.in_domain <= best_rank.in_domain); dir++) {
            struct shard_site site = site_at(c, n, dir);

            if (site_refusal(c, p, site) != REFUSAL_NONE)
                continue;
            rank_site(c, p, site, &rank);
            if (best.node == NULL || is_better(&rank, &best_rank)) {
                best = site;
                best_rank = rank;
            }
        }
    }
    return best;
}

bool shard_placement_complete(const struct coding *c, struct shard_placement *p)
{
    while (p->count < (uint32_t)p->rules.k + p->rules.m) {
        struct shard_site site = shard_placement_next(c, p);

        if (site.node == NULL || !shard_placement_admits(p, site.node))
            return false;
        shard_placement_add(p, site);
    }
    return true;
}

/* ---- what is missing ---- */

static enum refusal refusal_of(const struct coding *c, const struct shard_placement *p, struct data_node *n)
{
    enum refusal refusal = server_refusal(n);

    if (refusal != REFUSAL_NONE)
        return refusal;
    refusal = REFUSAL_CLOSED;
    for (uint32_t dir = 0; dir < n->uuid_count; dir++) {
        enum refusal of_dir = site_refusal(c, p, site_at(c, n, dir));

        refusal = of_dir > refusal ? of_dir : refusal;
    }
    return refusal;
}

static void list_refusals(const struct coding *c, const struct shard_placement *p, char *out, size_t cap)
{
    static const char *const words[REFUSAL_TAKEN][2] = {
        [REFUSAL_DOWN] = {"server is down", "servers are down"},
        [REFUSAL_LEGACY] = {"server runs SeaweedFS", "servers run SeaweedFS"},
        [REFUSAL_CLOSED] = {"server accepts no new data", "servers accept no new data"},
        [REFUSAL_DISK_TYPE] = {"server has no disk of the right type", "servers have no disk of the right type"},
        [REFUSAL_FULL] = {"server has no room", "servers have no room"},
    };
    uint32_t servers[REFUSAL_NONE + 1] = {0};
    size_t n = 0;

    TOPOLOGY_FOREACH_NODE (node, c->deps.topology)
        servers[refusal_of(c, p, node)]++;
    out[0] = '\0';
    for (unsigned r = 0; r < REFUSAL_TAKEN && n < cap; r++)
        if (servers[r] > 0)
            n += (size_t)snprintf(out + n, cap - n, "; %s", phrase_count(servers[r], words[r][0], words[r][1]).text);
}

void shard_placement_explain(const struct coding *c, const struct shard_placement *p, char *out, size_t cap)
{
    const struct code_policy *rules = &p->rules;
    uint32_t each = code_policy_shards_per_domain(rules), needed = code_policy_domains(rules);
    uint32_t domains = placement_domains(rules->domain, p->nodes, p->count);
    char refusals[256];

    if (shard_room_explain(c, p, out, cap))
        return;
    list_refusals(c, p, refusals, sizeof refusals);
    snprintf(out, cap,
             "to survive the loss of %u %s, %s needs %u directories in at least %u %s, with at most %u in each, but has "
             "only %u in %u %s%s",
             rules->survive, failure_domain_noun(rules->domain, rules->survive), code_name(rules->k, rules->m).text,
             rules->k + rules->m, needed, failure_domain_noun(rules->domain, needed), each, p->count, domains,
             failure_domain_noun(rules->domain, domains), refusals);
}
