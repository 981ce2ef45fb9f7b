/* Finds the node of a daemon, and puts the verdict on it into words. */
#include "master/sets/verdict.h"

#include <stdio.h>
#include <string.h>

#include "master/health/node_health.h"
#include "master/master.h"
#include "master/sets/session.h"
#include "master/sets/soft_state.h"

static bool runs(const struct data_node *n, enum own_daemon daemon, const char *address)
{
    return n->health != NULL && strcmp(n->health->daemons.addresses[daemon], address) == 0;
}

static bool has_master_that_is_up(const struct master_server *m, const struct data_node *n)
{
    const struct raft_view *view = raft_view(m->raft);
    char address[ADDR_TEXT_MAX];
    struct addr at;

    for (const struct raft_member *member = view->members; member < view->members + view->member_count; member++) {
        if (!member->up || addr_parse(bytes_str(member->address), &at) != 0)
            continue;
        addr_join(bytes_str(at.host), at.port, address);
        if (runs(n, OWN_MASTER, address))
            return true;
    }
    return false;
}

static bool is_lost(const struct controller *k, const struct data_node *n)
{
    const struct session *a = n->session;

    if (!n->keeps_sets || (a != NULL && (a->leaving || session_is_responsive(a))))
        return false;
    return k->ticked_ms >= max_u64(k->since_ms, a != NULL ? a->heartbeat_ms : 0) + SESSION_LOST_MS;
}

bool verdict_on_server(const struct master_server *m, const struct data_node *n, struct verdict *out)
{
    const char *why = session_why_excluded(n);

    if (!m->controller->rules || (why == NULL && !is_lost(m->controller, n)))
        return false;
    if (out == NULL)
        return true;
    *out = (struct verdict){.cause = why == NULL ? VERDICT_LOST : VERDICT_FAILED_WORK,
                            .is_running = why != NULL || has_master_that_is_up(m, n),
                            .is_excluded_from_writes = true};
    if (why != NULL && n->session->exclusion >= EXCLUSION_SLOW)
        out->cause = n->session->exclusion == EXCLUSION_SLOW ? VERDICT_SLOW : VERDICT_CLOCK;
    snprintf(out->node, sizeof out->node, "%s", n->url);
    snprintf(out->evidence, sizeof out->evidence, "%s", why != NULL ? why : "the leader does not hear its volume server");
    snprintf(out->remedy, sizeof out->remedy, "Fix that fault; the node then catches up by itself.");
    return true;
}

bool verdict_on_master(const struct master_server *m, const char *address, struct verdict *out)
{
    TOPOLOGY_FOREACH_NODE (n, &m->topology)
        if (runs(n, OWN_MASTER, address))
            return verdict_on_server(m, n, out);
    return false;
}

bool verdict_on_gateway(const struct master_server *m, const char *address, struct verdict *out)
{
    TOPOLOGY_FOREACH_NODE (n, &m->topology)
        if (runs(n, OWN_S3, address) || runs(n, OWN_FS, address))
            return verdict_on_server(m, n, out);
    return false;
}

bool verdict_next_lone_gateway(const struct master_server *m, uint32_t *cursor, struct verdict *out)
{
    (void)m, (void)cursor, (void)out;
    return false;
}

bool verdict_leader_is_cut_off(const struct master_server *m)
{
    uint32_t running = 0, lost = 0;

    TOPOLOGY_FOREACH_NODE (n, &m->topology) {
        bool is_heard = n->session != NULL && session_is_responsive(n->session);

        running += is_heard || has_master_that_is_up(m, n);
        lost += is_lost(m->controller, n) && has_master_that_is_up(m, n);
    }
    return m->controller->rules && 2 * lost > running;
}
