/* KeepConnected: clients that want to be told where volumes are, as it changes.
 *
 * The first message carries `leader`, then one for each server with all its volumes; afterwards the changes, by server.
 * A client that reads too slowly is dropped, never waited for.
 *
 * A follower names the leader and ends the call.  While nobody leads it serves its clients itself, so that they can go on reading;
 * but it tells filers nothing of each other, since it knows only some of them. */
#include "master/api/keep_connected.h"

#include <stdlib.h>
#include <string.h>

#include "master/api/master_api.h"
#include "master/base/grpc_receivers.h"
#include "master/raft/raft_cluster.h"
#include "master/topology/topology.h"
#include "needle/err.h"
#include "net/grpc/grpc.h"
#include "net/pb/master.pb-c.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define SUBSCRIBERS_MAX 10000u
#define SUBSCRIBER_PENDING_MAX (8u * 1024u * 1024u)
/* A new client is told of so many volumes in one step of the loop, and of none while so many bytes wait for it. */
#define GREETING_STEP_VOLUMES 4096u
#define GREETING_PENDING_MAX (1024u * 1024u)
#define GREETING_WAIT_MS 20u
#define NEWS_VOLUMES_MAX 4096u

/* Changes in a row of one kind at one server: they make one message. */
struct location_news {
    const struct data_node *node;
    bool added;
    uint32_t count, ids[NEWS_VOLUMES_MAX];
    struct loop_timer send;
};

struct subscriber {
    struct master_api *api;
    struct grpc_call *call;
    char type[64], address[ADDR_TEXT_MAX], version[64], filer_group[64];
    int64_t since_ns;
    bool greeted, dropped;
    const struct data_node *untold; /* the next server of its greeting */
    struct loop_timer greeting;
    LIST_ENTRY(subscriber) link;
};

/* A client that misses one message would keep a wrong map for good: it is dropped and comes back for all of it. */
static void drop(struct subscriber *s, const char *why)
{
    s->dropped = true;
    s->api->self->counts[COUNT_BROADCAST_FULL]++;
    log_warning("client %s (%s) no longer receives volume locations: %s", grpc_call_peer(s->call), s->type, why);
    grpc_call_cancel(s->call);
}

static void send_to(struct subscriber *s, const ProtobufCMessage *message)
{
    int rc;

    if (s->dropped)
        return;
    if (grpc_call_pending_bytes(s->call) > SUBSCRIBER_PENDING_MAX) {
        drop(s, "it is not reading them");
        return;
    }
    rc = grpc_call_send(s->call, message);
    if (rc != 0 && rc != DFS_ECLOSED)
        drop(s, dfs_err_text(rc));
}

static void describe_node(MasterPb__VolumeLocation *l, const struct data_node *n)
{
    l->url = (char *)(uintptr_t)n->url;
    l->public_url = (char *)(uintptr_t)n->public_url;
    l->data_center = (char *)(uintptr_t)n->data_center;
    l->grpc_port = n->addr.grpc_port;
}

static void send_leader(struct subscriber *s)
{
    MasterPb__KeepConnectedResponse resp = MASTER_PB__KEEP_CONNECTED_RESPONSE__INIT;
    MasterPb__VolumeLocation l = MASTER_PB__VOLUME_LOCATION__INIT;

    l.leader = (char *)(uintptr_t)raft_view(s->api->raft)->leader;
    resp.volume_location = &l;
    send_to(s, &resp.base);
}

static void send_node(struct subscriber *s, const struct data_node *n)
{
    MasterPb__KeepConnectedResponse resp = MASTER_PB__KEEP_CONNECTED_RESPONSE__INIT;
    MasterPb__VolumeLocation l = MASTER_PB__VOLUME_LOCATION__INIT;
    uint32_t *ids = malloc(((size_t)n->volume_count + 1) * sizeof *ids);

    if (ids == NULL) {
        drop(s, "out of memory");
        return;
    }
    for (uint32_t i = 0; i < n->volume_count; i++)
        if (topo_volume_names(n->volumes[i], n))
            ids[l.n_new_vids++] = n->volumes[i]->id;
    describe_node(&l, n);
    l.new_vids = ids;
    resp.volume_location = &l;
    send_to(s, &resp.base);
    free(ids);
}

/* Changes are sent meanwhile, also of servers that it was not told of yet: their lists come later, and are newer. */
static void send_nodes(void *arg)
{
    struct subscriber *s = arg;
    bool behind = grpc_call_pending_bytes(s->call) > GREETING_PENDING_MAX;

    for (uint32_t told = 0; !behind && s->untold != NULL && told < GREETING_STEP_VOLUMES; s->untold = s->untold->next) {
        if (s->untold->up)
            send_node(s, s->untold);
        told += s->untold->volume_count + 1;
    }
    if (s->untold != NULL)
        loop_timer_set(&s->greeting, behind ? GREETING_WAIT_MS : 0);
}

static void send_news(void *arg)
{
    MasterPb__KeepConnectedResponse resp = MASTER_PB__KEEP_CONNECTED_RESPONSE__INIT;
    MasterPb__VolumeLocation l = MASTER_PB__VOLUME_LOCATION__INIT;
    struct master_api *api = arg;
    struct location_news *news = api->news;

    describe_node(&l, news->node);
    l.new_vids = l.deleted_vids = news->ids;
    *(news->added ? &l.n_new_vids : &l.n_deleted_vids) = news->count;
    resp.volume_location = &l;
    for (struct subscriber *s = LIST_FIRST(&api->subscribers); s != NULL; s = LIST_NEXT(s, link))
        if (s->greeted)
            send_to(s, &resp.base);
    news->count = 0;
}

static bool begin_news(struct master_api *api)
{
    api->news = calloc(1, sizeof *api->news);
    if (api->news != NULL)
        loop_timer_init(&api->news->send, api->loop, send_news, api);
    return api->news != NULL;
}

static void end_news(struct master_api *api)
{
    loop_timer_release(&api->news->send);
    free(api->news);
    api->news = NULL;
}

static void send_cluster_node(struct subscriber *to, const struct subscriber *about, bool added)
{
    MasterPb__KeepConnectedResponse resp = MASTER_PB__KEEP_CONNECTED_RESPONSE__INIT;
    MasterPb__ClusterNodeUpdate u = MASTER_PB__CLUSTER_NODE_UPDATE__INIT;

    u.node_type = (char *)(uintptr_t)about->type;
    u.address = (char *)(uintptr_t)about->address;
    u.filer_group = (char *)(uintptr_t)about->filer_group;
    u.is_add = added;
    u.created_at_ns = about->since_ns;
    resp.cluster_node_update = &u;
    send_to(to, &resp.base);
}

/* Filers want to know of each other, and which of them hold locks. */
static void announce_filer(struct subscriber *s, bool added)
{
    MasterPb__KeepConnectedResponse resp = MASTER_PB__KEEP_CONNECTED_RESPONSE__INIT;
    MasterPb__LockRingUpdate ring = MASTER_PB__LOCK_RING_UPDATE__INIT;
    char *servers[256];

    if (strcmp(s->type, "filer") != 0 || !master_leads(s->api->self))
        return;
    ring.filer_group = s->filer_group;
    ring.servers = servers;
    ring.version = (int64_t)clock_wall_ns();
    for (struct subscriber *o = LIST_FIRST(&s->api->subscribers); o != NULL; o = LIST_NEXT(o, link))
        if (strcmp(o->type, "filer") == 0 && strcmp(o->filer_group, s->filer_group) == 0 && (added || o != s) &&
            ring.n_servers < 256)
            servers[ring.n_servers++] = o->address;
    resp.lock_ring_update = &ring;
    for (struct subscriber *o = LIST_FIRST(&s->api->subscribers); o != NULL; o = LIST_NEXT(o, link)) {
        if (!o->greeted || strcmp(o->filer_group, s->filer_group) != 0)
            continue;
        if (o != s)
            send_cluster_node(o, s, added);
        if (strcmp(o->type, "filer") == 0)
            send_to(o, &resp.base);
    }
}

static void greet(struct subscriber *s)
{
    s->greeted = true;
    send_leader(s);
    if (!master_leads(s->api->self) && raft_view(s->api->raft)->leader[0] != '\0') {
        grpc_call_finish(s->call, GRPC_OK, NULL);
        return;
    }
    s->untold = s->api->topology->nodes;
    send_nodes(s);
    for (const struct subscriber *o = LIST_FIRST(&s->api->subscribers); o != NULL && master_leads(s->api->self);
         o = LIST_NEXT(o, link))
        if (strcmp(o->type, "filer") == 0 && o->address[0] != '\0')
            send_cluster_node(s, o, true);
    announce_filer(s, true);
}

static void on_open(struct grpc_call *call)
{
    struct master_api *api = grpc_receivers_of(call)->api;
    struct subscriber *s;

    if (api->subscriber_count >= SUBSCRIBERS_MAX) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "too many clients are connected");
        return;
    }
    s = calloc(1, sizeof *s);
    if (s == NULL || (api->news == NULL && !begin_news(api))) {
        free(s);
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    s->api = api;
    s->call = call;
    loop_timer_init(&s->greeting, api->loop, send_nodes, s);
    s->since_ns = (int64_t)clock_wall_ns();
    LIST_INSERT_HEAD(&api->subscribers, s, link);
    api->subscriber_count++;
    grpc_call_set_user(call, s);
}

/* Printable and short, since it goes on to other clients, who refuse a whole message for one bad text. */
static void keep_text(char *out, size_t cap, const char *text)
{
    size_t n = strlen(text);

    for (size_t i = 0; i < n; i++)
        if (text[i] < ' ' || text[i] > '~')
            return;
    if (n < cap)
        memcpy(out, text, n + 1);
}

static void on_message(struct grpc_call *call, struct bytes message)
{
    struct subscriber *s = grpc_call_user(call);
    MasterPb__KeepConnectedRequest *req;

    if (s == NULL || s->greeted)
        return; /* later messages repeat who they are */
    req = (MasterPb__KeepConnectedRequest *)grpc_unpack(&master_pb__keep_connected_request__descriptor, message);
    if (req == NULL) {
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "the request is not a valid KeepConnectedRequest");
        return;
    }
    keep_text(s->type, sizeof s->type, req->client_type);
    keep_text(s->address, sizeof s->address, req->client_address);
    keep_text(s->version, sizeof s->version, req->version);
    keep_text(s->filer_group, sizeof s->filer_group, req->filer_group);
    protobuf_c_message_free_unpacked(&req->base, NULL);
    greet(s);
}

static void on_half_close(struct grpc_call *call)
{
    grpc_call_finish(call, GRPC_OK, NULL);
}

static void on_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    struct subscriber *s = grpc_call_user(call);

    if (s == NULL)
        return;
    LIST_REMOVE(s, link);
    s->api->subscriber_count--;
    if (s->greeted)
        announce_filer(s, false);
    if (LIST_EMPTY(&s->api->subscribers))
        end_news(s->api);
    loop_timer_release(&s->greeting);
    free(s);
}

const struct grpc_call_ops keep_connected_ops = {
    .on_open = on_open,
    .on_message = on_message,
    .on_half_close = on_half_close,
    .on_closed = on_closed,
};

void keep_connected_location(struct master_api *api, const struct data_node *n, uint32_t volume_id, bool added)
{
    struct location_news *news = api->news;

    if (news == NULL)
        return;
    if (news->count == 0)
        loop_timer_set(&news->send, 0);
    else if (news->node != n || news->added != added || news->count == NEWS_VOLUMES_MAX)
        send_news(api);
    news->node = n;
    news->added = added;
    news->ids[news->count++] = volume_id;
}

void keep_connected_leader_changed(struct master_api *api)
{
    if (raft_view(api->raft)->leader[0] == '\0')
        return;
    for (struct subscriber *s = LIST_FIRST(&api->subscribers); s != NULL; s = LIST_NEXT(s, link))
        if (s->greeted)
            greet(s);
}

void keep_connected_cluster_nodes(struct master_api *api, struct grpc_call *call, const char *type)
{
    MasterPb__ListClusterNodesResponse resp = MASTER_PB__LIST_CLUSTER_NODES_RESPONSE__INIT;
    MasterPb__ListClusterNodesResponse__ClusterNode *nodes, **list;
    uint32_t cap = api->subscriber_count + 1;

    nodes = calloc(cap, sizeof *nodes);
    list = calloc(cap, sizeof *list);
    for (struct subscriber *s = LIST_FIRST(&api->subscribers); nodes != NULL && list != NULL && s != NULL; s = LIST_NEXT(s, link)) {
        MasterPb__ListClusterNodesResponse__ClusterNode *n = &nodes[resp.n_cluster_nodes];

        if (strcmp(s->type, type) != 0 || s->address[0] == '\0')
            continue;
        master_pb__list_cluster_nodes_response__cluster_node__init(n);
        n->address = s->address;
        n->version = s->version;
        n->created_at_ns = s->since_ns;
        list[resp.n_cluster_nodes++] = n;
    }
    resp.cluster_nodes = list;
    grpc_call_reply(call, &resp.base);
    free(nodes);
    free(list);
}

bool keep_connected_filer(const struct master_api *api, const struct addr *named, struct addr *out)
{
    for (const struct subscriber *s = LIST_FIRST(&api->subscribers); s != NULL; s = LIST_NEXT(s, link)) {
        struct addr own, peer;

        if (strcmp(s->type, "filer") != 0 || addr_parse(bytes_str(s->address), &own) != 0 || own.port != named->port ||
            strcmp(own.host, named->host) != 0 || addr_parse(bytes_str(grpc_call_peer(s->call)), &peer) != 0)
            continue;
        peer.port = own.port;
        peer.grpc_port = own.grpc_port;
        *out = peer;
        return true;
    }
    return false;
}
