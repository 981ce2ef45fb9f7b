#include "master/repair/choice.h"

#include <stdio.h>
#include <string.h>

/* Where a copy has failed, others go for so long only if nowhere else will do. */
#define FAILED_LATELY_MS 600000u

/* ---- members ---- */

/* The member with most leaves first.  Fullness is 1 at most, so it decides only among equals. */
static double urge_to_leave(const struct choice *c, const struct surveyed_copy *copy)
{
    return 16 * (copy->role == ROLE_FILLING) + 8 * (copy->report->corrupt > 0) + 4 * (copy->node == c->concern->from) +
           2 * !copy->brought + depot_fullness(copy->node->depot, condition_disk_type(c->volume));
}

static uint32_t list_members(const struct choice *c, struct data_node **out)
{
    double urges[SURVEY_COPIES_MAX];
    uint32_t count = 0;

    SURVEY_EACH(copy, &c->volume->survey) {
        uint32_t at = count;

        if (!(copy_serves(copy) || (c->with_fillers && copy_fills(copy))) || copy->draining || copy->node == c->without ||
            placement_has(out, count, copy->node))
            continue;
        for (; at > 0 && urges[at - 1] > urge_to_leave(c, copy); at--) {
            urges[at] = urges[at - 1];
            out[at] = out[at - 1];
        }
        urges[at] = urge_to_leave(c, copy);
        out[at] = copy->node;
        count++;
    }
    return count;
}

struct placement choice_keep(const struct choice *c)
{
    struct data_node *members[SURVEY_COPIES_MAX];
    uint32_t count = list_members(c, members);

    return placement_best(c->volume->rp, members, count, count);
}

/* ---- targets ---- */

/* dfs keeps what it has until VolumeCopy has brought all, and then sets it aside.  SeaweedFS removes it first. */
static bool may_be_copied_over(const struct condition *v, const struct surveyed_copy *c)
{
    if (c->foreign || c->elsewhere || copy_serves(c))
        return false;
    if (c->replica == NULL)
        return c->missing;
    if (c->role == ROLE_FULL)
        return copy_is_lost(c);
    return c->settled && condition_why_keep(v, c) == NULL; /* before, it may yet count as it is */
}

uint8_t choice_disk_type(const struct condition *v, const struct depot *d)
{
    return depot_has_room(d, condition_disk_type(v), v->bytes) ? condition_disk_type(v) : DISK_TYPE_ANY;
}

static uint8_t allowed_type(const struct choice *c)
{
    return c->any_disk_type ? DISK_TYPE_ANY : condition_disk_type(c->volume);
}

static bool has_room(const struct choice *c, const struct depot *d)
{
    return depot_has_room(d, allowed_type(c), c->volume->bytes);
}

/* The choice for a volume that would otherwise stay under-replicated: durability comes before a type that nobody has asked for. */
static struct choice last_resort(const struct choice *c)
{
    const struct topo_volume *v = c->volume->survey.volume;
    struct choice wider = *c;

    wider.any_disk_type = v != NULL && v->layout->topology->disk_types.last != DISK_TYPE_HDD && !v->layout->type_requested;
    return wider;
}

bool choice_allows(const struct choice *c, const struct depot *d)
{
    const struct surveyed_copy *there;

    if (!depot_is_open(d) || d->node == c->without || !(d->node->keeps_sets ? keeper_hears(d->node) : c->by_volume_copy))
        return false;
    there = condition_copy_at(c->volume, d->node);
    if (there != NULL && there->report->disk_failed) /* a server has one replica of a volume, whichever disk it is on */
        return false;
    if (there != NULL && c->by_volume_copy)
        return may_be_copied_over(c->volume, there) && has_room(c, d);
    if (there != NULL && (there->role == ROLE_FULL || there->role == ROLE_FILLING))
        return false;
    if (there != NULL && copy_strays(there)) /* a fill overwrites it; heartbeats do not name one where that has begun */
        return (there->replica == NULL && there->missing && !copy_is_lost(there)) || condition_why_keep(c->volume, there) == NULL;
    return refused_copies_find(&d->node->refused, c->volume->survey.set.volume_id) == NULL && has_room(c, d);
}

/* A writer may have asked for the data center. */
static bool is_near(const struct condition *v, const struct data_node *n)
{
    SURVEY_EACH(copy, &v->survey)
        if (copy_serves(copy) && placement_same_data_center(copy->node, n))
            return true;
    return false;
}

enum rank {
    RANK_HAS_OLD_COPY, RANK_FREE, RANK_BUSY, RANK_FAR, RANK_FAR_AND_BUSY, RANK_OTHER_TYPE, RANK_DOUBTFUL, RANK_FAILED, RANKS
};

static enum rank rank_of(const struct repair *r, const struct choice *c, const struct depot *d)
{
    const struct surveyed_copy *there = condition_copy_at(c->volume, d->node);
    bool busy = d->now.in >= DEPOT_COPIES_AT_ONCE;

    if (d->node == c->concern->failed)
        return RANK_FAILED;
    if (d->failed_ms != 0 && planner_now_ms(r) - d->failed_ms < FAILED_LATELY_MS)
        return RANK_DOUBTFUL;
    if (there != NULL) /* else its copy is broken, or an operator has taken it away */
        return there->replica != NULL && !copy_is_lost(there) ? RANK_HAS_OLD_COPY : RANK_DOUBTFUL;
    if (c->any_disk_type && choice_disk_type(c->volume, d) != condition_disk_type(c->volume))
        return RANK_OTHER_TYPE;
    if (!is_near(c->volume, d->node))
        return busy ? RANK_FAR_AND_BUSY : RANK_FAR;
    return busy ? RANK_BUSY : RANK_FREE;
}

/* By rank, and of one rank the emptiest first. */
static uint32_t list_targets(const struct repair *r, const struct choice *c, bool only_near, struct data_node **out)
{
    const struct depots *ds = &r->depots;
    uint32_t begin[RANKS + 2] = {0};

    for (uint32_t i = 0; i < ds->count; i++) {
        struct depot *d = ds->all[i];

        d->rank = choice_allows(c, d) && (!only_near || is_near(c->volume, d->node)) ? rank_of(r, c, d) : RANKS;
        begin[d->rank + 1]++;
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
    struct data_node **nodes = r->depots.choice;
    struct placement now = choice_keep(c);
    uint32_t members = list_members(c, nodes);
    uint32_t targets = list_targets(r, c, now.count == c->volume->survey.wanted, nodes + members);

    *goal = placement_best(c->volume->rp, nodes, members + targets, members);
    for (uint32_t i = 0; placement_safer(goal, &now) && i < goal->count; i++)
        if (!placement_has(nodes, members, goal->nodes[i]))
            return goal->nodes[i];
    return NULL;
}

struct data_node *choice_target(struct repair *r, const struct choice *c, struct placement *goal)
{
    struct data_node *target = best_target(r, c, goal);
    struct choice wider = last_resort(c);

    return goal->count < c->volume->survey.wanted && wider.any_disk_type ? best_target(r, &wider, goal) : target;
}

static struct phrase phrase_more(unsigned count, const char *where)
{
    struct phrase out = {""};

    if (count > 0)
        snprintf(out.text, sizeof out.text, ", %u%s", count, where);
    return out;
}

void choice_say_missing(const struct repair *r, const struct choice *c, const struct placement *goal, const struct reporter *s)
{
    const struct condition *v = c->volume;
    uint32_t closed = 0, foreign = 0, full = 0, old = 0, elsewhere = 0, other_type = 0;
    struct choice wider = last_resort(c);
    uint8_t disk_type = allowed_type(&wider);
    char rp[4], without_type[DISK_TYPE_NAME_MAX + 64] = "";

    for (uint32_t i = 0; i < r->depots.count; i++) {
        const struct depot *d = r->depots.all[i];

        if (!depot_is_up(d) || d->node == c->without || placement_has(goal->nodes, goal->count, d->node))
            continue;
        if (!depot_is_open(d))
            closed++;
        else if (!d->node->keeps_sets && !c->by_volume_copy)
            foreign++;
        else if (data_node_disks(d->node, disk_type).max_volumes == 0 && d->node->max_volumes > 0)
            other_type++;
        else if (!has_room(&wider, d))
            full++;
        else if (c->by_volume_copy && condition_copy_at(v, d->node) != NULL && !choice_allows(&wider, d))
            old++;
        else
            elsewhere++;
    }
    if (other_type > 0)
        snprintf(without_type, sizeof without_type, ", %u without a disk of type '%s'", other_type,
                 disk_types_shown(&r->master->topology.disk_types, disk_type));
    replica_placement_format(v->rp, rp);
    reportf(s,
            "Volume %u (%s) finds a place for %u of %s: replication %s needs %s%s%s. %s up%s%s%s%s%s%s. Add a server or make "
            "room%s.",
            v->survey.set.volume_id, phrase_bytes(v->bytes).text, goal->count,
            phrase_count(v->survey.wanted, "copy", "copies").text, rp,
            phrase_count(1u + v->rp.same_rack, "server", "servers in one rack").text,
            phrase_more(v->rp.other_racks, " more in other racks").text,
            phrase_more(v->rp.other_data_centers, " more in other data centers").text,
            phrase_count(closed + foreign + full + old + elsewhere + other_type, "other server is", "other servers are").text,
            without_type, phrase_more(full, " without room").text, phrase_more(closed, " taking no new data").text,
            phrase_more(foreign, " of SeaweedFS or an older dfs").text, phrase_more(old, " with an old copy").text,
            phrase_more(elsewhere, " in no place that fits").text,
            foreign + old > 0 ? ", or use volume.fix.replication of `weed shell`" : "");
}
