/* Moves shards from the fullest directories to the emptiest.  A move never puts more shards of a set into one domain or host than
 * there were, and leaves its target emptier than its source was, so the balance ends. */
#include "master/coding/shard_balance.h"

#include <stdlib.h>
#include <string.h>

#include "master/coding/shard_repair.h"
#include "master/repair/balance.h"
#include "master/topology/disk_report.h"
#include "needle/check.h"

/* The volumes that one dry run examines, which takes some milliseconds. */
#define TRIAL_VOLUMES_MAX 500u

struct shard_move {
    const struct holder_view *from; /* NULL: there is none */
    struct shard_site to;
};

static bool is_as_safe(const struct shard_placement *p, const struct data_node *from, const struct data_node *to)
{
    const enum failure_domain domains[] = {p->rules.domain, DOMAIN_HOST};

    for (size_t i = 0; i < ARRAY_LEN(domains); i++)
        if (placement_count_in_domain(domains[i], p->nodes, p->count, to) >
            placement_count_in_domain(domains[i], p->nodes, p->count, from))
            return false;
    return true;
}

static struct shard_move find_move(const struct coding *c, const struct coded_volume *v)
{
    const struct shard_set_view *s = v->current;
    const struct holder_view *fullest = NULL;
    double from = 0, to;

    if (v->stage != STAGE_CODED || s->intact != (1u << shard_set_size(s)) - 1)
        return (struct shard_move){0};
    FOREACH_HOLDER (h, s) {
        if (h->role == HOLDER_INCOMING)
            return (struct shard_move){0};
        if (h->role == HOLDER_ADMITTED && h->node != NULL && shard_site_fullness(c, h->node, h->dir) > from) {
            fullest = h;
            from = shard_site_fullness(c, h->node, h->dir);
        }
    }
    if (fullest == NULL)
        return (struct shard_move){0};
    struct shard_placement p = shard_repair_placement(c, v, s, 1u << fullest->shard);

    p.disk_type = fullest->node->uuids[fullest->dir].disk_type;
    p.prefers_idle_server = false;

    struct shard_site site = shard_placement_next(c, &p);

    if (site.node == NULL || !is_as_safe(&p, fullest->node, site.node) ||
        (site.node == fullest->node && data_node_same_device(site.node, site.dir, fullest->dir)))
        return (struct shard_move){0};
    to = shard_site_fullness(c, site.node, site.dir);
    if (to >= BALANCE_EVEN_SHARE * from ||
        (double)s->record.shard_bytes > (from - to) * shard_site_capacity(c, site.node, site.dir) * BALANCE_STEP_SHARE)
        return (struct shard_move){0};
    return (struct shard_move){fullest, site};
}

static void book_departure(struct coding *c, const struct holder_view *h, uint64_t bytes)
{
    struct server_load *load = coding_load(c, h->node);

    if (load != NULL)
        load->shard_bytes[h->dir] -= min_u64(bytes, load->shard_bytes[h->dir]);
}

bool shard_balance_step(struct coding *c, const struct coded_volume *v)
{
    struct shard_move move = c->balances ? find_move(c, v) : (struct shard_move){0};

    if (move.from == NULL)
        return false;
    c->balance_moves++;
    if (!shard_repair_begin(c, v, v->current, move.from->shard, move.to))
        return false;
    book_departure(c, move.from, v->current->record.shard_bytes);
    return true;
}

void shard_balance_end_round(struct coding *c)
{
    if (c->now.wakes == c->wakes && c->balance_moves + c->now.stats.all.moving_shards == 0 &&
        !c->deps.repair->repair_stats.locked)
        c->balances = false;
}

static void set_on(struct coding *c, bool on)
{
    c->balances = on && raft_cluster_fsm(c->deps.raft)->shards.count > 0;
    c->wakes += c->balances;
}

/* Whether it has moves left. */
static bool is_on(const struct coding *c)
{
    return c->balances;
}

bool shard_balance_can_plan(const struct coding *c)
{
    return raft_cluster_fsm(c->deps.raft)->shards.count == 0 || (c->counted && c->phase != CODING_COUNTING);
}

/* The moves are booked in a copy of the loads. */
static struct shard_trial try_plan(const struct coding *c)
{
    const struct fsm_shards *shards = &raft_cluster_fsm(c->deps.raft)->shards;
    struct coding trial = {.deps = c->deps, .load_count = c->load_count, .load_cap = c->load_count};
    struct shard_trial out = {0};
    uint32_t id = 0;
    struct coded_volume v;

    trial.loads = shards->count > 0 && c->load_count > 0 ? calloc(c->load_count, sizeof *c->loads) : NULL;
    if (trial.loads == NULL)
        return out;
    memcpy(trial.loads, c->loads, c->load_count * sizeof *c->loads);
    for (; out.looks < TRIAL_VOLUMES_MAX && (id = fsm_shards_next_volume(shards, id)) != 0; out.looks++) {
        struct shard_move move = coded_volume_get(c, id, &v) ? find_move(&trial, &v) : (struct shard_move){0};

        if (move.from == NULL)
            continue;
        coding_book_shard(&trial, move.to.node, move.to.dir, v.current->record.shard_bytes, false);
        book_departure(&trial, move.from, v.current->record.shard_bytes);
        out.bytes += v.current->record.shard_bytes;
        out.moves++;
    }
    free(trial.loads);
    return out;
}

uint32_t shard_balance_describe(const struct coding *c, const struct reporter *reporter)
{
    struct shard_trial t = try_plan(c);

    if (t.moves > 0)
        reportf(reporter, "At least %s (%s) to emptier disks.", phrase_count(t.moves, "shard moves", "shards move").text,
                phrase_bytes(t.bytes).text);
    return t.moves;
}

static bool is_repairing(const struct coding *c)
{
    return c->last.stats.all.rebuilding_shards > 0 || c->last.stats.delayed_shards > 0;
}

const struct shard_balancer shard_balancer = {set_on, is_on, shard_balance_can_plan, try_plan, is_repairing};
