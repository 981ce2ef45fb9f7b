/* The request by which `dfs join` learns whether the cluster has reached a new node.  It looks at the probes
 * (master/heartbeat/probes.h) and at the Raft members, and connects to the peer ports of the node's gateways.  While something
 * fails it responds with 503 and the cause, so the command repeats the request, and prints the last cause. */
#include "master/api/master_req.h"
#include "master/health/monitor.h"
#include "master/raft/members.h"
#include "master/sets/leader_check.h"
#include "master/sets/node_health.h"
#include "master/sets/port_check.h"

#define CONNECT_MS 2000u

/* A server of 0.9.0 gives only the origin. */
static bool names(const struct finding *f, const struct data_node *n)
{
    return f != NULL && (strcmp(f->peer, n->url) == 0 || strcmp(f->origin, n->url) == 0);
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

static void on_connected(void *arg, struct port_states result)
{
    struct master_api *api = arg;
    struct data_node *n = topology_node_at(api->topology, bytes_str(api->reach.server));

    if (n != NULL && n->health != NULL)
        n->health->probe.has_reached[api->reach.gateway] = ports_work(result);
    port_check_free(api->reach.check);
    api->reach.check = NULL;
}

/* Returns the first peer port of n's gateways that has not accepted a connection yet, or 0.  It tries that port, unless another
 * is being tried. */
static uint16_t try_gateways(struct master_api *api, const struct data_node *n)
{
    for (enum own_daemon gateway = OWN_S3; gateway <= OWN_FS; gateway++) {
        struct addr listed, at = n->reach;

        if (n->health->probe.has_reached[gateway] || addr_parse(bytes_str(n->health->daemons.addresses[gateway]), &listed) != 0)
            continue;
        at.port = listed.port;
        if (api->reach.check == NULL &&
            port_check_start_connect(api->loop, &at, CONNECT_MS, on_connected, api, &api->reach.check) == 0) {
            memcpy(api->reach.server, n->url, sizeof api->reach.server);
            api->reach.gateway = gateway;
        }
        return listed.port;
    }
    return 0;
}

static void judge_node(struct master_req *q, const struct data_node *n)
{
    struct master_api *api = q->api;
    uint16_t gateway_port = try_gateways(api, n);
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
    else if (gateway_port != 0)
        http_reply_error(q->http, 503, "The leader cannot connect to port %u of %s.", gateway_port, n->addr.host);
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
