/* Describes each offline server, and each rack or data center that is down as a whole. */
#include "master/health/offline_servers.h"

#include <stdio.h>

#include "master/base/planned_stops.h"
#include "master/coding/shard_drain.h"
#include "master/health/faulty_nodes.h"
#include "master/machines/machines.h"
#include "master/raft/members.h"
#include "master/sets/node_health.h"
#include "master/topology/rack_census.h"
#include "net/health/advice.h"
#include "net/keyring.h"
#include "net/tls/encryption.h"

/* How long an offline server that no file depends on remains a note. */
#define MENTIONED_S    86400u
#define NAMES_SHOWN    8u
#define VERDICT_WAIT_S 10u

/* ---- one server ---- */

static bool is_offline(const struct master_node *self, const struct data_node *n)
{
    return node_health_is_unresponsive(n) && (n->up || (n->away && (n->claim.to_all || master_leads(self))));
}

/* A server that is down can always be drained.  Checking a silent one takes milliseconds, so only the first is checked. */
static bool may_drain(const struct cluster_check *check, const struct data_node *n)
{
    struct stats_examples missing = {0};
    struct reporter reporter = planner_speaker(check->monitor->repair, &missing);

    return n == NULL || !n->up ||
           (check->out->of_kind[FINDING_SERVER_DOWN] == 0 && server_drain_is_possible(check->monitor->coding, n->url, &reporter));
}

/* `n` is NULL for a server that this master has never seen. */
static void say_remedy(const struct cluster_check *check, const struct data_node *n, struct finding *f)
{
    const struct repair_node *node =
        check->stats != NULL ? repair_nodes_find(&check->monitor->repair->repair_nodes, f->server) : NULL;
    bool is_removed = server_is_removed(check->monitor->machines, f->server);
    bool is_given_up = node != NULL && node->last.draining && f->severity == SEVERITY_AT_RISK;

    if (is_removed)
        finding_say(f->what, "It was removed from the cluster.");
    if (!is_removed && n != NULL && encryption_has_other_key(n->addr.host)) {
        finding_say(f->advice, "Its host responds, but has another cluster key: give it the key of this cluster, or a token.");
        return;
    }
    if (is_given_up)
        finding_say(f->doing, "Its replicas are rebuilt as far as the other servers can take them.");
    else if (is_removed)
        finding_say(f->advice, "To use its data again, start it with -join and a token from `dfs token new`.");
    else
        finding_say(f->advice, "Start it again, or fix its network.");
    if (f->severity == SEVERITY_UNREADABLE)
        finding_say(f->advice, "If its disks are lost, restore a backup (docs/backup.md).");
    if (check->stats == NULL || f->severity != SEVERITY_AT_RISK || !may_drain(check, n))
        return;
    if (keyring_is_generated())
        finding_say(f->advice, "To replace it, %sjoin a machine with a token from `dfs token new`.",
                    is_given_up ? "" : "remove it, and then ");
    else
        finding_say(f->advice, "To replace it, start a new machine with the same settings and empty disks.");
    if (!is_given_up)
        finding_say(f->advice, "If it is permanently lost: %s",
                    advice_command("dfs node rm -force -master %s %s", check->monitor->self->address, f->server).text);
}

/* False if those files have appeared on another server, or were written off. */
static bool holds_only_replicas(const struct cluster_check *check, const struct data_node *n, bool missed)
{
    const struct topo_volume *v = topology_find(check->monitor->topology, n->health->sole.volume_id);

    return n->health->sole.data.needles > 0 &&
           (n->up || ((v == NULL || topo_volume_named(v) == 0) && (missed || check->stats == NULL)));
}

/* What the absence of one or more servers means. */
struct absence {
    enum severity severity;
    uint64_t since_s;
    bool lacks_replicas;
    struct data_share unreadable; /* of which they had the only current replica */
};

static struct absence absence_of(const struct cluster_check *check, const struct data_node *n)
{
    const struct repair_node *node = check->stats != NULL ? n->repair_node : NULL;
    uint64_t down_for_s = check->now_s - min_u64(check->now_s, n->health->down_s);
    bool missed = node != NULL ? node->last.absent > 0 : check->files->under_replicated.needles > 0;
    bool expected_back =
        down_for_s < check->monitor->self->options.repair_delay_ms / 1000 && (node == NULL || !node->last.draining);
    struct absence a = {.severity = SEVERITY_AT_RISK, .since_s = n->health->down_s};

    a.lacks_replicas = missed || n->health->sole.data.needles > 0;
    if (holds_only_replicas(check, n, missed)) {
        a.severity = SEVERITY_UNREADABLE;
        a.unreadable = n->health->sole.data;
    } else if (!n->up && !missed && !expected_back) {
        a.severity = SEVERITY_FINE;
    }
    return a;
}

/* Completes a finding whose first sentence is written.  Returns false if it is no longer worth mentioning. */
static bool describe_absence(const struct cluster_check *check, const struct absence *a, struct finding *f)
{
    f->severity = a->severity;
    f->since_s = a->since_s;
    f->follows |= FAULT_CLOCK;
    f->faults |= a->lacks_replicas ? FAULT_REPLICAS : 0;
    if (a->severity == SEVERITY_UNREADABLE)
        finding_say(f->what, "It has the only current replica of %s, which cannot be read.",
                    data_share_phrase(&a->unreadable, check->files).text);
    else if (a->severity == SEVERITY_FINE)
        finding_say(f->what, "No blob depends on it.");
    return a->severity != SEVERITY_FINE || check->now_s < a->since_s + MENTIONED_S;
}

static void set_origin(struct finding *f, const struct domain_name *name)
{
    (void)snprintf(f->origin, sizeof f->origin, "%.*s", (int)sizeof f->origin - 1, name->text);
}

/* A server is missed a moment before the leader has a verdict, which tells whether it runs. */
static bool awaits_verdict(const struct cluster_check *check, const struct data_node *n)
{
    const struct raft_member *own = member_named(raft_view(check->monitor->raft), n->health->daemons.addresses[OWN_MASTER]);
    bool may_run = n->up || (own != NULL && own->up);
    bool is_recent = check->now_s < n->health->down_s + VERDICT_WAIT_S;

    return may_run && is_recent && n->keeps_sets && check->stats != NULL && !verdict_on_server(check->monitor->controller, n, NULL);
}

static void report_down(const struct cluster_check *check, const struct data_node *n)
{
    struct finding f = finding_of(FINDING_SERVER_DOWN, SEVERITY_AT_RISK, n->url);
    struct absence a = absence_of(check, n);

    if (!n->up && !a.lacks_replicas && server_is_removed(check->monitor->machines, n->url))
        return;
    if (faulty_node_describe(check, n, &f)) {
        a.severity = a.severity != SEVERITY_FINE ? a.severity : SEVERITY_AT_RISK;
        a.since_s = 0; /* the verdict may be older than this silence */
        (void)describe_absence(check, &a, &f);
        findings_add(check->out, &f);
        return;
    }
    finding_say(f.what, "The volume server %s %s.", n->url, n->up ? "does not respond" : "is down");
    if (!describe_absence(check, &a, &f))
        return;
    if (awaits_verdict(check, n))
        finding_say(f.doing, "The leader is finding out whether it has stopped.");
    else if (f.severity != SEVERITY_FINE)
        say_remedy(check, n, &f);
    if (n->health->lost_domain.text[0] != '\0') {
        set_origin(&f, &n->health->lost_domain);
        f.follows = FAULT_DOMAIN;
    }
    findings_add(check->out, &f);
}

/* Servers that went down before this master started: only the Raft log names them. */
static void report_never_seen(const struct cluster_check *check)
{
    const struct repair_nodes *all = &check->monitor->repair->repair_nodes;

    for (uint32_t i = 0; check->stats != NULL && i < all->count; i++) {
        const struct repair_node *node = all->all[i];
        struct finding f;

        if ((node->node != NULL && (node->node->up || node->node->away)) || node->last.absent == 0)
            continue;
        f = finding_of(FINDING_SERVER_DOWN, SEVERITY_AT_RISK, node->url);
        f.faults = FAULT_REPLICAS;
        finding_say(f.what, "The volume server %s is down.", node->url);
        say_remedy(check, NULL, &f);
        findings_add(check->out, &f);
    }
}

/* ---- racks and data centers ---- */

static bool runs(const struct data_node *n, const void *controller)
{
    return !node_health_is_unresponsive(n) || node_is_faulty(controller, n, NULL);
}

/* The census is empty unless several servers are offline. */
static struct rack_census take_census(const struct monitor *monitor)
{
    struct rack_census census = {0};
    uint32_t offline = 0;

    TOPOLOGY_FOREACH_NODE (n, monitor->topology)
        offline += is_offline(monitor->self, n) && !n->draining;
    if (offline > 1)
        (void)rack_census_take(monitor->topology, runs, monitor->controller, &census);
    return census;
}

/* A single server, and the whole cluster, have findings of their own. */
static bool is_lost(const struct rack_census *c, struct rack_range racks)
{
    uint32_t servers = 0;

    for (uint32_t i = racks.first; i < racks.end; i++) {
        if (c->racks[i].online > 0)
            return false;
        servers += c->racks[i].servers;
    }
    return servers > 1 && racks.end - racks.first < c->count;
}

/* The name of the lost data center or rack that the server is in, or "". */
static struct domain_name lost_domain_of(const struct rack_census *c, const struct data_node *n)
{
    if (!n->draining && is_lost(c, rack_census_find(c, n->data_center, "")))
        return rack_census_name(c, n->data_center, "");
    if (!n->draining && is_lost(c, rack_census_find(c, n->data_center, n->rack)))
        return rack_census_name(c, n->data_center, n->rack);
    return (struct domain_name){""};
}

static void add_absence(struct absence *sum, struct absence a)
{
    if (a.severity > sum->severity)
        sum->severity = a.severity;
    sum->since_s = max_u64(sum->since_s, a.since_s);
    sum->lacks_replicas |= a.lacks_replicas;
    sum->unreadable.needles += a.unreadable.needles;
    sum->unreadable.files += a.unreadable.files;
    sum->unreadable.has_s3_content |= a.unreadable.has_s3_content;
    sum->unreadable.has_fs_content |= a.unreadable.has_fs_content;
    sum->unreadable.has_journals |= a.unreadable.has_journals;
}

/* With the rack "", it reports the data center. */
static void report_domain(const struct cluster_check *check, const struct rack_census *c, const char *data_center, const char *rack)
{
    struct finding f = finding_of(FINDING_DOMAIN_DOWN, SEVERITY_AT_RISK, "");
    struct domain_name name = rack_census_name(c, data_center, rack);
    struct text_buffer servers = {0};
    struct absence sum = {0};
    uint32_t count = 0;

    TOPOLOGY_FOREACH_NODE (n, check->monitor->topology) {
        if (!is_offline(check->monitor->self, n) || n->draining || strcmp(n->data_center, data_center) != 0)
            continue;
        if (rack[0] != '\0' && strcmp(n->rack, rack) != 0)
            continue;
        add_absence(&sum, absence_of(check, n));
        if (count++ < NAMES_SHOWN)
            text_printf(&servers, "%s%s", count > 1 ? ", " : "", n->url);
    }
    if (count > NAMES_SHOWN)
        text_printf(&servers, " and %u more", count - NAMES_SHOWN);
    set_origin(&f, &name);
    finding_say(f.what, "The %s is down, with all its volume servers: %.*s.", name.text, (int)servers.len,
                servers.len > 0 ? servers.data : "");
    text_release(&servers);
    if (count == 0 || !describe_absence(check, &sum, &f))
        return;
    if (f.severity != SEVERITY_FINE)
        finding_say(f.advice, "Check its power and its network, and start its servers again.");
    if (check->stats != NULL && f.severity == SEVERITY_AT_RISK)
        finding_say(f.advice, "If they are permanently lost, run `dfs node rm -force` for each.");
    findings_add(check->out, &f);
}

static void report_domains(const struct cluster_check *check, const struct rack_census *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        const struct rack_tally *r = &c->racks[i];

        if (is_lost(c, r->site)) {
            if (i == r->site.first)
                report_domain(check, c, r->example->data_center, "");
        } else if (is_lost(c, (struct rack_range){i, i + 1})) {
            report_domain(check, c, r->example->data_center, r->example->rack);
        }
    }
}

static void claim_findings_about(const struct data_node *n, struct findings *all)
{
    for (struct finding *f = all->list; f < all->list + all->count; f++) {
        const char *place = f->origin[0] != '\0' ? f->origin : f->server;

        if (f->kind != FINDING_SERVER_DOWN && (strcmp(place, n->url) == 0 || strcmp(place, n->addr.host) == 0))
            set_origin(f, &n->health->lost_domain);
    }
}

void offline_servers_claim_findings(const struct cluster_check *check)
{
    TOPOLOGY_FOREACH_NODE (n, check->monitor->topology)
        if (is_offline(check->monitor->self, n) && n->health->lost_domain.text[0] != '\0')
            claim_findings_about(n, check->out);
}

/* ---- planned stops ---- */

static void report_planned_stops(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_FINE, "");
    struct planned_stop stop, last = {0};
    uint32_t count = 0;

    for (uint32_t cursor = 0; planned_stops_next(check->monitor->stops, &cursor, &stop); count++)
        if (stop.left_s > last.left_s)
            last = stop;
    if (count == 0)
        return;
    finding_say(f.what, "A stop of %s is planned, so its repair is suspended until %s.", last.server,
                phrase_time(check->now_s + last.left_s).text);
    if (count > 1)
        finding_say(f.what, "%s a planned stop too.", phrase_count(count - 1, "more server has", "more servers have").text);
    finding_say(f.advice, "To end it earlier: %s",
                advice_command("dfs ok-to-stop -cancel -master %s %s", check->monitor->self->address, last.server).text);
    findings_add(check->out, &f);
}

void check_offline_servers(const struct cluster_check *check)
{
    struct rack_census census = take_census(check->monitor);

    report_domains(check, &census);
    TOPOLOGY_FOREACH_NODE (n, check->monitor->topology) {
        if (!is_offline(check->monitor->self, n))
            continue;
        n->health->lost_domain = lost_domain_of(&census, n);
        report_down(check, n);
    }
    rack_census_release(&census);
    report_never_seen(check);
    report_planned_stops(check);
}
