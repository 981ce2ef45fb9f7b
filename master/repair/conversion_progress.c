/* Counts what each collection has left to convert, and scans the replica sets for the volumes whose turn is next. */
#include "master/repair/conversion_progress.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/lookup/collections.h"
#include "master/policy/policy.h"
#include "master/policy/settings.h"
#include "master/repair/cold.h"
#include "master/repair/planner.h"
#include "needle/order.h"

/* The sets that one round examines, which takes about a millisecond. */
#define SCAN_SETS_MAX 8192u

struct conversion_left {
    uint64_t volumes, bytes;
};

/* One pass over the volumes of a collection that has a cold disk type. */
struct cold_survey {
    bool is_whole;              /* it began at the first volume */
    struct conversion_left due; /* on the wrong one of the policy's two types */
    struct cold_oldest oldest;  /* once the pass has ended, only those that go early */
};

struct conversion {
    struct collection_policy policy;  /* first: its hash is the key */
    struct conversion_left now, last; /* of the round under way, and of the one before */
    bool counted;                     /* `last` is valid */
    enum conversion_wait wait;
    bool at_risk;
    bool waits_now;     /* the reason was recorded in this round */
    uint32_t wait_pass; /* the scan in which it was recorded */
    char *why;          /* or NULL */
    struct cold_survey surveying, surveyed;
};

static const char *const wait_names[] = {
    [CONVERSION_RUNS] = "",           [CONVERSION_REPAIR] = "repair",         [CONVERSION_SERVER_DOWN] = "server_down",
    [CONVERSION_LOCKED] = "locked",   [CONVERSION_OLD_SERVER] = "old_server", [CONVERSION_NO_ROOM] = "no_room",
    [CONVERSION_FAILING] = "failing",
};

static struct conversion *find(const struct conversions *all, uint64_t hash)
{
    uint32_t at = lower_bound_u64(all->all, sizeof *all->all, all->count, hash);

    return at < all->count && all->all[at].policy.hash == hash ? &all->all[at] : NULL;
}

static bool same_goal(const struct collection_policy *a, const struct collection_policy *b)
{
    return (policy_differences(a, b) & (POLICY_REPLICATION | POLICY_DISK | POLICY_COLD)) == 0;
}

static bool layout_differs(const struct collection_policy *p, const struct volume_layout *l)
{
    if (policy_sets(p, POLICY_REPLICATION) && replica_placement_to_byte(p->replication) != replica_placement_to_byte(l->placement))
        return true;
    return policy_sets(p, POLICY_DISK) && !policy_names_disk_type(p, l);
}

/* ---- cold volumes ---- */

bool conversions_is_cold(const struct repair *r, const struct collection_policy *p, const struct topo_volume *v)
{
    if (!policy_sets(p, POLICY_COLD_DISK))
        return false;
    const struct conversion *c = find(&r->conversions, p->hash);

    return cold_includes(p, c != NULL ? &c->surveyed.oldest : NULL, v, loop_wall_s(r->deps.loop));
}

/* For a volume whose layout does not differ. */
static bool must_change_type(const struct repair *r, const struct collection_policy *p, const struct topo_volume *v)
{
    uint8_t cold_type;

    return cold_disk_type(p, &r->deps.topology->disk_types, &cold_type) &&
           conversions_is_cold(r, p, v) != (v->layout->disk_type == cold_type);
}

bool conversions_volume_differs(const struct repair *r, const struct collection_policy *p, const struct topo_volume *v)
{
    return layout_differs(p, v->layout) || must_change_type(r, p, v);
}

static void survey_volume(const struct repair *r, struct conversion *c, const struct topo_volume *v)
{
    cold_oldest_offer(&c->surveying.oldest, &c->policy, v);
    if (layout_differs(&c->policy, v->layout) || !must_change_type(r, &c->policy, v))
        return;
    const struct replica *first = &v->replicas[0];

    c->surveying.due.volumes++;
    c->surveying.due.bytes += first->size_bytes - min_u64(first->size_bytes, first->deleted_bytes);
}

static void begin_survey(const struct repair *r, struct conversion *c)
{
    c->surveying = (struct cold_survey){.is_whole = policy_sets(&c->policy, POLICY_COLD_DISK)};
    if (c->surveying.is_whole)
        c->surveying.oldest.pressure = cold_pressure_of(r->deps.policies, &c->policy);
}

static void end_survey(struct conversion *c)
{
    if (!c->surveying.is_whole)
        return;
    cold_oldest_select(&c->surveying.oldest);
    c->surveyed = c->surveying;
}

/* Continues the survey, and adds the result of the last whole one to the round's counts. */
static void survey_cold(struct repair *r)
{
    const struct fsm_sets *sets = &raft_cluster_fsm(r->deps.raft)->sets;
    struct conversions *all = &r->conversions;
    struct set_record set;
    bool is_needed = false, has_ended = false;

    for (struct conversion *c = all->all; c < all->all + all->count; c++) {
        is_needed |= policy_sets(&c->policy, POLICY_COLD_DISK);
        if (all->cold_cursor == 0)
            begin_survey(r, c);
    }
    for (uint32_t seen = 0; is_needed && !has_ended && seen < SCAN_SETS_MAX; seen++) {
        has_ended = !fsm_sets_next(sets, all->cold_cursor, &set);
        all->cold_cursor = has_ended ? 0 : set.volume_id;
        struct conversion *c = has_ended ? NULL : find(all, set.collection);
        bool is_surveyed = c != NULL && c->surveying.is_whole;
        const struct topo_volume *v = is_surveyed ? topology_find(r->deps.topology, set.volume_id) : NULL;

        if (v != NULL)
            survey_volume(r, c, v);
    }
    for (struct conversion *c = all->all; c < all->all + all->count; c++) {
        if (has_ended)
            end_survey(c);
        conversions_add(all, c->policy.hash, c->surveyed.due.volumes, c->surveyed.due.bytes);
    }
}

/* ---- reasons ---- */

static void forget_wait(struct conversion *c)
{
    free(c->why);
    c->why = NULL;
    c->wait = CONVERSION_RUNS;
    c->at_risk = c->waits_now = false;
}

void conversions_note_wait(struct conversions *all, uint64_t collection_hash, enum conversion_wait wait, bool at_risk,
                           const char *why)
{
    struct conversion *c = find(all, collection_hash);

    if (c == NULL || (c->waits_now && (wait < c->wait || (wait == c->wait && at_risk <= c->at_risk))))
        return;
    forget_wait(c);
    c->wait = wait;
    c->at_risk = at_risk;
    c->waits_now = true;
    c->wait_pass = all->pass;
    c->why = strdup(why);
}

void conversions_note_progress(struct conversions *all, uint64_t collection_hash)
{
    struct conversion *c = find(all, collection_hash);

    if (c != NULL && !c->waits_now)
        forget_wait(c);
}

/* ---- a round ---- */

void conversions_release(struct conversions *all)
{
    for (uint32_t i = 0; i < all->count; i++)
        free(all->all[i].why);
    free(all->all);
    all->all = NULL;
    all->count = 0;
}

/* Without memory no collection is counted, and the next round tries again. */
static void follow_policies(struct conversions *all, const struct fsm_policies *policies)
{
    struct conversion *fresh = policies->count > 0 ? calloc(policies->count, sizeof *fresh) : NULL;
    uint32_t count = 0;

    for (uint32_t i = 0; fresh != NULL && i < policies->count; i++) {
        const struct collection_policy *p = &policies->all[i];
        struct conversion *old = find(all, p->hash);

        if (!policy_sets(p, POLICY_REPLICATION | POLICY_DISK))
            continue;
        if (old != NULL && same_goal(&old->policy, p)) {
            fresh[count] = *old;
            old->why = NULL;
        }
        fresh[count].policy = *p;
        fresh[count].now = (struct conversion_left){0};
        fresh[count++].waits_now = false;
    }
    conversions_release(all);
    all->all = fresh;
    all->count = count;
}

void conversions_add(struct conversions *all, uint64_t collection_hash, uint64_t volumes, uint64_t bytes)
{
    struct conversion *c = find(all, collection_hash);

    if (c == NULL)
        return;
    c->now.volumes += volumes;
    c->now.bytes += bytes;
}

static int count_layout(struct volume_layout *l, void *arg)
{
    const struct conversion *c = l->volume_count > 0 ? find(arg, collection_hash_of(l)) : NULL;

    if (c != NULL && layout_differs(&c->policy, l))
        conversions_add(arg, c->policy.hash, l->volume_count, l->usage.bytes);
    return 0;
}

static bool any_left(const struct conversions *all)
{
    for (uint32_t i = 0; i < all->count; i++)
        if (all->all[i].now.volumes > 0)
            return true;
    return false;
}

/* Queues up to `room` volumes.  It continues where it stopped, so volumes that cannot be converted do not hold up the others. */
static void scan(struct repair *r, uint32_t room)
{
    const struct fsm_sets *sets = &raft_cluster_fsm(r->deps.raft)->sets;
    struct conversions *all = &r->conversions;
    struct set_record set;

    for (uint32_t seen = 0; room > 0 && seen < SCAN_SETS_MAX; seen++) {
        const struct conversion *c;
        const struct topo_volume *v;
        struct work_item *item;

        if (!fsm_sets_next(sets, all->cursor, &set)) {
            all->cursor = 0;
            all->pass++;
            return;
        }
        all->cursor = set.volume_id;
        c = find(all, set.collection);
        v = c != NULL && c->now.volumes > 0 ? topology_find(r->deps.topology, set.volume_id) : NULL;
        if (v == NULL || !conversions_volume_differs(r, &c->policy, v))
            continue;
        item = id_table_get(&r->work_items, set.volume_id, sizeof *item);
        if (item == NULL || item->converting)
            continue;
        item->converting = true;
        item->conversion_waits = false;
        room--;
    }
}

void conversions_begin_round(struct repair *r)
{
    struct conversions *all = &r->conversions;

    follow_policies(all, &raft_cluster_fsm(r->deps.raft)->policies);
    if (all->count > 0) {
        (void)volume_layout_each(r->deps.topology, count_layout, all);
        survey_cold(r);
    }
    if (any_left(all))
        scan(r, CONVERSIONS_ACTIVE_MAX - (uint32_t)min_u64(all->active, CONVERSIONS_ACTIVE_MAX));
    all->active = 0;
}

static void describe(const struct conversion *c, struct stats_conversions *out)
{
    const struct collection_policy *p = &c->policy;
    char goal[2 * DISK_TYPE_NAME_MAX + 96] = "", replication[4];
    struct reporter left = {0, repair_stats_keep_example, &out->left};
    int n = 0;

    replica_placement_format(p->replication, replication);
    if (policy_sets(p, POLICY_REPLICATION))
        n = snprintf(goal, sizeof goal, "replication %s%s", replication, policy_sets(p, POLICY_DISK) ? " and " : "");
    if (policy_sets(p, POLICY_COLD_DISK))
        snprintf(goal + n, sizeof goal - (size_t)n, "disk type '%s', or '%s' for cold volumes", disk_type_shown(p->disk),
                 disk_type_shown(p->cold_disk));
    else if (policy_sets(p, POLICY_DISK))
        snprintf(goal + n, sizeof goal - (size_t)n, "disk type '%s'", disk_type_shown(p->disk));
    reportf(&left, "Collection '%.80s' is being converted to %s: %s left, with %s.", p->collection, goal,
            phrase_count(c->last.volumes, "volume is", "volumes are").text, phrase_bytes(c->last.bytes).text);
    out->collections++;
    if (c->why == NULL)
        return;
    repair_stats_keep_example(&out->waits, c->why);
    out->needs_operator |= c->wait >= CONVERSION_OLD_SERVER;
    out->at_risk |= c->wait >= CONVERSION_OLD_SERVER && c->at_risk;
}

void conversions_end_round(struct repair *r)
{
    struct conversions *all = &r->conversions;
    struct repair_stats *stats = &r->round.repair_stats;

    stats->with[TRAIT_CONVERTING] = 0;
    for (uint32_t i = 0; i < all->count; i++) {
        struct conversion *c = &all->all[i];

        c->last = c->now;
        c->counted = c->surveyed.is_whole || !policy_sets(&c->policy, POLICY_COLD_DISK);
        if (c->last.volumes == 0 || all->pass - c->wait_pass > 1) /* a whole scan has met no volume that waits */
            forget_wait(c);
        if (c->last.volumes > 0)
            describe(c, &stats->conversions);
        stats->with[TRAIT_CONVERTING] += (uint32_t)c->last.volumes;
    }
}

/* ---- reports ---- */

struct conversion_progress conversion_progress(const struct repair *r, uint64_t collection_hash)
{
    const struct collection_policy *p = fsm_policies_find(&raft_cluster_fsm(r->deps.raft)->policies, collection_hash);
    const struct conversion *c = find(&r->conversions, collection_hash);

    if (!policy_sets(p, POLICY_REPLICATION | POLICY_DISK))
        return (struct conversion_progress){.known = true, .why = ""};
    if (!planner_ready(r) || c == NULL || !c->counted || !same_goal(&c->policy, p))
        return (struct conversion_progress){.why = ""};
    return (struct conversion_progress){true, c->last.volumes, c->last.bytes, c->wait, c->why != NULL ? c->why : ""};
}

void conversion_progress_json(const struct conversion_progress *p, struct jsonw *w)
{
    jsonw_put_object(w, "Conversion");
    jsonw_put_bool(w, "Known", p->known);
    jsonw_put_u64(w, "VolumesLeft", p->volumes);
    jsonw_put_u64(w, "BytesLeft", p->bytes);
    jsonw_put_str(w, "Waiting", wait_names[p->wait]);
    jsonw_put_str(w, "Why", p->why);
    jsonw_object_end(w);
}

void conversions_print_metrics(const struct repair *r, struct text_buffer *out)
{
    const struct conversions *all = &r->conversions;
    struct metric_family f;

    f = metric_family(out, METRIC_GAUGE, "dfs_master_conversion_left_volumes", "Volumes that do not follow their policy yet.");
    for (uint32_t i = 0; i < all->count; i++)
        if (all->all[i].counted)
            metric_put(f, LABELS("collection", all->all[i].policy.collection), all->all[i].last.volumes);
    f = metric_family(out, METRIC_GAUGE, "dfs_master_conversion_left_bytes", "Bytes of the live blobs in those volumes.");
    for (uint32_t i = 0; i < all->count; i++)
        if (all->all[i].counted)
            metric_put(f, LABELS("collection", all->all[i].policy.collection), all->all[i].last.bytes);
}
