/* Tries the placement of the shards that a drain would move. */
#include "master/coding/shard_drain.h"

#include "master/coding/coding.h"
#include "master/coding/shard_repair.h"
#include "master/repair/drain.h"

/* Volumes times servers that one request examines: some milliseconds. */
#define LOOKS_MAX 20000u

static bool is_drained(const struct holder_view *h, const struct data_node *n, uint32_t dir)
{
    return h->role == HOLDER_ADMITTED && h->node == n && (dir == DIR_NONE || h->dir == dir);
}

static bool shards_can_leave(const struct coding *c, const struct coded_volume *v, const struct data_node *n, uint32_t dir,
                             const struct reporter *out)
{
    const struct shard_set_view *s = v->current;
    struct shard_placement p;
    char missing[CODING_WHY_MAX];
    uint32_t leaving = 0;

    FOREACH_HOLDER (h, s)
        leaving |= (uint32_t)is_drained(h, n, dir) << h->shard;
    p = shard_repair_placement(c, v, s, leaving);
    p.avoided_server = dir == DIR_NONE ? n : NULL;
    for (int left = __builtin_popcount(leaving); left > 0; left--) {
        struct shard_site site = shard_placement_next(c, &p);

        if (site.node == NULL || !shard_placement_admits(&p, site.node)) {
            shard_placement_explain(c, &p, missing, sizeof missing);
            reportf(out, "A shard of volume %u has nowhere to go: %s. Add a server or a disk, or change the code.", v->id, missing);
            return false;
        }
        shard_placement_add(&p, site);
    }
    return true;
}

bool shard_drain_is_possible(const struct coding *c, const struct data_node *n, uint32_t dir, const struct reporter *reporter)
{
    struct controller *controller = c->deps.controller;
    uint32_t looks = LOOKS_MAX / (c->deps.topology->node_count + 16);
    struct coded_volume v;

    for (uint32_t at = 0; n != NULL && n->up && controller_is_active(controller) && at < n->uuid_count; at++) {
        uint32_t location = dir == DIR_NONE || at == dir ? controller_location(controller, n, at) : 0, count = 0;
        const uint32_t *ids = location != 0 ? shard_sets_volumes_at(controller, location, &count) : NULL;

        for (uint32_t i = 0; i < count && looks > 0; i++, looks--)
            if (coded_volume_get(c, ids[i], &v) && v.current != NULL && !shards_can_leave(c, &v, n, dir, reporter))
                return false;
    }
    return true;
}

void shard_drain_say_dry_run(const struct coding *c, const struct data_node *n, uint32_t dir, const struct reporter *reporter)
{
    struct shard_usage usage = coding_shard_usage(c, n, dir);

    if (usage.shards > 0)
        reportf(reporter, "%s (%s) would move to other directories.", phrase_count(usage.shards, "shard", "shards").text,
                phrase_bytes(usage.bytes).text);
}

bool server_drain_is_possible(struct coding *c, const char *url, const struct reporter *reporter)
{
    return drain_is_possible(c->deps.repair, url, reporter) &&
           shard_drain_is_possible(c, topology_find_node(c->deps.topology, bytes_str(url)), DIR_NONE, reporter);
}
