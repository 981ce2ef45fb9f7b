/* Describes the cluster's -minReplicas in the status, the findings and the metrics. */
#include "master/health/min_replicas_status.h"

#include <stdio.h>

#include "master/health/monitor.h"
#include "master/raft/members.h"
#include "master/sets/controller.h"
#include "master/sets/min_replicas_setting.h"
#include "master/topology/rack_census.h"
#include "net/metrics.h"

void min_replicas_say(const struct monitor *monitor, const struct reporter *reporter)
{
    static const char *const needs[] = {
        [MIN_REPLICAS_ALL] = "all its replicas",
        [MIN_REPLICAS_MAJORITY] = "a majority of its replicas",
        [MIN_REPLICAS_ONE] = "one replica",
    };
    const struct fsm *state = raft_cluster_fsm(monitor->raft);
    enum min_replicas now = state->min_replicas, wanted = min_replicas_decide(raft_view(monitor->raft), state).wanted;

    if (wanted != now && min_replicas_awaits_servers(monitor->min_replicas, wanted))
        reportf(reporter, "A volume needs %s to accept writes (-minReplicas %s; it becomes %s when another volume server joins).",
                needs[now], min_replicas_name(now), min_replicas_name(wanted));
    else
        reportf(reporter, "A volume needs %s to accept writes (-minReplicas %s).", needs[now], min_replicas_name(now));
}

static void check_dissent(const struct min_replicas_decision *d, enum min_replicas now, struct findings *out)
{
    struct finding f = finding_of(FINDING_MASTERS, SEVERITY_FINE, "");

    if (d->dissenter == NULL)
        return;
    finding_say(f.what, "The master %s has -minReplicas %s, but the cluster uses %s.", master_name(d->dissenter->address).text,
                min_replicas_option_name(d->dissenter->min_replicas), min_replicas_name(now));
    finding_say(f.doing, "The cluster takes a value only when more than half of its masters have it.");
    finding_say(f.advice, "Give all masters the same minReplicas in dfs.ini, and send them SIGHUP.");
    findings_add(out, &f);
}

/* A stored `all` may be the operator's choice, so the leader does not change it. */
static void recommend_majority(struct monitor *monitor, struct findings *out)
{
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_FINE, "");
    struct replications used;
    bool would_gain = false;

    replications_in_use(monitor->topology, monitor->self->default_placement, &used);
    for (uint32_t i = 0; i < used.count; i++) {
        uint32_t copies = replica_placement_copies(used.all[i]);

        would_gain |= min_replicas_required(MIN_REPLICAS_MAJORITY, copies) < copies && copies <= monitor->topology->node_count;
    }
    if (!would_gain)
        return;
    finding_say(f.what, "The cluster uses -minReplicas all, so a volume accepts no writes while one of its servers is down.");
    finding_say(f.advice, "Set minReplicas = majority in dfs.ini on all masters, and send them SIGHUP. With minReplicas = all "
                          "there, the cluster stays as it is, without this note.");
    findings_add(out, &f);
}

static void check_legacy_servers(const struct topology *t, struct findings *out)
{
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_FINE, "");
    const struct data_node *example = NULL;
    uint32_t count = 0;

    TOPOLOGY_FOREACH_NODE(n, t) {
        if (!n->up || n->version.release[0] != '\0') /* dfs without the key has a note of its own */
            continue;
        example = n;
        count++;
    }
    if (example == NULL)
        return;
    finding_say(f.what, "%s SeaweedFS, for example %s.", phrase_count(count, "volume server runs", "volume servers run").text,
                example->url);
    finding_say(f.doing, "A volume with a replica on such a server needs all its replicas to accept writes.");
    findings_add(out, &f);
}

void min_replicas_check(struct monitor *monitor, struct findings *out)
{
    const struct fsm *state = raft_cluster_fsm(monitor->raft);
    struct min_replicas_decision d = min_replicas_decide(raft_view(monitor->raft), state);

    snprintf(out->min_replicas, sizeof out->min_replicas, "%s", min_replicas_name(state->min_replicas));
    if (monitor->self->leader[0] == '\0')
        return;
    check_dissent(&d, state->min_replicas, out);
    if (d.wanted == MIN_REPLICAS_ALL && !d.configured && d.dissenter == NULL && master_leads(monitor->self))
        recommend_majority(monitor, out);
    if (state->min_replicas != MIN_REPLICAS_ALL && controller_is_active(monitor->controller))
        check_legacy_servers(monitor->topology, out);
}

void min_replicas_metrics(const struct raft_cluster *raft, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_GAUGE, "dfs_master_min_replicas", "1 for the cluster's -minReplicas.");

    for (enum min_replicas value = MIN_REPLICAS_ALL; value <= MIN_REPLICAS_ONE; value++)
        metric_put(f, LABELS("value", min_replicas_name(value)), value == raft_cluster_fsm(raft)->min_replicas);
}
