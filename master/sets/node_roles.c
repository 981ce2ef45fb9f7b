/* Maps daemons to the volume server of their process, and lists the faulty gateways and servers. */
#include "master/sets/node_roles.h"

#include <stdio.h>
#include <string.h>

#include "master/sets/links.h"

/* A holder renews several times within this time. */
#define CALLED_LATELY_MS 3500u
/* A node with a bad link is not heard all the time, and must not get partitions in the gaps. */
#define UNHEARD_MAX_MS   10000u

/* "" if the process has no such daemon. */
static const char *address_of(const struct data_node *n, enum own_daemon daemon)
{
    return n->health != NULL ? n->health->daemons.addresses[daemon] : "";
}

uint64_t node_roles_master_incarnation(const struct raft_view *view, const struct data_node *n)
{
    const char *address = address_of(n, OWN_MASTER);
    size_t length = strlen(address);

    for (const struct raft_member *m = view->members; length > 0 && m < view->members + view->member_count; m++)
        if (m->up && strncmp(m->address, address, length) == 0 && (m->address[length] == '\0' || m->address[length] == '.'))
            return m->incarnation;
    return 0;
}

bool node_roles_is_running(const struct session *session)
{
    const struct controller *controller = session->controller;
    const struct node_health *h = session->node->health;

    if (session->stream != NULL && controller->ticked_ms < session->heartbeat_ms + SESSION_SUSPECT_MS)
        return true;
    if (h == NULL || h->has_left)
        return false;
    if (node_health_passes_probes(session->node))
        return true;
    return h->master_incarnation != 0 &&
           h->master_incarnation == node_roles_master_incarnation(raft_view(controller->raft), session->node);
}

const struct session *node_roles_find(const struct controller *controller, enum own_daemon daemon, const char *address)
{
    if (address[0] == '\0')
        return NULL;
    TOPOLOGY_FOREACH_NODE (n, controller->topology)
        if (n->session != NULL && strcmp(address_of(n, daemon), address) == 0 && node_roles_is_running(n->session))
            return n->session;
    return NULL;
}

const struct linked_gateway *node_roles_faulty_gateway(const struct session *session)
{
    const struct gateway_links *all = &session->controller->gateways;

    for (enum gateway_service service = 0; session->controller->has_faulty_gateway && service < GATEWAY_SERVICES; service++) {
        const struct linked_gateway *g = gateway_links_find(all, address_of(session->node, daemon_of_service(service)));

        if (g != NULL && g->is_faulty)
            return g;
    }
    return NULL;
}

/* ---- the lists of faulty gateways ---- */

bool faulty_gateways_has(const struct faulty_gateways *f, const char *address)
{
    size_t length = strlen(address);

    for (const char *at = f->addresses; length > 0 && (at = strstr(at, address)) != NULL; at++)
        if ((at == f->addresses || at[-1] == ',') && (at[length] == '\0' || at[length] == ','))
            return true;
    return false;
}

bool node_roles_excludes_gateway(const struct controller *controller, enum gateway_service service, const char *address)
{
    return controller->faulty_gateways[service].are_excluded && faulty_gateways_has(&controller->faulty_gateways[service], address);
}

bool node_roles_was_faulty_lately(const struct session *session)
{
    return session->links.faulty_ms != 0 && session->controller->ticked_ms < session->links.faulty_ms + UNHEARD_MAX_MS;
}

/* Returns whether it has fitted. */
static bool append(char list[REGISTER_EXCLUDED_MAX], const char *address)
{
    size_t used = strlen(list);

    if (used + 1 + strlen(address) >= REGISTER_EXCLUDED_MAX)
        return false;
    snprintf(list + used, REGISTER_EXCLUDED_MAX - used, "%s%s", used > 0 ? "," : "", address);
    return true;
}

/* Returns whether it was added.  A gateway that does not fit keeps its partitions. */
static bool add_faulty(struct faulty_gateways *f, const char *address)
{
    return !faulty_gateways_has(f, address) && append(f->addresses, address);
}

/* Only servers that no assign names, or their ids would be replaced again and again.  Those that have ended must not fill the list.
 */
static void list_excluded_servers(struct controller *controller)
{
    controller->excluded_servers[0] = '\0';
    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
        const struct session *session = n->session;

        if (session == NULL || controller->is_cut_off || session->links.cause == VERDICT_NONE ||
            session->links.cause == VERDICT_SLOW || session->links.cause == VERDICT_CLOCK)
            continue;
        if (node_roles_was_faulty_lately(session) && (session->exclusion > EXCLUSION_TENTATIVE || session->silent || !n->up))
            (void)append(controller->excluded_servers, n->url);
    }
}

/* Leaves only those in the list that were excluded before. */
static void keep_excluded(struct faulty_gateways *f, const struct faulty_gateways *before)
{
    char listed[REGISTER_EXCLUDED_MAX], *rest = listed;

    memcpy(listed, f->addresses, sizeof listed);
    f->addresses[0] = '\0';
    for (const char *address; (address = strsep(&rest, ",")) != NULL;)
        if (faulty_gateways_has(before, address))
            (void)append(f->addresses, address);
}

/* If most gateways look faulty, the leader is the likelier cause, and the few others might be overloaded.  No further one is
 * excluded then. */
static void list_faulty(struct controller *controller, enum gateway_service service)
{
    struct faulty_gateways *f = &controller->faulty_gateways[service];
    const struct faulty_gateways before = *f;
    uint32_t faulty = 0, healthy = 0;

    f->addresses[0] = '\0';
    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
        const char *address = address_of(n, daemon_of_service(service));

        if (address[0] == '\0' || n->session == NULL)
            continue;
        if (!links_takes_all_roles(n->session))
            healthy += session_is_responsive(n->session);
        else if (node_roles_was_faulty_lately(n->session))
            faulty += add_faulty(f, address);
    }
    bool has_healthy = healthy > 0;

    FOREACH_GATEWAY (g, &controller->gateways) {
        if (g->service == service && g->is_faulty)
            (void)add_faulty(f, g->address);
        has_healthy |= g->service == service && linked_gateway_is_healthy(g, controller->ticked_ms);
    }
    has_healthy |=
        f->called_ms != 0 && controller->ticked_ms < f->called_ms + CALLED_LATELY_MS && !faulty_gateways_has(f, f->last_caller);
    bool are_too_many = faulty > max_u64(healthy, 1);

    f->are_excluded = has_healthy && (!are_too_many || before.are_excluded) && !controller->is_cut_off;
    if (f->are_excluded && are_too_many)
        keep_excluded(f, &before);
}

static void count_gateways_of_nodes(struct controller *controller, enum gateway_service service)
{
    struct gateway_census *census = &controller->gateways.census[service];

    census->running = census->ended = 0;
    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
        if (n->session == NULL || address_of(n, daemon_of_service(service))[0] == '\0')
            continue;
        if (node_roles_is_running(n->session))
            census->running++;
        else
            census->ended++;
    }
}

void node_roles_review_gateways(struct controller *controller)
{
    FOREACH_GATEWAY (g, &controller->gateways) {
        const struct session *session = node_roles_find(controller, daemon_of_service(g->service), g->address);
        bool is_blamed_for_gateway =
            session != NULL && session->links.cause == VERDICT_FAILED_WORK && session->links.blamed_ms == 0;

        g->is_on_faulty_node = session != NULL && links_takes_all_roles(session) && !is_blamed_for_gateway;
        g->is_excused = session != NULL && links_excuses(session);
        if (session == NULL && g->shares_process) /* it has ended with its node, unless it calls again */
            gateway_links_forget_verdict(g);
        g->shares_process = session != NULL;
        if (session == NULL)
            continue;
        gateway_links_note_call(&controller->gateways, g->service, g->address, 0, controller->ticked_ms);
        if (session->node->started_ms > g->hold_down.failed_ms)
            g->hold_down = (struct hold_down){0};
    }
    for (enum gateway_service service = 0; service < GATEWAY_SERVICES; service++)
        count_gateways_of_nodes(controller, service);
    gateway_links_review(&controller->gateways, controller->ticked_ms);
    controller->has_faulty_gateway = false;
    FOREACH_GATEWAY (g, &controller->gateways)
        controller->has_faulty_gateway |= g->is_faulty;
    for (enum gateway_service service = 0; service < GATEWAY_SERVICES; service++)
        list_faulty(controller, service);
    list_excluded_servers(controller);
}
