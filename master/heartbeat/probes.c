/* Probes the gRPC and HTTP ports of volume servers, and chooses the peers that each of them probes. */
#include "master/heartbeat/probes.h"

#include <stdio.h>

#include "master/heartbeat/heartbeat.h"
#include "master/raft/raft_cluster.h"
#include "master/sets/node_health.h"
#include "master/sets/verdict.h"
#include "master/topology/placement.h"
#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/health/peer_probe.h"
#include "net/http/http_client.h"
#include "net/pb/master.pb-c.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/log.h"
#include "net/tls/encryption.h"

#define PING_EVERY_MS 2000u
#define PING_DEADLINE_MS 3000u
/* One failure may be a connection to a process that has restarted since. */
#define PING_FAILURES 2u
/* No assign gives out this key (SEQUENCER_KEY_END), so the sample token opens no file. */
#define SAMPLE_FILE "4294967295,fffffffffffffff000000001"
#define NODES_PER_RUN 256u
#define NODES_PER_STEP       16u
/* Each HTTP probe opens a connection, so a larger cluster relies on the probes between its servers. */
#define HTTP_PROBE_NODES_MAX 256u
#define HTTP_PROBE_EVERY_MS 3500u
/* In a larger cluster a server's peers are chosen among this many that follow it in the topology. */
#define PEER_CANDIDATES 128u

/* ---- from the leader to a server ---- */

static void on_ping(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    const VolumeServerPb__PingResponse *r = (const VolumeServerPb__PingResponse *)response;
    struct data_node *n = arg;
    struct node_probe *p = &n->health->probe;

    p->running = false;
    if (p->discard || status == GRPC_CANCELLED)
        return;
    p->is_lost = status == GRPC_DEADLINE_EXCEEDED || status == GRPC_UNAVAILABLE;
    if (status == GRPC_OK || status == GRPC_UNIMPLEMENTED) {
        if (n->ping_fails) {
            log_info("volume server %s is reachable again", n->url);
            data_node_allocation_worked(n);
        }
        n->ping_fails = false;
        snprintf(p->token_error, sizeof p->token_error, "%s", r != NULL ? r->token_error : "");
        p->responded = true;
        p->implements_ping = status == GRPC_OK;
        p->failures = 0;
        return;
    }
    snprintf(p->error, sizeof p->error, "%s %.*s", grpc_status_name(status), BYTES_SHOWN(message, 120));
    if (++p->failures < PING_FAILURES) {
        p->due_ms = 0;
    } else if (!n->ping_fails) {
        log_warning("volume server %s is unreachable at its gRPC port %u: %s", n->url, n->addr.grpc_port, p->error);
        n->ping_fails = true;
    }
}

static void ping(struct heartbeats *heartbeats, struct data_node *n)
{
    VolumeServerPb__PingRequest request = VOLUME_SERVER_PB__PING_REQUEST__INIT;
    struct node_probe *p = &n->health->probe;
    char file[] = SAMPLE_FILE, token[JWT_TEXT_MAX];
    struct token_grant grant = {.use = TOKEN_WRITE, .file = bytes_str(file), .count = 1, .longer_s = PING_DEADLINE_MS / 1000,
                                .no_manifest = true, .no_chunks = true};
    struct grpc_channel *channel;
    int rc;

    token_issue(&grant, token);
    request.sample_file = file;
    request.sample_token = token;
    /* A connection that lost packets may stay silent long after the network is back. */
    if (n->ping_fails && n->channel != NULL && grpc_channel_is_idle(n->channel))
        data_node_hang_up(n);
    p->discard = false;
    rc = master_leads(heartbeats->self) ? data_node_leader_channel(n, heartbeats->loop, &channel)
                                        : data_node_channel(n, heartbeats->loop, &channel);
    if (rc == 0)
        rc = grpc_unary(channel, "/volume_server_pb.VolumeServer/Ping", &request.base, &volume_server_pb__ping_response__descriptor,
                        PING_DEADLINE_MS, on_ping, n);
    p->running = rc == 0;
    if (rc != 0)
        on_ping(n, GRPC_UNAVAILABLE, bytes_str(n->reachable ? "the call cannot be started" : "its name does not resolve"), NULL);
}

/* Any response counts as success: a server reports its own faults. */
static void on_http_response(void *arg, struct http_call *, int rc, int)
{
    struct data_node *n = arg;
    struct node_probe *p = &n->health->probe;

    p->http.running = false;
    if (p->http.discard || rc == DFS_ECANCELLED)
        return;
    p->http.failures = rc != 0 ? p->http.failures + 1 : 0;
    p->http.passes_unheard = rc == 0 && node_health_is_unresponsive(n) ? p->http.passes_unheard + 1 : 0;
    if (rc != 0 && p->http.failures < PING_FAILURES) {
        p->http.due_ms = 0;
        return;
    }
    p->http.rc = rc;
    p->http.done = true;
}

/* The connection is not kept: it would count against the server's limits, and would outlast a new firewall rule.  It is plain,
 * because a handshake for each probe would take the CPU time of a busy server.  The ping tests the key, but a server that is down
 * gets none.  So this probe tests it if the host has shown another key: that server must not pass for one behind a firewall. */
static void probe_http(struct heartbeats *heartbeats, struct data_node *n)
{
    static const struct http_call_ops ops = {.on_done = on_http_response};
    struct http_call_request request = {.addr = &n->reach, .method = HTTP_GET, .target = BYTES_LIT("/healthz?" PEER_PROBE_QUERY),
                                        .headers = BYTES_LIT("Connection: close\r\n"), .deadline_ms = PING_DEADLINE_MS,
                                        .may_be_plain = n->up || !encryption_has_other_key(n->addr.host), .ops = &ops, .arg = n};
    struct node_probe *p = &n->health->probe;
    uint64_t now_ms = loop_now_ms(heartbeats->loop);

    if (heartbeats->topology->nodes_up > HTTP_PROBE_NODES_MAX) {
        p->http.rc = 0;
        p->http.done = true;
        p->http.passes_unheard = 0;
    } else if (n->reachable && !p->http.running && now_ms >= p->http.due_ms) {
        p->http.due_ms = now_ms + HTTP_PROBE_EVERY_MS;
        p->http.discard = false;
        p->http.running = http_call_start(heartbeats->client, &request, NULL) == 0;
    }
}

/* ---- between servers ---- */

static bool fails_probes_of_leader(const struct data_node *n)
{
    return n->ping_fails || (n->health != NULL && n->health->probe.http.rc != 0);
}

/* `-defaultReplication auto` may choose a placement that joins any two servers that the leader reaches. */
static bool may_share_volumes(const struct heartbeats *heartbeats, struct replica_placement pairs, const struct data_node *a,
                              const struct data_node *b)
{
    if (heartbeats->self->has_auto_replication && raft_cluster_fsm(heartbeats->raft)->replication.stage != REPLICATION_UNMANAGED &&
        b->keeps_sets && !fails_probes_of_leader(b))
        return true;
    if (!placement_same_data_center(a, b))
        return pairs.other_data_centers > 0;
    return placement_same_rack(a, b) ? pairs.same_rack > 0 : pairs.other_racks > 0;
}

/* The id also changes when a peer restarts, so that an earlier result is not taken for the new process. */
static void send_peers(struct heartbeats *heartbeats, const struct probes *all, struct data_node *n)
{
    MasterPb__HeartbeatResponse response = MASTER_PB__HEARTBEAT_RESPONSE__INIT;
    const struct topology *t = heartbeats->topology;
    char *peers[PEER_PROBES_MAX];
    uint64_t hash = heartbeats->self->leader_epoch;

    for (uint32_t i = 1; i < t->node_count && i <= PEER_CANDIDATES && response.n_peers < PEER_PROBES_MAX; i++) {
        struct data_node *peer = t->node_array[(n->number - 1 + i) % t->node_count];

        if (!peer->up || node_health_is_unresponsive(peer) || !may_share_volumes(heartbeats, all->pairs, n, peer))
            continue;
        peers[response.n_peers++] = peer->url;
        hash = (hash ^ peer->up_ms ^ (uint64_t)peer->number << 40) * 0x9e3779b97f4a7c15u;
    }
    response.peers = peers;
    response.peer_list = response.n_peers == 0 ? PEER_LIST_EMPTY : (uint32_t)(hash >> 32) | 1u << 31;
    n->health->probe.peer_list = response.peer_list;
    n->health->probe.epoch = all->epoch;
    if (node_health_is_current(n) && n->health->peer_list != 0 && n->health->peer_list != response.peer_list)
        grpc_call_send(n->stream, &response.base);
}

/* ---- all ---- */

static enum probe_outcome outcome_of(const struct probes *all, const struct data_node *n)
{
    if (fails_probes_of_leader(n))
        return PROBES_OF_LEADER_FAIL;
    if (!node_health_is_current(n) || !probes_are_current(all, n))
        return PROBES_PENDING;
    return node_health_unreached_peers(n) != NULL ? PROBES_OF_PEERS_FAIL : PROBES_PASSED;
}

static void probe_node(struct heartbeats *heartbeats, const struct probes *all, struct data_node *n)
{
    struct node_probe *p = &n->health->probe;
    uint64_t now_ms = loop_now_ms(heartbeats->loop);

    if (p->leader_epoch != heartbeats->self->leader_epoch || p->up_ms != n->up_ms) {
        *p = (struct node_probe){.leader_epoch = heartbeats->self->leader_epoch,
                                 .up_ms = n->up_ms,
                                 .running = p->running,
                                 .discard = true,
                                 .http = {.running = p->http.running, .discard = true}};
        n->ping_fails = false;
    }
    if (!n->up) { /* a server that can open no connection still responds; one that has ended is left alone */
        if (p->http.rc == 0)
            probe_http(heartbeats, n);
        return;
    }
    if (master_leads(heartbeats->self))
        send_peers(heartbeats, all, n);
    p->outcome = outcome_of(all, n);
    if (p->implements_ping)
        probe_http(heartbeats, n);
    if (now_ms < p->due_ms || p->running || (!n->reachable && n->looking_up))
        return;
    p->due_ms = now_ms + PING_EVERY_MS;
    ping(heartbeats, n);
}

/* The results are dropped with the leadership, so a fault ends only when pings pass. */
static bool is_blocked_from(const struct heartbeats *heartbeats, const struct probes *all, const struct data_node *n)
{
    const struct node_probe *p = &n->health->probe;

    if (all->blocked_from[0] != '\0')
        return p->is_lost || (!p->responded && p->failures == 0);
    return master_leads(heartbeats->self) && p->leader_epoch == heartbeats->self->leader_epoch && n->ping_fails && p->is_lost &&
           p->http.done && p->http.failures == 0 && heartbeats->topology->nodes_up <= HTTP_PROBE_NODES_MAX;
}

static void review_own_path(const struct heartbeats *heartbeats, struct probes *all)
{
    const struct data_node *example = NULL;
    uint32_t heard = 0, blocked = 0;

    if (!master_leads(heartbeats->self) && all->blocked_from[0] == '\0')
        return;
    TOPOLOGY_FOREACH_NODE (n, heartbeats->topology) {
        if (!n->up || n->health == NULL || node_health_is_unresponsive(n))
            continue;
        heard++;
        if (!is_blocked_from(heartbeats, all, n))
            continue;
        blocked++;
        example = n;
    }
    if (blocked < 2 || 2 * blocked <= heard || raft_view(heartbeats->raft)->member_count == 1)
        all->blocked_from[0] = '\0';
    else if (all->blocked_from[0] == '\0' && !verdict_hears_of_blocked_master(heartbeats->topology))
        addr_join(bytes_str(example->addr.host), example->addr.grpc_port, all->blocked_from);
}

void probes_begin_run(const struct heartbeats *heartbeats, struct probes *p)
{
    review_own_path(heartbeats, p);
    p->left = (uint32_t)min_u64(heartbeats->topology->node_count, NODES_PER_RUN);
}

bool probes_step(struct heartbeats *heartbeats, struct probes *p)
{
    const struct topology *t = heartbeats->topology;

    for (uint32_t i = 0; i < NODES_PER_STEP && p->left > 0; i++, p->left--) {
        struct data_node *n = t->node_array[p->cursor++ % t->node_count];

        if ((n->up || (n->away && n->keeps_sets && master_leads(heartbeats->self))) && node_health_of(n) != NULL)
            probe_node(heartbeats, p, n);
    }
    return p->left > 0;
}

bool probes_are_current(const struct probes *p, const struct data_node *n)
{
    const struct node_health *h = n->health;
    bool probes_peers = node_health_is_current(n) && h->peer_list != 0;

    return h->probe.epoch == p->epoch && (h->probe.responded || n->ping_fails) &&
           (!h->probe.implements_ping || h->probe.http.done) && (!probes_peers || h->peer_list == h->probe.peer_list);
}
