/* Ranks members for retirement and servers as backfill targets. */
#include "master/repair/choice.h"

#include <stdio.h>
#include <string.h>

#include "master/policy/policy.h"
#include "master/repair/transfers.h"
#include "master/sets/shard_sets.h"

/* After a failure, a server is the target of last resort for this long. */
#define FAILED_LATELY_MS 600000u

/* ---- members ---- */

/* The member with the highest value leaves first.  Fullness is at most 1, so it only breaks ties. */
static double removal_priority(const struct choice *c, const struct replica_view *copy)
{
    return 16 * (copy->role == ROLE_BACKFILLING) + 8 * (copy->report->corrupt > 0) + 4 * (copy->node == c->work_item->move.from) +
           2 * !copy->brought + repair_node_fullness(copy->node->repair_node, condition_disk_type(c->volume));
}

static uint32_t list_members(const struct choice *c, struct data_node **out)
{
    double priorities[VIEW_REPLICAS_MAX];
    uint32_t count = 0;

    FOREACH_REPLICA (copy, &c->volume->set_view) {
        uint32_t at = count;

        if (!(replica_serves(copy) || (c->with_backfills && replica_is_backfilling(copy))) || copy->draining ||
            copy->node == c->without || placement_has(out, count, copy->node))
            continue;
        for (; at > 0 && priorities[at - 1] > removal_priority(c, copy); at--) {
            priorities[at] = priorities[at - 1];
            out[at] = out[at - 1];
        }
        priorities[at] = removal_priority(c, copy);
        out[at] = copy->node;
        count++;
    }
    return count;
}

struct placement choice_keep(const struct choice *c)
{
    struct data_node *members[VIEW_REPLICAS_MAX];
    uint32_t count = list_members(c, members);

    return condition_place(c->volume, members, count, count);
}

struct placement choice_keep_after_move(const struct choice *c)
{
    struct choice moved = *c;
    struct placement stay;

    FOREACH_REPLICA (copy, &c->volume->set_view)
        if (copy->leaving)
            moved.without = copy->node;
    stay = choice_keep(&moved);
    return stay.count == c->volume->set_view.wanted ? stay : choice_keep(c);
}

bool choice_move_is_safe(const struct condition *condition, const struct data_node *from, struct data_node *to)
{
    struct data_node *nodes[VIEW_REPLICAS_MAX] = {NULL};
    struct placement before, after;
    uint32_t count = 0;

    FOREACH_REPLICA (copy, &condition->set_view)
        if (replica_serves(copy))
            nodes[count++] = copy->node;
    before = condition_place(condition, nodes, count, count);
    for (uint32_t i = 0; i < count; i++)
        if (nodes[i] == from)
            nodes[i] = to;
    after = condition_place(condition, nodes, count, count);
    return !placement_safer(&before, &after);
}

/* ---- targets ---- */

/* dfs keeps the existing replica until VolumeCopy is complete, and then quarantines it.  SeaweedFS removes it first. */
static bool may_be_copied_over(const struct condition *condition, const struct replica_view *replica)
{
    if (replica->legacy || replica->elsewhere || replica_serves(replica))
        return false;
    if (replica->replica == NULL)
        return replica->missing;
    if (replica->role == ROLE_FULL)
        return replica_is_lost(replica);
    return replica->settled && condition_why_keep(condition, replica) == NULL; /* until then it may still rejoin as it is */
}

uint8_t choice_disk_type(const struct condition *condition, const struct repair_node *node)
{
    return repair_node_has_room(node, condition_disk_type(condition), condition->claim) ? condition_disk_type(condition)
                                                                                        : DISK_TYPE_ANY;
}

static uint8_t allowed_type(const struct choice *c)
{
    return c->any_disk_type ? DISK_TYPE_ANY : condition_disk_type(c->volume);
}

static bool has_room(const struct choice *c, const struct repair_node *node)
{
    struct room_claim claim = c->by_volume_copy ? condition_file_claim(c->volume) : c->volume->claim;

    return repair_node_has_room(node, allowed_type(c), claim);
}

/* The choice for a volume that would otherwise stay under-replicated: durability comes before a type that nobody has asked for. */
static struct choice last_resort(const struct choice *c)
{
    const struct topo_volume *v = c->volume->set_view.volume;
    struct choice wider = *c;
    bool has_other_types =
        v != NULL && (v->layout->topology->disk_types.last != DISK_TYPE_HDD || v->layout->disk_type == DISK_TYPE_JOURNAL);
    bool is_type_named = v != NULL && (v->layout->type_requested || policy_names_disk_type(c->volume->policy, v->layout));

    wider.any_disk_type = has_other_types && !is_type_named && c->volume->converting != CONVERTING_DISK_TYPE;
    return wider;
}

bool choice_allows_other_type(const struct condition *condition)
{
    return last_resort(&(struct choice){.volume = condition}).any_disk_type;
}

static bool is_unsupported(const struct choice *c, const struct data_node *n)
{
    const struct topo_volume *v = c->volume->set_view.volume;

    if ((c->volume->spread.count != 0 || set_record_is_coded(&c->volume->set_view.set)) && !controller_sees_live(n))
        return true;
    return v != NULL && !volume_layout_is_supported(v->layout, n);
}

static bool has_awaited_dir(const struct condition *condition, const struct data_node *n)
{
    FOREACH_REPLICA (copy, &condition->set_view)
        if (condition_awaits_dir(condition, copy) && strcmp(copy->url, n->url) == 0)
            return true;
    return false;
}

bool choice_allows(const struct choice *c, const struct repair_node *node)
{
    const struct replica_view *there;

    if (!repair_node_is_open(node) || node->node == c->without || is_unsupported(c, node->node) ||
        has_awaited_dir(c->volume, node->node) || !(node->node->keeps_sets ? controller_sees_live(node->node) : c->by_volume_copy))
        return false;
    there = condition_replica_at(c->volume, node->node);
    if (there != NULL && replica_waits_for_disk(there)) /* a server has one replica of a volume, whichever disk it is on */
        return false;
    if (there != NULL && replica_is_in_the_way(there))
        return !c->by_volume_copy && condition_why_keep(c->volume, there) == NULL && has_room(c, node);
    if (there != NULL && c->by_volume_copy)
        return may_be_copied_over(c->volume, there) && has_room(c, node);
    if (there != NULL && (there->role == ROLE_FULL || there->role == ROLE_BACKFILLING))
        return false;
    if (there != NULL && replica_is_stray(there)) /* a backfill overwrites it; heartbeats omit it once that has begun */
        return (there->replica == NULL && there->missing && !replica_is_lost(there)) ||
               condition_why_keep(c->volume, there) == NULL;
    return rejected_replicas_find(&node->node->rejected, c->volume->set_view.set.volume_id) == NULL && has_room(c, node);
}

/* A writer may have asked for the data center. */
static bool is_near(const struct condition *condition, const struct data_node *n)
{
    FOREACH_REPLICA (copy, &condition->set_view)
        if (replica_serves(copy) && placement_same_data_center(copy->node, n))
            return true;
    return condition->spread.domain == DOMAIN_DATA_CENTER;
}

enum rank {
    RANK_HAS_OLD_REPLICA,
    RANK_FREE,
    RANK_BUSY,
    RANK_FAR,
    RANK_FAR_AND_BUSY,
    RANK_OTHER_TYPE,
    RANK_DOUBTFUL,
    RANK_FAILED,
    RANKS
};

bool choice_has_failed_lately(const struct repair *r, const struct repair_node *node)
{
    return node->failed_ms != 0 && planner_now_ms(r) - node->failed_ms < FAILED_LATELY_MS;
}

static enum rank rank_of(const struct repair *r, const struct choice *c, const struct repair_node *node)
{
    const struct replica_view *there = condition_replica_at(c->volume, node->node);
    uint32_t dir = repair_node_best_dir(node, allowed_type(c), c->volume->claim);
    bool busy = !transfers_may_enter(node, dir) || !repair_node_dir_is_ready(node, dir, c->volume->claim);

    if (node->node == c->work_item->failed)
        return RANK_FAILED;
    if (choice_has_failed_lately(r, node))
        return RANK_DOUBTFUL;
    if (there != NULL) /* else its replica is broken, or an operator has taken it away */
        return there->replica != NULL && !replica_is_lost(there) ? RANK_HAS_OLD_REPLICA : RANK_DOUBTFUL;
    if (c->any_disk_type && choice_disk_type(c->volume, node) != condition_disk_type(c->volume))
        return RANK_OTHER_TYPE;
    if (!is_near(c->volume, node->node))
        return busy ? RANK_FAR_AND_BUSY : RANK_FAR;
    return busy ? RANK_BUSY : RANK_FREE;
}

/* By rank, and of one rank the emptiest first. */
static uint32_t list_targets(const struct repair *r, const struct choice *c, bool only_near, struct data_node **out)
{
    const struct repair_nodes *ds = &r->repair_nodes;
    uint32_t begin[RANKS + 2] = {0};

    for (uint32_t i = 0; i < ds->count; i++) {
        struct repair_node *node = ds->all[i];

        node->rank = choice_allows(c, node) && (!only_near || is_near(c->volume, node->node)) ? rank_of(r, c, node) : RANKS;
        begin[node->rank + 1]++;
    }
    for (unsigned rank = 1; rank <= RANKS; rank++)
        begin[rank] += begin[rank - 1];
    for (uint32_t i = 0; i < ds->count; i++)
        if (ds->all[i]->rank < RANKS)
            out[begin[ds->all[i]->rank]++] = ds->all[i]->node;
    return begin[RANKS];
}

static struct data_node *best_target(struct repair *r, const struct choice *c, struct placement *goal)
{
    struct data_node **nodes = r->repair_nodes.choice;
    struct placement now = choice_keep(c);
    uint32_t members = list_members(c, nodes);
    uint32_t targets = list_targets(r, c, now.count == c->volume->set_view.wanted, nodes + members);

    *goal = condition_place(c->volume, nodes, members + targets, members);
    for (uint32_t i = 0; placement_safer(goal, &now) && i < goal->count; i++)
        if (!placement_has(nodes, members, goal->nodes[i]))
            return goal->nodes[i];
    return NULL;
}

struct data_node *choice_target(struct repair *r, const struct choice *c, struct placement *goal)
{
    struct data_node *target = best_target(r, c, goal);
    struct choice wider = last_resort(c);

    return goal->count < c->volume->set_view.wanted && wider.any_disk_type ? best_target(r, &wider, goal) : target;
}

static struct phrase phrase_more(unsigned count, const char *where)
{
    struct phrase out = {""};

    if (count > 0)
        snprintf(out.text, sizeof out.text, ", %u%s", count, where);
    return out;
}

static void describe_rule(const struct condition *condition, char *out, size_t cap)
{
    char rp[4];

    replica_placement_format(condition->rp, rp);
    if (condition->spread.count != 0)
        snprintf(out, cap, "its erasure code needs %u servers in at least %u %s", condition->spread.count,
                 condition->spread.domains, failure_domain_noun(condition->spread.domain, condition->spread.domains));
    else
        snprintf(out, cap, "replication %s needs %s%s%s", rp,
                 phrase_count(1u + condition->rp.same_rack, "server", "servers in one rack").text,
                 phrase_more(condition->rp.other_racks, " more in other racks").text,
                 phrase_more(condition->rp.other_data_centers, " more in other data centers").text);
}

static bool fits_in_clients_room(const struct choice *c, const struct repair_node *node)
{
    struct room_claim claim = c->volume->claim;

    claim.clients_share = 0;
    return !has_room(c, node) && repair_node_has_room(node, allowed_type(c), claim);
}

void choice_say_missing(const struct repair *r, const struct choice *c, const struct placement *goal,
                        const struct reporter *reporter)
{
    const struct condition *condition = c->volume;
    uint32_t closed = 0, legacy = 0, full = 0, old = 0, elsewhere = 0, other_type = 0, failed = 0, others;
    struct choice wider = last_resort(c);
    uint8_t disk_type = allowed_type(&wider);
    bool spares_clients = false;
    char rule[320], without_type[DISK_TYPE_NAME_MAX + 64] = "";

    for (uint32_t i = 0; i < r->repair_nodes.count; i++) {
        const struct repair_node *node = r->repair_nodes.all[i];
        const struct replica_view *there;

        if (!repair_node_is_up(node) || node->node == c->without || placement_has(goal->nodes, goal->count, node->node))
            continue;
        there = condition_replica_at(condition, node->node);
        spares_clients |= fits_in_clients_room(&wider, node);
        if (there != NULL && replica_waits_for_disk(there))
            failed++;
        else if (!repair_node_is_open(node))
            closed++;
        else if ((!node->node->keeps_sets && !c->by_volume_copy) || is_unsupported(c, node->node))
            legacy++;
        else if (data_node_disks(node->node, disk_type).max_volumes == 0 && node->node->max_volumes > 0)
            other_type++;
        else if (!has_room(&wider, node))
            full++;
        else if (c->by_volume_copy && condition_replica_at(condition, node->node) != NULL && !choice_allows(&wider, node))
            old++;
        else
            elsewhere++;
    }
    if (other_type > 0)
        snprintf(without_type, sizeof without_type, ", %u without a disk of type '%s'", other_type,
                 disk_types_shown(&r->deps.topology->disk_types, disk_type));
    others = closed + legacy + full + old + elsewhere + other_type + failed;
    describe_rule(condition, rule, sizeof rule);
    reportf(reporter, "Volume %u (%s) can place only %u of %s: %s. %s up%s%s%s%s%s%s%s. %s%s.", condition->set_view.set.volume_id,
            phrase_bytes(condition->bytes).text, goal->count, phrase_count(condition->set_view.wanted, "replica", "replicas").text,
            rule, others > 0 ? phrase_count(others, "further server is", "further servers are").text : "No further server is",
            without_type, phrase_more(full, spares_clients ? " without room beyond -clientRoom" : " without room").text,
            phrase_more(closed, " accepting no new data").text, phrase_more(legacy, " running SeaweedFS").text,
            phrase_more(old, " with a stale replica").text, phrase_more(failed, " with its replica on a failed disk").text,
            phrase_more(elsewhere, " in an unsuitable rack or data center").text,
            failed > 0 ? "Replace that disk, or add a server" : "Add a server or free some space",
            legacy + old > 0 ? ", or use volume.fix.replication of `weed shell`" : "");
}
