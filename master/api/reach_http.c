/* The request by which `dfs join` learns whether the cluster has reached a new node.  It looks at the probes
 * (master/heartbeat/probes.h) and at the Raft members.  While something fails it responds with 503 and the cause, so the command
 * repeats the request, and prints the last cause. */
#include <stdio.h>

#include "master/api/master_req.h"
#include "master/health/monitor.h"
#include "master/raft/members.h"
#include "master/sets/leader_check.h"
#include "master/sets/node_health.h"

static bool names(const struct finding *f, const struct data_node *n)
{
    char name[ADDR_TEXT_MAX + 3];

    snprintf(name, sizeof name, " %s (", n->url);
    return f != NULL && strstr(f->what, name) != NULL;
}

/* A failed probe between n and a peer, or NULL.  A peer that the leader does not reach either says nothing about n.  A finding
 * names its first peer, and has an origin if there is no other. */
static const struct finding *find_failed_link(const struct master_api *api, const struct data_node *n)
{
    const struct finding *own = node_health_unreached_peers(n);
    uint32_t closed = 0;
    bool names_closed = false;

    TOPOLOGY_FOREACH_NODE (peer, api->topology) {
        enum probe_outcome outcome = node_health_probe_outcome(api->self, peer);
        const struct finding *f = outcome == PROBES_OF_PEERS_FAIL ? node_health_unreached_peers(peer) : NULL;

        if (names(f, n))
            return f;
        closed += outcome == PROBES_OF_LEADER_FAIL;
        names_closed |= outcome == PROBES_OF_LEADER_FAIL && names(own, peer);
    }
    return names_closed && (own->origin[0] != '\0' || closed > 1) ? NULL : own;
}

static void judge_node(struct master_req *q, const struct data_node *n)
{
    const struct master_api *api = q->api;
    const char *master = n->health->daemons.addresses[OWN_MASTER];
    const struct raft_member *member = member_named(raft_view(api->raft), master);
    const struct finding *link = find_failed_link(api, n);
    enum probe_outcome outcome = node_health_probe_outcome(api->self, n);

    if (outcome == PROBES_OF_LEADER_FAIL)
        http_reply_error(q->http, 503, "The leader cannot call port %u of %s.", n->ping_fails ? n->addr.grpc_port : n->addr.port,
                         n->addr.host);
    else if (outcome == PROBES_PENDING || node_health_awaits_probes(api->loop, api->self, api->topology))
        http_reply_error(q->http, 503, "The probes between the servers have not ended.");
    else if (link != NULL)
        http_reply_error(q->http, 503, "%s", link->what);
    else if (master[0] != '\0' && (member == NULL || !member->up))
        http_reply_error(q->http, 503, "The master %s and the leader do not reach each other at their Raft ports.", master);
    else if (master[0] != '\0' && !leader_check_reaches(api->monitor->leader_check, member))
        http_reply_error(q->http, 503, "The leader cannot call the HTTP or gRPC port of the master %s.", member->address);
    else
        http_reply_empty(q->http, 204);
}

void master_node_reach(struct master_req *q)
{
    struct bytes url = http_params_get(&q->params, "server");
    const struct data_node *n = topology_node_at(q->api->topology, url);

    if (url.n == 0)
        http_reply_error(q->http, 400, "server is required");
    else if (n != NULL && data_node_is_rejected(n, loop_now_ms(q->api->loop)))
        http_reply_error(q->http, 503, "The leader rejects it: %s.", n->rejection);
    else if (n == NULL || !node_health_is_current(n))
        http_reply_error(q->http, 503, "It has not registered at the gRPC port of the leader %s.", q->api->self->address);
    else
        judge_node(q, n);
}
