/* The parameter atLeast of /col/policy: reports which policies would raise all collections to a replication, and the progress. */
#include <stdlib.h>

#include "master/api/master_req.h"
#include "master/lookup/lookup.h"
#include "master/policy/raise.h"
#include "master/repair/conversion_progress.h"

/* Keeps a response below the size that the tools accept.  They ask again for the rest. */
#define STEPS_LISTED_MAX    1000u
#define STEPS_DESCRIBED_MAX 50u

static void describe_step(const struct repair *r, const struct raise_step *step, const struct reporter *reporter)
{
    struct conversion_progress progress = conversion_progress(r, fsm_collection_hash(step->collection));
    char replication[4];

    replica_placement_format(step->replication, replication);
    reportf(reporter, "Collection '%s'%s %s replication %s: %s with %s to convert.%s%s", step->collection,
            step->collection[0] == '\0' ? " (the default one)" : "",
            step->has_policy ? "is being raised to" : "needs a policy with", replication,
            phrase_count(step->volumes, "volume", "volumes").text, phrase_bytes(step->bytes).text,
            progress.why[0] != '\0' ? " " : "", progress.why);
}

static void describe(const struct master_api *api, struct replica_placement least, const struct raise_step *steps, uint32_t count,
                     const struct reporter *reporter)
{
    struct raise_step sum = {0};
    char replication[4], usual[4];

    replica_placement_format(least, replication);
    replica_placement_format(api->self->default_placement, usual);
    for (uint32_t i = 0; i < count; i++) {
        if (i < STEPS_DESCRIBED_MAX)
            describe_step(api->repair, &steps[i], reporter);
        sum.volumes += steps[i].volumes;
        sum.needed_bytes += steps[i].needed_bytes;
    }
    if (count == 0)
        reportf(reporter, "Nothing is left to raise to replication %s.", replication);
    else
        reportf(reporter, "In all, %s in %s left, and their new replicas need %s.",
                phrase_count(sum.volumes, "volume", "volumes").text, phrase_count(count, "collection is", "collections are").text,
                phrase_bytes(sum.needed_bytes).text);
    if (!replication_covers(api->self->default_placement, least))
        reportf(reporter, "Note: -defaultReplication is %s, which new collections will get. Raise it on all masters.", usual);
}

static void describe_kept(const struct master_api *api, struct replica_placement least, const struct reporter *reporter)
{
    const struct fsm_policies *all = &raft_cluster_fsm(api->raft)->policies;
    uint32_t count = 0;
    char replication[4];

    for (const struct collection_policy *p = all->all; p != NULL && p < all->all + all->count; p++) {
        if (!policy_sets(p, POLICY_REPLICATION) || replication_covers(p->replication, least) ||
            redundancy_is_shared_journal(api->topology, p->collection))
            continue;
        replica_placement_format(p->replication, replication);
        if (count++ < STEPS_DESCRIBED_MAX)
            reportf(reporter, "Collection '%s' keeps the replication %s of its policy.", p->collection, replication);
    }
    if (count > STEPS_DESCRIBED_MAX)
        reportf(reporter, "So do %u more, which `dfs collection ls` shows.", count - STEPS_DESCRIBED_MAX);
}

/* A volume counts as converted only when the planner says so: its layout changes before all its replicas have. */
static bool conversions_have_ended(struct master_api *api, struct replica_placement least)
{
    const struct fsm_policies *all = &raft_cluster_fsm(api->raft)->policies;

    for (const struct collection_policy *p = all->all; p != NULL && p < all->all + all->count; p++) {
        struct conversion_progress progress = conversion_progress(api->repair, p->hash);

        if (policy_sets(p, POLICY_REPLICATION) && replication_covers(p->replication, least) &&
            replica_placement_copies(p->replication) > 1 && (!progress.known || progress.volumes > 0))
            return false;
    }
    return true;
}

static void put_steps(const struct raise_step *steps, uint32_t count, struct jsonw *w)
{
    char replication[4];

    jsonw_put_array(w, "PoliciesToSet");
    for (uint32_t i = 0, listed = 0; i < count && listed < STEPS_LISTED_MAX; i++) {
        if (steps[i].has_policy)
            continue;
        listed++;
        replica_placement_format(steps[i].replication, replication);
        jsonw_object(w);
        jsonw_put_str(w, "Collection", steps[i].collection);
        jsonw_put_str(w, "Replication", replication);
        jsonw_put_u64(w, "VolumesToConvert", steps[i].volumes);
        jsonw_put_u64(w, "BytesNeeded", steps[i].needed_bytes);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

static void reply(struct master_req *q, struct replica_placement least, const struct raise_step *steps, uint32_t count)
{
    struct master_api *api = q->api;
    uint64_t offline = raise_offline_volumes(api->policies);
    bool is_done = count == 0 && conversions_have_ended(api, least);
    struct jsonw w;
    struct reporter reporter = {loop_wall_s(api->loop), report_to_json, &w};

    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    jsonw_put_array(&w, "Story");
    if (http_params_bool(&q->params, "keepPolicies", false))
        describe_kept(api, least, &reporter);
    if (count == 0 && !is_done)
        reportf(&reporter, "The leader is completing the conversions that `dfs collection ls` shows.");
    else
        describe(api, least, steps, count, &reporter);
    if (offline > 0)
        reportf(&reporter, "This leaves out %s.", phrase_count(offline, "offline volume", "offline volumes").text);
    jsonw_array_end(&w);
    put_steps(steps, count, &w);
    jsonw_put_u64(&w, "OfflineVolumes", offline);
    jsonw_put_bool(&w, "Done", is_done);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

void master_policy_raise(struct master_req *q, struct bytes at_least)
{
    struct replica_placement least = q->api->self->default_placement;
    struct raise_step *steps;
    uint32_t count;

    if (!bytes_eq(at_least, BYTES_LIT("default")) && (at_least.n == 0 || replica_placement_parse(at_least, &least) != 0)) {
        master_reply_rejected(q, 400, "parameter", "invalid atLeast '%.*s': use three digits such as 002, or default",
                              BYTES_SHOWN(at_least, 40));
    } else if (lookup_may_miss(q->api->lookups)) {
        master_reply_rejected(q, 503, "starting", "not all volume servers have reported their volumes yet: try again");
    } else if (raise_plan(q->api->policies, least, http_params_bool(&q->params, "keepPolicies", false), &steps, &count) != 0) {
        http_reply_error(q->http, 503, "out of memory");
    } else {
        reply(q, least, steps, count);
        free(steps);
    }
}
