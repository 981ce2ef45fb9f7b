/* Words the verdicts, and decides which other findings are their consequences. */
#include "master/health/faulty_nodes.h"

#include <stdio.h>
#include <string.h>

#include "master/admin/stop_targets.h"
#include "master/raft/members.h"
#include "master/sets/node_health.h"
#include "net/health/events.h"

/* The other nodes recover within seconds of a verdict, so a failure that begins this much later has another cause. */
#define AFTERMATH_S 60u

bool node_is_faulty_but_heard(const struct controller *controller, const struct data_node *n)
{
    struct verdict v;

    return node_is_faulty(controller, n, &v) && v.cause != VERDICT_LOST;
}

/* Whether the address, or the host, belongs to the node.  Of several servers on one host, each has only its own process. */
static bool is_on_node(const struct topology *t, const struct data_node *n, const char *place)
{
    if (strcmp(place, n->url) == 0)
        return true;
    if (strcmp(place, n->addr.host) != 0 && !address_is_on(place, n->addr.host))
        return false;
    for (size_t i = 0; n->health != NULL && i < OWN_DAEMONS; i++)
        if (strcmp(place, n->health->daemons.addresses[i]) == 0)
            return true;
    TOPOLOGY_FOREACH_NODE (other, t)
        if (other != n && other->up && strcmp(other->addr.host, n->addr.host) == 0)
            return false;
    return true;
}

/* ---- the verdicts ---- */

static void say_roles(const struct verdict *v, struct finding *f)
{
    if (v->is_excluded_from_writes)
        finding_say(f->doing, "The volume server %s is excluded from writes.", v->node);
    else
        finding_say(f->doing, "Its volume server stays in use, because clients need it: the others cannot take over.");
    if (v->has_given_up_partitions)
        finding_say(f->doing, "Its gateways have given up their partitions.");
    if (v->cause == VERDICT_HELD_DOWN)
        finding_say(f->doing, "It returns by itself once it has worked for its hold-down time, which doubles with each relapse.");
}

bool faulty_node_describe(const struct cluster_check *check, const struct data_node *n, struct finding *f)
{
    struct verdict v;

    if (!node_is_faulty(check->monitor->controller, n, &v))
        return false;
    if (check->is_cut_off) {
        finding_say(f->what, "The leader cannot work with the volume server %s, which is running.", n->url);
        return true;
    }
    f->is_faulty_node = true;
    f->follows = FAULT_CLOCK;
    if (v.is_excluded_from_writes)
        f->faults |= FAULT_EXCLUDED | FAULT_REPLICAS;
    finding_say(f->advice, "%s", v.remedy);
    if (v.cause == VERDICT_SLOW || v.cause == VERDICT_CLOCK) { /* the finding about the disk or the clock is the cause */
        f->follows |= FAULT_SLOW;
        finding_say(f->what, "The volume server %s is excluded from writes, because %s.", n->url, v.evidence);
        return true;
    }
    f->faults |= FAULT_NODE | (v.is_excluded_from_writes ? FAULT_DOWN : 0);
    finding_say(f->what, "The node %s is %s, because %s.", n->url, v.cause == VERDICT_HELD_DOWN ? "held down" : "faulty",
                v.evidence);
    say_roles(&v, f);
    return true;
}

static void report_gateway(const struct cluster_check *check, const struct verdict *v)
{
    struct finding f = finding_of(FINDING_OTHER, SEVERITY_AT_RISK, v->node);

    f.is_faulty_node = true;
    f.faults = FAULT_NODE;
    finding_say(f.what, "The gateway %s is faulty, because %s.", v->node, v->evidence);
    if (v->has_given_up_partitions)
        finding_say(f.doing, "It has given up its partitions.");
    else
        finding_say(f.doing, "It keeps its partitions, because clients need it: no healthy gateway can take them over.");
    finding_say(f.advice, "%s", v->remedy);
    findings_add(check->out, &f);
}

/* It is as severe as the worst finding, because this leader cannot tell which of them are true. */
static void report_cut_off(const struct cluster_check *check)
{
    const char *self = check->monitor->self->address;
    struct finding f =
        finding_of(FINDING_MASTERS, check->out->verdict != SEVERITY_FINE ? check->out->verdict : SEVERITY_AT_RISK, self);

    f.is_faulty_node = true;
    f.faults = FAULT_NODE;
    finding_say(f.what,
                "The leader %s is probably the faulty node, because it does not hear most of the volume servers, although "
                "they are running.",
                self);
    finding_say(f.doing, "It transfers leadership if another master can take over. Until then, this report shows only its view.");
    finding_say(f.advice, "Check the firewall, the MTU and the keys of %s, and that the others reach its gRPC port.", self);
    findings_add(check->out, &f);
}

static void say_count(struct findings *all)
{
    for (struct finding *f = all->list; all->faulty_nodes > 1 && f < all->list + all->count; f++)
        if ((f->faults & FAULT_NODE) != 0)
            finding_say(f->what, "In all, %u nodes look faulty, so the fault may be in something that they share.",
                        all->faulty_nodes);
}

void check_faulty_nodes(const struct cluster_check *check)
{
    struct verdict v;

    if (check->is_cut_off) {
        report_cut_off(check);
        return;
    }
    TOPOLOGY_FOREACH_NODE (n, check->monitor->topology) {
        if (node_health_is_unresponsive(n) || !node_is_faulty(check->monitor->controller, n, NULL))
            continue;
        struct finding f = finding_of(FINDING_OTHER, SEVERITY_AT_RISK, n->url);

        (void)faulty_node_describe(check, n, &f);
        findings_add(check->out, &f);
    }
    for (uint32_t cursor = 0; verdict_next_lone_gateway(check->monitor->controller, &cursor, &v);)
        report_gateway(check, &v);
    say_count(check->out);
}

/* ---- their consequences ---- */

/* What fails at healthy nodes too, until they have stopped using the faulty one. */
static bool is_aftermath(const struct finding *f, const struct finding *verdict)
{
    bool is_stall = f->kind == FINDING_FAILING_REQUESTS || f->kind == FINDING_S3_UNSERVED || f->kind == FINDING_FS_UNSERVED;

    return is_stall && f->since_s + AFTERMATH_S >= verdict->since_s && f->since_s <= verdict->since_s + AFTERMATH_S;
}

/* What a leader concludes from the silence of others. */
static bool rests_on_silence(const struct finding *f)
{
    static const bool kinds[FINDING_KINDS] = {
        [FINDING_DOMAIN_DOWN] = true,      [FINDING_SERVER_DOWN] = true, [FINDING_UNREACHABLE] = true, [FINDING_UNREADABLE] = true,
        [FINDING_UNDER_REPLICATED] = true, [FINDING_FEW_SHARDS] = true,  [FINDING_DEGRADED] = true,    [FINDING_NO_WRITES] = true,
        [FINDING_VDISK_WAITING] = true,    [FINDING_VDISK_LEASE] = true, [FINDING_S3_UNSERVED] = true, [FINDING_S3_WAITING] = true,
        [FINDING_FS_UNSERVED] = true,      [FINDING_FS_WAITING] = true,  [FINDING_MASTERS] = true,     [FINDING_PLACEMENT] = true,
        [FINDING_FAILING_REQUESTS] = true, [FINDING_UNKNOWN] = true,
    };

    return kinds[f->kind] || (f->kind == FINDING_DIRECTORY_MISSING && f->server[0] == '\0');
}

static bool is_claimed_by(const struct cluster_check *check, const struct finding *verdict, const struct data_node *n,
                          const struct finding *f)
{
    const struct topology *t = check->monitor->topology;

    if (check->is_cut_off)
        return rests_on_silence(f);
    if (check->out->faulty_nodes == 1 && is_aftermath(f, verdict))
        return true;
    if (n == NULL || !finding_can_follow(f, FAULT_NODE))
        return false;
    if (f->kind == FINDING_UNREACHABLE && (strcmp(f->server, n->url) == 0 || is_on_node(t, n, check->monitor->self->address)))
        return true; /* its own complaint, as a volume server or as the leader */
    return is_on_node(t, n, finding_place(f));
}

/* Writes also fail on a disk that hangs.  The finding about that disk is then the better explanation. */
static void yield_to_failed_disk(const struct findings *all, struct finding *verdict)
{
    const struct finding *disk = findings_find(all, FINDING_DISK_FAILED, verdict->server);

    if (disk != NULL && disk->since_s + AFTERMATH_S >= verdict->since_s)
        verdict->follows |= FAULT_DISK;
}

void faulty_nodes_claim_findings(const struct cluster_check *check)
{
    struct findings *all = check->out;

    for (struct finding *verdict = all->list; verdict < all->list + all->count; verdict++) {
        if ((verdict->faults & FAULT_NODE) == 0)
            continue;
        const struct data_node *n = topology_node_at(check->monitor->topology, bytes_str(verdict->server));

        yield_to_failed_disk(all, verdict);
        for (struct finding *f = all->list; f < all->list + all->count; f++)
            if (!f->is_faulty_node && is_claimed_by(check, verdict, n, f))
                finding_follows_server(f, f->follows | FAULT_NODE, verdict->server);
    }
}

/* The notices stay, because they may name a wrong key or a port. */
static void reword_masters(const struct raft_view *v, struct finding *f)
{
    char what[FINDING_TEXT_MAX] = "";

    for (const struct raft_member *m = v->members; m < v->members + v->member_count; m++)
        if (!m->up)
            finding_say(what, "The leader has not heard the master %s since %s.", master_name(m->address).text,
                        phrase_time(m->down_since_s).text);
    if (what[0] != '\0')
        memcpy(f->what, what, sizeof what);
    for (uint32_t i = 0; i < v->notice_count; i++)
        finding_say(f->advice, "%s", v->notices[i]);
}

/* Whether it is the result of the other masters' checks of the faulty node's master. */
static bool is_about_ports_of(const struct cluster_check *check, const struct finding *verdict, const struct finding *f)
{
    const struct data_node *n = topology_node_at(check->monitor->topology, bytes_str(verdict->server));

    if (f->kind != FINDING_UNREACHABLE || member_named(raft_view(check->monitor->raft), f->server) == NULL)
        return false;
    return n != NULL ? is_on_node(check->monitor->topology, n, f->server) : strcmp(f->server, verdict->server) == 0;
}

/* A volume server's own report begins with its name, and the leader's report about it does not. */
static bool is_complaint_of(const struct finding *verdict, const struct finding *f)
{
    return f->kind == FINDING_UNREACHABLE && strcmp(f->server, verdict->server) == 0 &&
           strncmp(f->what, f->server, strlen(f->server)) == 0;
}

static void reword(const struct cluster_check *check, struct finding *verdict, struct finding *f)
{
    bool has_own_remedy = f->kind == FINDING_DEGRADED || f->kind == FINDING_NO_WRITES || f->kind == FINDING_OTHER ||
                          f->kind == FINDING_S3_WAITING || f->kind == FINDING_FS_WAITING;

    if (is_about_ports_of(check, verdict, f)) {
        if (verdict->kind != FINDING_OTHER) /* the verdict knows only of a silence */
            finding_say(verdict->what, "%s", f->what);
        return;
    }
    if (check->is_cut_off)
        f->doing[0] = '\0';
    if (check->is_cut_off || !has_own_remedy)
        f->advice[0] = '\0';
    if (f->kind == FINDING_MASTERS && f->server[0] == '\0' && f->severity != SEVERITY_FINE && !check->is_cut_off)
        reword_masters(raft_view(check->monitor->raft), f);
    if (is_complaint_of(verdict, f)) {
        f->what[0] = '\0';
        finding_say(f->what, "Because of its fault, %s cannot reach the volume servers of other nodes.", f->server);
    }
}

static void say_why_tolerated(const struct findings *all, struct finding *f)
{
    if (all->faulty_nodes == 0)
        finding_say(f->doing, "No node has been found to be worse than the others, so all stay in use.");
    else
        finding_say(f->doing, "So a second node looks faulty. It stays in use while clients would fare worse without it.");
}

void faulty_nodes_reword_findings(const struct cluster_check *check)
{
    struct findings *all = check->out;

    for (struct finding *f = all->list; f < all->list + all->count; f++) {
        const struct finding *cause = findings_cause_of(all, f);

        if (cause != NULL && (cause->faults & FAULT_NODE) != 0)
            reword(check, &all->list[cause - all->list], f);
        else if (cause == NULL && f->kind == FINDING_UNREACHABLE && f->doing[0] == '\0')
            say_why_tolerated(all, f);
    }
}

/* ---- lists of nodes ---- */
