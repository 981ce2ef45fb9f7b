/* Puts the results of links.c and gateway_links.c into words, for the roles and the status. */
#include "master/sets/verdict.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "master/sets/links.h"
#include "master/sets/node_health.h"
#include "master/sets/node_roles.h"
#include "net/health/certificate.h"
#include "net/http/http_util.h"

#define CPU_NOTE_MS    15000u /* for which a health report tells the present shortage of a node */
#define SAY(text, ...) (void)snprintf((text), sizeof(text), __VA_ARGS__)

static void describe_evidence(const struct evidence *e, struct verdict *out)
{
    evidence_describe(e, out->evidence, sizeof out->evidence);
    SAY(out->remedy, "%s", evidence_remedy(e));
}

static void describe_hold_down(const struct hold_down *h, const struct evidence *e, struct verdict *out)
{
    char last[VERDICT_TEXT_MAX - 128] = "it has stopped responding";

    if (e->callee[0] != '\0')
        evidence_describe(e, last, sizeof last);
    SAY(out->evidence, "it has failed again and again, and must first work for %" PRIu32 " s (the last report: %s)",
        h->time_ms / 1000, last);
    SAY(out->remedy, "If this recurs, check the network link of that node for lost packets and interruptions.");
}

static void describe_gateway(const struct linked_gateway *g, struct verdict *out)
{
    out->cause = g->hold_down.is_failing || g->hold_down.time_ms == 0 ? VERDICT_FAILED_WORK : VERDICT_HELD_DOWN;
    if (out->cause == VERDICT_FAILED_WORK)
        describe_evidence(&g->evidence, out);
    else
        describe_hold_down(&g->hold_down, &g->evidence, out);
}

static void describe_loss(const struct session *session, struct verdict *out)
{
    if (session->links.evidence.is_current) {
        describe_evidence(&session->links.evidence, out);
        return;
    }
    if (session->silent)
        SAY(out->evidence, "the leader gets no response from its port %u", session->node->addr.grpc_port);
    else
        SAY(out->evidence, "the heartbeats of its volume server do not arrive at the leader's port %s",
            strrchr(session->controller->self->grpc_address, '.') + 1);
    SAY(out->remedy, "Check the firewalls, the network link and the MTU of that node, and see its log.");
}

/* Names a shortage of CPU time that may explain the verdict.  Heartbeats tell only an acute one, and the health report any that
 * lasts.  The usual remedy stays for slow disks, and for a node that is long unheard. */
static void blame_cpu(const struct session *session, struct verdict *out)
{
    const struct server_links *l = &session->links;
    const struct node_health *h = session->node->health;
    bool is_short = l->is_short_of_cpu, is_recent = h != NULL && session->controller->ticked_ms < h->report_ms + CPU_NOTE_MS;
    bool has_other_cause = l->evidence.is_current && !links_is_lateness(l->evidence.kind, l->evidence.detail);

    for (uint32_t i = 0; h != NULL && i < h->count; i++)
        is_short |= h->list[i].kind == FINDING_OTHER && strstr(h->list[i].what, " is short of CPU time: ") != NULL;
    if (!is_short || has_other_cause || l->cause == VERDICT_OWN_FAULT || l->cause == VERDICT_CLOCK)
        return;
    size_t kept = l->cause == VERDICT_SLOW || (l->cause == VERDICT_LOST && !is_recent) ? strlen(out->remedy) : 0;

    (void)snprintf(out->remedy + kept, sizeof out->remedy - kept,
                   "%sThat node is short of CPU time, which may be the cause. Give it more, or lower its load.", kept ? " " : "");
}

static void describe_server(const struct session *session, struct verdict *out)
{
    const struct server_links *l = &session->links;
    const struct linked_gateway *g = node_roles_faulty_gateway(session);

    if (l->cause == VERDICT_LOST) {
        describe_loss(session, out);
    } else if (l->cause == VERDICT_OWN_FAULT) {
        SAY(out->evidence, "%s", l->own_fault);
        SAY(out->remedy, l->says_expired ? CERTIFICATE_ADVICE : "See the log of that node. Fix that fault, or restart the node.");
    } else if (l->cause == VERDICT_SLOW) {
        SAY(out->evidence, "its disks are much slower than those of its peers");
        SAY(out->remedy, "Check the disks of that node.");
    } else if (l->cause == VERDICT_CLOCK) {
        SAY(out->evidence, "its clock is wrong");
        SAY(out->remedy, "Correct the clock of that node.");
    } else if (l->cause == VERDICT_HELD_DOWN) {
        describe_hold_down(&l->hold_down, &l->evidence, out);
    } else if (l->blamed_ms == 0 && g != NULL) {
        describe_gateway(g, out);
    } else if (l->evidence.callee[0] != '\0') {
        describe_evidence(&l->evidence, out);
    } else {
        SAY(out->evidence, "its work with other nodes fails");
        SAY(out->remedy, "See the log of that node.");
    }
    blame_cpu(session, out);
}

/* Such a node is often not heard for some seconds, which then does not mean that it has stopped. */
static bool is_unsteady(const struct session *session)
{
    const struct server_links *l = &session->links;

    return hold_down_is_on(&l->hold_down, session->controller->ticked_ms) ||
           (l->evidence.is_current && l->evidence.kind == DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_PACKET_LOSS);
}

bool verdict_on_server(const struct controller *controller, const struct data_node *n, struct verdict *out)
{
    const struct session *session = n->session;

    if (session == NULL || session->links.cause == VERDICT_NONE)
        return false;
    if (out == NULL)
        return true;
    *out = (struct verdict){.cause = session->links.cause,
                            .is_running =
                                node_roles_is_running(session) || (is_unsteady(session) && node_roles_was_faulty_lately(session)),
                            .is_excluded_from_writes = session->exclusion != EXCLUSION_NONE || !session_is_responsive(session)};
    SAY(out->node, "%s", n->url);
    describe_server(session, out);
    for (enum gateway_service s = 0; n->health != NULL && s < GATEWAY_SERVICES; s++)
        out->has_given_up_partitions |=
            node_roles_excludes_gateway(controller, s, n->health->daemons.addresses[daemon_of_service(s)]);
    return true;
}

bool node_is_faulty(const struct controller *controller, const struct data_node *n, struct verdict *out)
{
    struct verdict v;

    if (!verdict_on_server(controller, n, &v) || !v.is_running)
        return false;
    if (out != NULL)
        *out = v;
    return true;
}

bool verdict_on_master(const struct controller *controller, const char *address, struct verdict *out)
{
    const struct session *session = node_roles_find(controller, OWN_MASTER, address);

    return session != NULL && links_takes_all_roles(session) && verdict_on_server(controller, session->node, out);
}

bool verdict_finds_master_unsteady(const struct controller *controller, const char *address)
{
    const struct session *session = node_roles_find(controller, OWN_MASTER, address);

    return session != NULL && session->links.cause != VERDICT_NONE && is_unsteady(session);
}

bool verdict_master_loses_large_packets(const struct controller *controller, const char *address)
{
    const struct session *session = node_roles_find(controller, OWN_MASTER, address);

    return session != NULL && controller->ticked_ms < session->links.large_loss_until_ms;
}

bool verdict_excuses_master(const struct controller *controller, const char *address)
{
    const struct session *session = node_roles_find(controller, OWN_MASTER, address);

    return session != NULL && links_excuses(session) && !verdict_master_loses_large_packets(controller, address);
}

static bool verdict_on_lone_gateway(const struct controller *controller, const struct linked_gateway *g, struct verdict *out)
{
    if (g == NULL || !g->is_faulty)
        return false;
    if (out == NULL)
        return true;
    *out = (struct verdict){.is_running = true,
                            .has_given_up_partitions = node_roles_excludes_gateway(controller, g->service, g->address)};
    SAY(out->node, "%s", g->address);
    describe_gateway(g, out);
    return true;
}

bool verdict_on_gateway(const struct controller *controller, const char *address, struct verdict *out)
{
    for (enum gateway_service service = 0; service < GATEWAY_SERVICES; service++) {
        const struct session *session = node_roles_find(controller, daemon_of_service(service), address);

        if (session != NULL && verdict_on_server(controller, session->node, out))
            return true;
    }
    return verdict_on_lone_gateway(controller, gateway_links_find(&controller->gateways, address), out);
}

bool verdict_next_lone_gateway(const struct controller *controller, uint32_t *cursor, struct verdict *out)
{
    while (*cursor < controller->gateways.count) {
        const struct linked_gateway *g = &controller->gateways.gateways[(*cursor)++];

        if (g->is_faulty && node_roles_find(controller, daemon_of_service(g->service), g->address) == NULL)
            return verdict_on_lone_gateway(controller, g, out);
    }
    return false;
}

void verdict_list_excluded_servers(const struct controller *controller, char urls[REGISTER_EXCLUDED_MAX])
{
    (void)snprintf(urls, REGISTER_EXCLUDED_MAX, "%s", controller->excluded_servers);
}

uint64_t verdict_id_recall(const struct controller *controller)
{
    return controller->topology->nodes_slow > 0 ? controller->id_recall : 0;
}

bool verdict_hears_of_blocked_master(const struct topology *t)
{
    TOPOLOGY_FOREACH_NODE (n, t)
        if (n->up && n->session != NULL && n->session->links.says_blocked)
            return true;
    return false;
}

bool verdict_leader_is_cut_off(const struct controller *controller)
{
    return controller->is_cut_off;
}

/* ---- evidence from outside this directory ---- */

void verdict_note_health_report(const struct raft_cluster *raft, struct data_node *n)
{
    uint64_t incarnation = node_roles_master_incarnation(raft_view(raft), n);

    n->health->has_left = false;
    if (incarnation != 0) /* Raft may count that master as down for a moment */
        n->health->master_incarnation = incarnation;
}

void verdict_note_leave(struct data_node *n)
{
    if (n->health != NULL)
        n->health->has_left = true;
}

int verdict_take_gateway_report(struct controller *controller, const struct http_params *params)
{
    return controller->rules ? gateway_links_take_report(&controller->gateways, params, loop_now_ms(controller->loop)) : 0;
}

bool verdict_admits_holder(struct controller *controller, enum journal_kind kind, const char *address, uint32_t known,
                           char excluded[REGISTER_EXCLUDED_MAX])
{
    enum gateway_service service = kind == JOURNAL_KIND_FS ? SERVICE_FS : SERVICE_S3;
    struct faulty_gateways *f = &controller->faulty_gateways[service];

    if (!journal_kind_is_map(kind) || strncmp(address, TOOL_ADDRESS_PREFIX, strlen(TOOL_ADDRESS_PREFIX)) == 0)
        return true;
    gateway_links_note_call(&controller->gateways, service, address, known, loop_now_ms(controller->loop));
    (void)snprintf(excluded, REGISTER_EXCLUDED_MAX, "%s", f->are_excluded ? f->addresses : "");
    if (faulty_gateways_has(f, address))
        return !f->are_excluded;
    SAY(f->last_caller, "%s", address);
    f->called_ms = loop_now_ms(controller->loop);
    return true;
}
