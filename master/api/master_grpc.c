/* The gRPC service: what volume servers and clients call all the time.  Administration is in master_grpc_admin.c. */
#include "master/api/master_grpc.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/api/follower_ids.h"
#include "master/api/keep_connected.h"
#include "master/api/legacy_shards_api.h"
#include "master/assign/assign_error.h"
#include "master/heartbeat/heartbeat.h"
#include "master/lookup/lookup.h"
#include "master/sets/port_check.h"
#include "master/sets/session.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/gate.h"
#include "net/auth/tokens.h"
#include "net/wire_phrases.h"

#define LOCATIONS_MAX 64

static void describe(MasterPb__Location *l, const struct data_node *n)
{
    master_pb__location__init(l);
    l->url = (char *)(uintptr_t)n->url;
    l->public_url = (char *)(uintptr_t)n->public_url;
    l->grpc_port = n->addr.grpc_port;
    l->data_center = (char *)(uintptr_t)n->data_center;
}

static uint32_t describe_all(MasterPb__Location *storage, MasterPb__Location **list, const struct topo_volume *v)
{
    uint32_t n = topo_volume_named(v) < LOCATIONS_MAX ? topo_volume_named(v) : LOCATIONS_MAX;

    for (uint32_t i = 0; i < n; i++) {
        describe(&storage[i], v->replicas[i].node);
        list[i] = &storage[i];
    }
    return n;
}

/* ---- Assign ---- */

struct grpc_assign {
    struct assign assign;
    struct grpc_call *call;
    MasterPb__AssignRequest *request;
    bool streamed; /* StreamAssign: the call goes on */
    bool last;     /* its answer ends the call: the client will send no more */
    size_t message_bytes;
    char message[]; /* for the next leader */
};

static void free_assign(struct grpc_assign *g)
{
    grpc_request_free(g->request);
    free(g);
}

static void answer_assign(struct grpc_assign *g, int rc)
{
    MasterPb__AssignResponse resp = MASTER_PB__ASSIGN_RESPONSE__INIT;
    MasterPb__Location storage[LOCATIONS_MAX], *list[LOCATIONS_MAX];
    char fid[FID_TEXT_MAX], token[JWT_TEXT_MAX];

    if (rc != 0) {
        struct assign_error r = assign_error_of(&g->assign, rc);

        resp.error = g->assign.reason;
        if (g->streamed)
            grpc_call_send(g->call, &resp.base);
        else
            grpc_call_finish(g->call, r.grpc, "%s", g->assign.reason);
        return;
    }
    fid_format(&g->assign.fid, fid);
    resp.fid = fid;
    struct token_grant grant = {.use = TOKEN_WRITE, .file = bytes_str(fid), .count = g->assign.count, .no_chunks = true};
    if (lookup_issue_token(api_of_call(g->call)->topology, &grant, token) != 0)
        resp.auth = token;
    resp.count = g->assign.count;
    resp.for_any_client = g->request->http_client[0] != '\0' && !gate_has_own_list(api_of_call(g->call)->gate);
    resp.n_replicas = describe_all(storage, list, g->assign.volume);
    if (g->assign.at < resp.n_replicas) {
        MasterPb__Location *first = list[0];

        list[0] = list[g->assign.at];
        list[g->assign.at] = first;
    }
    resp.location = list[0];
    resp.replicas = list + 1;
    /* SeaweedFS's gateways, which tell the size, would write to each replica, and each passes that on to all the others. */
    resp.n_replicas = g->assign.expected_bytes != 0 ? 0 : resp.n_replicas - 1;
    if (g->streamed)
        grpc_call_send(g->call, &resp.base);
    else
        grpc_call_reply(g->call, &resp.base);
}

static void on_stream_assign(struct grpc_call *call, struct bytes message);
static void on_stream_half_close(struct grpc_call *call);

static void on_last_assign(struct grpc_call *call, struct bytes message)
{
    on_stream_assign(call, message);
    on_stream_half_close(call);
}

static void on_assigned(struct assign *a, int rc)
{
    struct grpc_assign *g = CONTAINER_OF(a, struct grpc_assign, assign);
    struct bytes message = bytes_of(g->message, g->message_bytes);

    grpc_call_set_user(g->call, NULL);
    if (rc != DFS_ESTALE) {
        answer_assign(g, rc);
        if (g->last)
            grpc_call_finish(g->call, GRPC_OK, NULL);
    } else if (g->last) {
        relay_grpc(api_of_call(g->call)->relay, &(struct relay_message){g->call, message, BY_LEADER, false, on_last_assign});
    } else {
        leader_method_forward(g->call, message);
    }
    free_assign(g);
}

static struct assign assign_of(struct grpc_call *call, struct bytes message, const MasterPb__AssignRequest *req)
{
    return (struct assign){
        .assigner = api_of_call(call)->assigner,
        .count = req->count != 0 ? req->count : 1,
        .collection = bytes_str(req->collection),
        .replication = bytes_str(req->replication),
        .ttl = bytes_str(req->ttl),
        .disk = bytes_str(req->disk_type),
        .filter = {.data_center = bytes_str(req->data_center), .rack = bytes_str(req->rack),
                   .data_node = bytes_str(req->data_node)},
        .preferred_node = bytes_str(req->upload_server),
        .is_upload = req->upload_server[0] != '\0',
        .is_keyless = relay_is_keyless(call, message),
        .near_data_center = bytes_str(req->near_data_center),
        .needs_writable = req->upload_server[0] != '\0' && !req->upload_has_token,
        .uses_reserve = req->reserve,
        .growth_count = req->writable_volume_count < 10000 ? req->writable_volume_count : 0,
        .expected_bytes = req->expected_data_size,
        .done = on_assigned,
    };
}

/* Checks the client on whose behalf another server asks.  Returns false after the call was finished. */
static bool admits_client(struct grpc_call *call, const MasterPb__AssignRequest *req)
{
    struct master_api *api = api_of_call(call);

    if (req->upload_server[0] != '\0')
        return gate_admits_uploader(api->gate, call, req->http_client, !api->self->options.disable_http);
    return gate_admits_forwarded(api->gate, call, req->http_client);
}

static void start_assign(struct grpc_call *call, struct bytes message, bool streamed)
{
    MasterPb__AssignRequest *req = grpc_request(call, &master_pb__assign_request__descriptor, message);
    struct grpc_assign *g;
    int rc;

    if (req == NULL)
        return;
    if (!admits_client(call, req)) {
        grpc_request_free(req);
        return;
    }
    g = calloc(1, sizeof *g + message.n);
    if (g == NULL) {
        grpc_request_free(req);
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    g->message_bytes = message.n;
    if (message.n != 0)
        memcpy(g->message, message.p, message.n);
    g->call = call;
    g->request = req;
    g->streamed = streamed;
    g->assign = assign_of(call, message, req);
    rc = assign_start(&g->assign);
    if (rc == DFS_EAGAIN)
        grpc_call_set_user(call, g);
    else
        on_assigned(&g->assign, rc);
}

static void on_assign(struct grpc_call *call, struct bytes message)
{
    start_assign(call, message, false);
}

static void on_stream_assign(struct grpc_call *call, struct bytes message)
{
    start_assign(call, message, true);
}

static void on_stream_half_close(struct grpc_call *call)
{
    struct grpc_assign *g = grpc_call_user(call);

    if (g != NULL)
        g->last = true; /* its answer first */
    else
        grpc_call_finish(call, GRPC_OK, NULL);
}

static void on_assign_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    struct grpc_assign *g = grpc_call_user(call);

    if (g == NULL)
        return;
    assign_cancel(&g->assign);
    free_assign(g);
}

/* Returns whether a follower has responded with an id from one of its blocks. */
static bool assign_from_block(struct grpc_call *call, struct bytes message, bool streamed)
{
    if (master_leads(api_of_call(call)->self) || grpc_call_user(call) != NULL || relay_is_marked(message))
        return false;
    MasterPb__AssignRequest *req = (void *)grpc_unpack(&master_pb__assign_request__descriptor, message);
    if (req == NULL)
        return false;
    struct grpc_assign g = {.assign = assign_of(call, message, req), .call = call, .request = req, .streamed = streamed};
    bool is_assigned =
        req->http_client[0] == '\0' && req->upload_server[0] == '\0' && follower_ids_assign(api_of_call(call), &g.assign, "");
    if (is_assigned)
        answer_assign(&g, 0);
    grpc_request_free(req);
    return is_assigned;
}

static void on_assign_at_any_master(struct grpc_call *call, struct bytes message)
{
    if (!assign_from_block(call, message, false))
        leader_method_message(call, message);
}

static void on_stream_assign_at_any_master(struct grpc_call *call, struct bytes message)
{
    if (!assign_from_block(call, message, true))
        leader_method_message(call, message);
}

/* ---- LookupVolume ---- */

struct lookup_storage {
    MasterPb__LookupVolumeResponse__VolumeIdLocation entry;
    MasterPb__Location locations[LOCATIONS_MAX], *list[LOCATIONS_MAX];
    char error[RELAY_WHY_MAX + 32], token[JWT_TEXT_MAX];
};

static size_t describe_holders(struct lookup_storage *s, const struct lookup_servers *at)
{
    size_t count = (size_t)min_u64(at->count, LOCATIONS_MAX);

    for (size_t i = 0; i < count; i++) {
        s->locations[i] = legacy_shards_location(at->v[i]);
        s->list[i] = &s->locations[i];
    }
    return count;
}

static int look_up(struct master_api *api, const MasterPb__LookupVolumeRequest *req, size_t i, struct lookup_storage *s)
{
    struct lookup_servers at;
    char *text = req->volume_or_file_ids[i], why[RELAY_WHY_MAX];
    uint32_t id = 0;
    int rc = lookup_volume(api->lookups, bytes_str(text), bytes_str(req->collection), &id, &at);

    master_pb__lookup_volume_response__volume_id_location__init(&s->entry);
    s->entry.volume_or_file_id = text;
    if (rc == 0) {
        s->entry.n_locations = at.volume != NULL ? describe_all(s->locations, s->list, at.volume) : describe_holders(s, &at);
        s->entry.locations = s->list;
        if (lookup_issue_token(api->topology, &(struct token_grant){.use = TOKEN_WRITE, .file = bytes_str(text)}, s->token) != 0)
            s->entry.auth = s->token;
        return 0;
    }
    if (rc == DFS_EINVAL)
        snprintf(s->error, sizeof s->error, "not a volume id or a file id");
    else if (rc == DFS_EAGAIN)
        snprintf(s->error, sizeof s->error, "volume id %u: %s", id, lookup_why_unsure(api->lookups, why));
    else if (rc == DFS_EUNAVAILABLE)
        snprintf(s->error, sizeof s->error, "volume id %u: " LOOKUP_AWAY, id);
    else
        snprintf(s->error, sizeof s->error, "volume id %u " WIRE_NOT_FOUND, id);
    s->entry.error = s->error;
    return rc;
}

#define LOOKUP_IDS_MAX 4096u

static void answer_lookup(struct grpc_call *call, const MasterPb__LookupVolumeRequest *req)
{
    MasterPb__LookupVolumeResponse resp = MASTER_PB__LOOKUP_VOLUME_RESPONSE__INIT;
    MasterPb__LookupVolumeResponse__VolumeIdLocation **list = NULL;
    struct lookup_storage *storage = NULL;
    size_t unsure = 0;

    if (req->n_volume_or_file_ids > LOOKUP_IDS_MAX) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "at most %u ids in one lookup", LOOKUP_IDS_MAX);
        goto out;
    }
    storage = calloc(req->n_volume_or_file_ids + 1, sizeof *storage);
    list = calloc(req->n_volume_or_file_ids + 1, sizeof *list);
    if (storage == NULL || list == NULL) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        goto out;
    }
    for (size_t i = 0; i < req->n_volume_or_file_ids; i++) {
        unsure += look_up(api_of_call(call), req, i, &storage[i]) == DFS_EAGAIN;
        list[i] = &storage[i].entry;
    }
    /* The status makes clients come again.  Where only a part is not known yet, the text of that part does. */
    if (unsure != 0 && unsure == req->n_volume_or_file_ids) {
        grpc_call_finish(call, GRPC_UNAVAILABLE, "%s", storage[0].error);
        goto out;
    }
    resp.volume_id_locations = list;
    resp.n_volume_id_locations = req->n_volume_or_file_ids;
    grpc_call_reply(call, &resp.base);
out:
    free(storage);
    free(list);
}

static void look_up_here(struct grpc_call *call, struct bytes message)
{
    MasterPb__LookupVolumeRequest *req = grpc_request(call, &master_pb__lookup_volume_request__descriptor, message);

    if (req != NULL)
        answer_lookup(call, req);
    grpc_request_free(req);
}

static void on_lookup(struct grpc_call *call, struct bytes message)
{
    MasterPb__LookupVolumeRequest *req = grpc_request(call, &master_pb__lookup_volume_request__descriptor, message);
    struct master_api *api = api_of_call(call);
    enum handled_by all = BY_ANY;

    if (req == NULL)
        return;
    for (size_t i = 0; i < req->n_volume_or_file_ids && i < LOOKUP_IDS_MAX; i++) {
        enum handled_by by = lookup_handled_by(api->lookups, bytes_str(req->volume_or_file_ids[i]));

        all = by > all ? by : all;
    }
    if (all == BY_ANY)
        answer_lookup(call, req);
    else
        relay_grpc(api->relay, &(struct relay_message){call, message, all, false, look_up_here});
    grpc_request_free(req);
}

/* ---- small ones ---- */

static void on_configuration(struct grpc_call *call, struct bytes)
{
    MasterPb__GetMasterConfigurationResponse resp = MASTER_PB__GET_MASTER_CONFIGURATION_RESPONSE__INIT;
    struct master_api *api = api_of_call(call);
    char rp[4];

    replica_placement_format(api->self->default_placement, rp);
    resp.default_replication = rp;
    resp.leader = (char *)(uintptr_t)raft_view(api->raft)->leader;
    resp.volume_size_limit_m_b = (uint32_t)(api->self->options.volume_size_limit_bytes >> 20);
    resp.volume_preallocate = api->self->options.volume_preallocate;
    grpc_call_reply(call, &resp.base);
}

static const struct grpc_call_ops assign_ops = {.on_message = on_assign, .on_closed = on_assign_closed};
static const struct grpc_call_ops stream_assign_ops = {.on_message = on_stream_assign, .on_closed = on_assign_closed};
static const struct leader_method assign_method = {
    {.on_message = on_assign_at_any_master, .on_closed = leader_method_closed}, &assign_ops, BY_LEADER};
static const struct leader_method stream_assign_method = {
    {.on_message = on_stream_assign_at_any_master, .on_half_close = on_stream_half_close, .on_closed = leader_method_closed},
    &stream_assign_ops, BY_LEADER};
static const struct grpc_call_ops lookup_ops = {.on_message = on_lookup, .on_closed = grpc_ignore_closed};
static const struct grpc_call_ops configuration_ops = {.on_message = on_configuration, .on_closed = grpc_ignore_closed};

#define HEARTBEAT_BYTES_MAX (256u * 1024u * 1024u)

/* LookupVolume and Ping pass on what only the leader knows; KeepConnected sends its client there. */
#define ANY_MASTER(ops) (&(ops))
#define LEADER(ops, by) LEADER_OPS(ops, by)

const struct grpc_method master_grpc_methods[] = {
    {"/master_pb.Seaweed/SendHeartbeat", ANY_MASTER(heartbeat_ops), HEARTBEAT_BYTES_MAX, PERM_LEGACY},
    {"/dfs_pb.Sets/Attend", ANY_MASTER(attend_ops), ATTEND_BYTES_MAX, PERM_SERVER},
    {"/dfs_pb.Sets/GetSets", ANY_MASTER(get_sets_ops), 0, PERM_SERVER},
    {"/dfs_pb.Masters/Echo", ANY_MASTER(echo_ops), 2 * PORT_CHECK_BYTES, PERM_SERVER},
    {"/master_pb.Seaweed/KeepConnected", ANY_MASTER(keep_connected_ops), 0, PERM_CLIENT},
    {"/master_pb.Seaweed/Assign", &assign_method.front, 0, PERM_CLIENT},
    {"/master_pb.Seaweed/StreamAssign", &stream_assign_method.front, 0, PERM_CLIENT},
    {"/dfs_pb.Uploads/Assign", LEADER(assign_ops, BY_LEADER), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/LookupVolume", ANY_MASTER(lookup_ops), 0, PERM_CLIENT},
    {"/master_pb.Seaweed/LookupEcVolume", LEADER(lookup_ec_volume_ops, BY_LEADER), 0, PERM_CLIENT},
    {"/master_pb.Seaweed/GetMasterConfiguration", ANY_MASTER(configuration_ops), 0, PERM_CLIENT},
    {"/master_pb.Seaweed/Ping", ANY_MASTER(ping_ops), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/ListClusterNodes", LEADER(list_cluster_nodes_ops, BY_LEADER), 0, PERM_CLIENT},
    {"/master_pb.Seaweed/Statistics", LEADER(statistics_ops, BY_LEADER), 0, PERM_CLIENT},
    {"/master_pb.Seaweed/CollectionList", LEADER(collection_list_ops, BY_LEADER), 0, PERM_CLIENT},
    {"/master_pb.Seaweed/CollectionDelete", LEADER(collection_delete_ops, BY_LEADER_LONG), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/CollectionStatistics", LEADER(collection_statistics_ops, BY_LEADER), 0, PERM_CLIENT},
    {"/master_pb.Seaweed/VolumeList", LEADER(volume_list_ops, BY_LEADER), 0, PERM_CLIENT},
    {"/master_pb.Seaweed/VolumeGrow", LEADER(volume_grow_ops, BY_LEADER_ONCE), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/VacuumVolume", LEADER(vacuum_volume_ops, BY_LEADER_LONG), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/DisableVacuum", LEADER(disable_vacuum_ops, BY_LEADER), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/EnableVacuum", LEADER(enable_vacuum_ops, BY_LEADER), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/LeaseAdminToken", LEADER(lease_token_ops, BY_LEADER), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/ReleaseAdminToken", LEADER(release_token_ops, BY_LEADER), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/GetAdminLockStatus", LEADER(lock_status_ops, BY_LEADER), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/RaftListClusterServers", ANY_MASTER(raft_list_ops), 0, PERM_LEGACY},
    {"/master_pb.Seaweed/RaftAddServer", LEADER(raft_add_ops, BY_LEADER_LONG), 0, PERM_ADMIN},
    {"/master_pb.Seaweed/RaftRemoveServer", LEADER(raft_remove_ops, BY_LEADER_ONCE), 0, PERM_ADMIN},
    {"/master_pb.Seaweed/RaftLeadershipTransfer", LEADER(raft_transfer_ops, BY_LEADER_ONCE), 0, PERM_ADMIN},
    {"/master_pb.Seaweed/VolumeMarkReadonly", LEADER(mark_readonly_ops, BY_LEADER), 0, PERM_LEGACY},
};
const uint32_t master_grpc_method_count = ARRAY_LEN(master_grpc_methods);
