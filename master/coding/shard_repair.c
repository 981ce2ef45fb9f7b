/* Rebuilds missing shards, and moves drained and misplaced ones.  Invariants:
 *   a usable shard moves only to a domain that may hold it, or that holds no more of the others than its own does;
 *   no transfer is started that would be the third into a server. */
#include "master/coding/shard_repair.h"

#include <string.h>

#include "master/base/planned_stops.h"
#include "master/coding/shard_room.h"
#include "master/repair/step.h"
#include "needle/check.h"

/* Searches for a directory in one round. */
#define SEARCHES_MAX 2000u
/* A live server gets at least this long to list its shards, whatever the repair delay. */
#define LISTING_MS   60000u

static bool is_usable(const struct shard_set_view *s, uint32_t shard)
{
    return (s->usable >> shard & 1) != 0;
}

/* ---- needs ---- */

struct shard_placement shard_repair_placement(const struct coding *c, const struct coded_volume *v, const struct shard_set_view *s,
                                              uint32_t leaving)
{
    struct shard_placement p = {.rules = coded_volume_rules(v, s),
                                .disk_type = coded_volume_disk_type(c->deps.topology, v),
                                .shard_bytes = s->record.shard_bytes,
                                .set = s,
                                .prefers_idle_server = true};

    for (uint32_t other = 0; other < shard_set_size(s); other++) {
        const struct holder_view *h = shard_set_view_holder(s, other, HOLDER_INCOMING);

        h = h != NULL ? h : shard_set_view_holder(s, other, HOLDER_ADMITTED);
        if ((leaving >> other & 1) != 0 || h == NULL || h->dir_gone || (h->draining && h->node == NULL))
            continue;
        /* A server that is down may return, so it keeps its position in its domain. */
        struct data_node *n = h->node != NULL ? h->node : topology_node_at(c->deps.topology, bytes_str(h->url));

        if (n != NULL)
            shard_placement_add(&p, (struct shard_site){n, h->node != NULL ? h->dir : DIR_NONE, h->location});
    }
    return p;
}

/* Of the shards in a domain that has too many, those with the highest numbers move. */
static bool is_misplaced(const struct coding *c, const struct coded_volume *v, const struct shard_set_view *s,
                         const struct holder_view *h)
{
    struct code_policy rules = coded_volume_rules(v, s);
    uint32_t before = 0;

    if (s->state != SHARD_SET_CURRENT || !coded_volume_wants_code(v) || !code_policy_equal(&rules, v->code))
        return false;
    if (policy_sets(v->policy, POLICY_DISK) && h->node->uuids[h->dir].disk_type != coded_volume_disk_type(c->deps.topology, v))
        return true;
    FOREACH_HOLDER (other, s)
        before += other->role == HOLDER_ADMITTED && other->shard < h->shard && other->node != NULL &&
                  placement_same_domain(rules.domain, other->node, h->node) &&
                  shard_set_view_holder(s, other->shard, HOLDER_INCOMING) == NULL;
    return before >= code_policy_shards_per_domain(&rules);
}

static enum shard_need need_of(const struct coding *c, const struct coded_volume *v, const struct shard_set_view *s, uint32_t shard)
{
    const struct holder_view *h = shard_set_view_holder(s, shard, HOLDER_ADMITTED);

    if (h == NULL || h->node == NULL || !is_usable(s, shard))
        return SHARD_IS_MISSING;
    if (h->draining)
        return SHARD_IS_DRAINED;
    return is_misplaced(c, v, s, h) ? SHARD_IS_MISPLACED : SHARD_NEEDS_NOTHING;
}

enum shard_need shard_repair_need(const struct coding *c, const struct coded_volume *v)
{
    enum shard_need most = SHARD_NEEDS_NOTHING;

    FOREACH_SHARD_SET (s, v) {
        for (uint32_t shard = 0; shard < shard_set_size(s) && coded_volume_needs(v, s); shard++) {
            enum shard_need need = need_of(c, v, s, shard);

            most = need > most ? need : most;
        }
    }
    return most;
}

/* ---- waiting ---- */

/* The loop time until which the holder is expected back, or 0. */
static uint64_t expected_until_ms(const struct coding *c, const struct shard_set_view *s, const struct holder_view *h)
{
    const struct repair *r = c->deps.repair;
    uint64_t until_ms = 0;

    if (h == NULL || h->heard || h->dir_gone || h->draining)
        return 0;
    if (h->away_ms == 0)
        until_ms = max_u64(h->node != NULL ? h->node->up_ms : 0, r->leader_epoch_ms) +
                   max_u64(c->deps.self->options.repair_delay_ms, LISTING_MS);
    else if (h->away_ms > r->hurry_ms)
        until_ms = h->away_ms + planned_stop_delay_ms(c->deps.stops, h->url, h->away_ms);
    if (r->mass_failure_ms > r->hurry_ms && shard_set_view_spare(s) > 0)
        until_ms = max_u64(until_ms, r->mass_failure_ms + MASS_FAILURE_GUARD_MS);
    return until_ms > coding_now_ms(c) ? until_ms : 0;
}

static void count_delayed(struct coding *c, uint64_t until_ms)
{
    struct coding_stats *stats = &c->now.stats;
    uint64_t due_s = loop_wall_s(c->deps.loop) + (until_ms - coding_now_ms(c) + 999) / 1000;

    stats->due_s = stats->delayed_shards++ == 0 ? due_s : min_u64(stats->due_s, due_s);
}

/* ---- transfers ---- */

static void check_move(const struct coding *c, const struct coded_volume *v, const struct shard_set_view *s, uint32_t shard,
                       const struct data_node *to)
{
    const struct data_node *from = shard_set_view_holder(s, shard, HOLDER_ADMITTED)->node;
    struct shard_placement p = shard_repair_placement(c, v, s, 1u << shard);

    CHECK(shard_placement_admits(&p, to) || placement_count_in_domain(p.rules.domain, p.nodes, p.count, to) <=
                                                placement_count_in_domain(p.rules.domain, p.nodes, p.count, from));
}

bool shard_repair_begin(struct coding *c, const struct coded_volume *v, const struct shard_set_view *s, uint32_t shard,
                        struct shard_site target)
{
    if (is_usable(s, shard))
        check_move(c, v, s, shard, target.node);
    if (!coding_may_enter(c, target.node, target.dir) || !shard_room_prepare(c, s, target) ||
        shard_sets_rebuild(c->deps.controller, s->record.volume_id, s->record.id, shard, target.location) != 0)
        return false;
    coding_book_shard(c, target.node, target.dir, s->record.shard_bytes, true);
    return true;
}

/* A missing shard returns to its directory if that still works, and otherwise takes any directory rather than none. */
static struct shard_site find_target(const struct coding *c, struct shard_placement *p, const struct holder_view *h,
                                     enum shard_need need)
{
    struct shard_site site = shard_placement_next(c, p);
    bool is_admitted = site.node != NULL && shard_placement_admits(p, site.node);

    if (need != SHARD_IS_MISSING)
        return is_admitted ? site : (struct shard_site){0};
    if (h != NULL && h->heard && !h->draining && h->location != p->avoided_location &&
        shard_room_missing(c, p, h->node, h->dir) == 0 && (!is_admitted || shard_placement_admits(p, h->node)))
        return (struct shard_site){h->node, h->dir, h->location};
    if (site.node != NULL || p->disk_type == DISK_TYPE_ANY)
        return site;
    p->disk_type = DISK_TYPE_ANY;
    return shard_placement_next(c, p);
}

/* Names only the first shard for each cause. */
static void say_blocked(struct coding *c, const struct shard_placement *p, uint32_t shard, enum shard_need need)
{
    struct reporter blocked = coding_reporter(c, &c->now.stats.blocked, p->set->record.volume_id);
    char missing[CODING_WHY_MAX];

    c->now.stats.blocked_shards++;
    if (c->now.stats.blocked.count == STATS_EXAMPLES_MAX)
        return;
    shard_placement_explain(c, p, missing, sizeof missing);
    for (uint32_t i = 0; i < c->now.stats.blocked.count; i++)
        if (strcmp(c->now.blocked_causes[i], missing) == 0)
            return;
    memcpy(c->now.blocked_causes[c->now.stats.blocked.count], missing, sizeof missing);
    reportf(&blocked, "Shard %u of volume %u cannot be %s: %s. Add a server or a disk.", shard, p->set->record.volume_id,
            need == SHARD_IS_MISSING ? "rebuilt" : "moved", missing);
}

/* The shard's admitted holder, or else a directory that has the remains of it.  An interrupted rebuild leaves those, and they stay
 * until the shard is intact again, so no other shard can take that directory. */
static const struct holder_view *find_home(const struct shard_set_view *s, uint32_t shard)
{
    const struct holder_view *admitted = shard_set_view_holder(s, shard, HOLDER_ADMITTED);

    FOREACH_HOLDER (h, s)
        if ((admitted == NULL || !admitted->heard) && h->shard == shard && h->heard && !h->draining)
            return h;
    return admitted;
}

static bool transfer(struct coding *c, const struct coded_volume *v, const struct shard_set_view *s, uint32_t shard,
                     enum shard_need need)
{
    struct coding_note note = coding_note_of(c, v->id);
    const struct holder_view *h = find_home(s, shard);
    struct shard_placement p = shard_repair_placement(c, v, s, 1u << shard);
    struct shard_site site;

    if (c->searches++ >= SEARCHES_MAX)
        return false;
    p.avoided_location = note.failed_location;
    site = find_target(c, &p, h, need);
    if (site.node == NULL && note.failed_location != 0) {
        p.avoided_location = 0;
        site = find_target(c, &p, h, need);
    }
    if (site.node == NULL)
        say_blocked(c, &p, shard, need);
    return site.node != NULL && shard_repair_begin(c, v, s, shard, site);
}

static bool has_failed(const struct holder_view *incoming)
{
    return incoming->rebuild != NULL && incoming->rebuild->failures >= FAILURES_TOLD;
}

/* A holder whose transfer keeps failing retries by itself, and is replaced only if there is another directory. */
static bool watch_transfer(struct coding *c, const struct coded_volume *v, const struct shard_set_view *s,
                           const struct holder_view *incoming)
{
    struct reporter blocked = coding_reporter(c, &c->now.stats.blocked, v->id);
    bool is_lost = !incoming->heard && (incoming->away_ms != 0 || expected_until_ms(c, s, incoming) == 0);
    struct coding_note *note;

    if (is_lost || incoming->draining)
        return shard_sets_cancel_rebuild(c->deps.controller, v->id, s->record.id, incoming->shard) == 0;
    if (!has_failed(incoming))
        return false;
    c->now.stats.blocked_shards++;
    reportf(&blocked, "Shard %u of volume %u repeatedly fails to be written to %s: %s.", incoming->shard, v->id, incoming->url,
            incoming->rebuild->why != NULL ? incoming->rebuild->why : "see its log");
    note = coding_note(c, v->id);
    if (note == NULL || note->retry_ms > coding_now_ms(c) || shard_set_view_spare(s) < 0)
        return false;
    struct shard_placement p = shard_repair_placement(c, v, s, 1u << incoming->shard);
    struct shard_site site = shard_placement_next(c, &p);

    note->retry_ms = planner_back_off(c->deps.repair, &note->failures);
    note->failed_location = incoming->location;
    return site.node != NULL && (!is_usable(s, incoming->shard) || shard_placement_admits(&p, site.node)) &&
           shard_repair_begin(c, v, s, incoming->shard, site);
}

/* ---- a shard set that cannot be decoded ---- */

/* A member reports the shard set from the start of its conversion, while its records are still whole.  The heartbeat alone does not
 * show that, because it may predate the backfill that gave the member its stubs. */
static bool has_other_form(struct controller *controller, const struct shard_set_view *s, const struct replica_view *r)
{
    if (r->reported && !replica_uses(r, s->record.id))
        return true;
    const struct shard_task_report *task = shard_sets_conversion(controller, s->record.volume_id, r);

    return r->replica->coded_kib == 0 && task != NULL && task->state != DFS_PB__SHARD_TASK_STATE__SHARD_TASK_STATE_DONE;
}

/* The shards are lost unless enough of their holders are expected back.  The volume then returns to a replica that has its records
 * in another form, which first rejoins the replica set if it has left.  A decode that has already begun needs that replica too. */
static bool fall_back(struct coding *c, const struct coded_volume *v, const struct shard_set_view *s)
{
    struct controller *controller = c->deps.controller;
    int spare = shard_set_view_spare(s);

    FOREACH_HOLDER (h, s)
        spare += h->role == HOLDER_ADMITTED && expected_until_ms(c, s, h) != 0;
    if (spare >= 0)
        return false;
    FOREACH_REPLICA (r, &v->replicas.set_view)
        if (replica_serves(r) && has_other_form(controller, s, r))
            return s == v->current && shard_sets_decode(controller, v->id) == 0;
    FOREACH_REPLICA (r, &v->replicas.set_view)
        if (replica_is_stray(r) && r->heard && r->reported && !replica_is_lost(r) && !replica_uses(r, s->record.id))
            return controller_backfill(controller, v->id, r->location) == 0;
    return false;
}

/* ---- the step ---- */

static bool step_shard(struct coding *c, const struct coded_volume *v, const struct shard_set_view *s, uint32_t shard,
                       enum shard_need need)
{
    const struct holder_view *incoming = shard_set_view_holder(s, shard, HOLDER_INCOMING);
    uint64_t until_ms = expected_until_ms(c, s, shard_set_view_holder(s, shard, HOLDER_ADMITTED));

    if (incoming != NULL)
        return watch_transfer(c, v, s, incoming);
    if (need == SHARD_NEEDS_NOTHING || (need == SHARD_IS_MISSING && shard_set_view_spare(s) < 0))
        return false;
    if (until_ms != 0)
        count_delayed(c, until_ms);
    return until_ms == 0 && transfer(c, v, s, shard, need);
}

bool shard_repair_step(struct coding *c, const struct coded_volume *v)
{
    FOREACH_SHARD_SET (s, v) {
        if (!coded_volume_needs(v, s))
            continue;
        if (s->changing || fall_back(c, v, s))
            return true;
        for (int need = SHARD_IS_MISSING; need >= SHARD_NEEDS_NOTHING; need--)
            for (uint32_t shard = 0; shard < shard_set_size(s); shard++)
                if ((int)need_of(c, v, s, shard) == need && step_shard(c, v, s, shard, (enum shard_need)need))
                    return true;
    }
    return false;
}
