/* The gRPC service: SeaweedFS's calls that list and change the Raft members.  They identify a master by its "host:port". */
#include <string.h>

#include "master/api/master_grpc.h"
#include "master/raft/members.h"
#include "needle/err.h"

static void on_list(struct grpc_call *call, struct bytes)
{
    MasterPb__RaftListClusterServersResponse resp = MASTER_PB__RAFT_LIST_CLUSTER_SERVERS_RESPONSE__INIT;
    MasterPb__RaftListClusterServersResponse__ClusterServers servers[RAFT_MEMBERS_MAX], *list[RAFT_MEMBERS_MAX];
    const struct raft_view *v = raft_view(api_of_call(call)->raft);
    struct master_name names[RAFT_MEMBERS_MAX];

    for (uint32_t i = 0; i < v->member_count; i++) {
        const struct raft_member *member = &v->members[i];

        names[i] = master_name(member->address);
        master_pb__raft_list_cluster_servers_response__cluster_servers__init(&servers[i]);
        servers[i].id = names[i].text;
        servers[i].address = (char *)(uintptr_t)member->address;
        servers[i].suffrage = (char *)(uintptr_t)(member->voter ? "Voter" : "Nonvoter");
        servers[i].is_leader = member_leads(v, member);
        list[i] = &servers[i];
    }
    resp.cluster_servers = list;
    resp.n_cluster_servers = v->member_count;
    grpc_call_reply(call, &resp.base);
}

typedef int raft_view_fn(struct raft_cluster *cluster, const char *address, raft_done_fn *done, void *arg);

static void start_change(struct grpc_call *call, struct bytes message, raft_view_fn *change, const char *address,
                         raft_done_fn *done)
{
    struct pending_call *p = pending_new(call, message);
    int rc = p != NULL ? change(p->api->raft, address, done, p) : 0;

    if (rc != 0)
        pending_done(p, rc, dfs_err_text(rc));
}

/* `voter` is not looked at: the Raft cluster decides who votes, so that their number is odd. */
static void on_add(struct grpc_call *call, struct bytes message)
{
    MasterPb__RaftAddServerRequest *req = grpc_request(call, &master_pb__raft_add_server_request__descriptor, message);

    if (req != NULL)
        start_change(call, message, raft_cluster_add, req->id[0] != '\0' ? req->id : req->address, pending_done);
    grpc_request_free(req);
}

static void on_remove(struct grpc_call *call, struct bytes message)
{
    MasterPb__RaftRemoveServerRequest *req = grpc_request(call, &master_pb__raft_remove_server_request__descriptor, message);
    const struct raft_member *member;

    if (req == NULL)
        return;
    member = member_named(raft_view(api_of_call(call)->raft), req->id);
    if (member != NULL && member->up && !req->force)
        grpc_call_finish(call, GRPC_FAILED_PRECONDITION, "master %s is running: stop it first, or use force", req->id);
    else
        start_change(call, message, raft_cluster_remove, req->id, pending_done);
    grpc_request_free(req);
}

static void on_transferred(void *arg, int rc, const char *why)
{
    MasterPb__RaftLeadershipTransferResponse resp = MASTER_PB__RAFT_LEADERSHIP_TRANSFER_RESPONSE__INIT;
    struct pending_call *p = arg;
    struct master_name leader;

    if (rc != 0 || p->call == NULL) {
        pending_done(p, rc, why);
        return;
    }
    leader = master_name(raft_view(p->api->raft)->leader);
    resp.previous_leader = p->api->self->address;
    resp.new_leader = leader.text;
    grpc_call_reply(p->call, &resp.base);
    pending_free(p);
}

static void on_transfer(struct grpc_call *call, struct bytes message)
{
    MasterPb__RaftLeadershipTransferRequest *req =
        grpc_request(call, &master_pb__raft_leadership_transfer_request__descriptor, message);

    if (req != NULL)
        start_change(call, message, raft_cluster_transfer, req->target_id[0] != '\0' ? req->target_id : req->target_address,
                     on_transferred);
    grpc_request_free(req);
}

const struct grpc_call_ops raft_list_ops = {.on_message = on_list, .on_closed = grpc_ignore_closed};
const struct grpc_call_ops raft_add_ops = {.on_message = on_add, .on_closed = pending_closed};
const struct grpc_call_ops raft_remove_ops = {.on_message = on_remove, .on_closed = pending_closed};
const struct grpc_call_ops raft_transfer_ops = {.on_message = on_transfer, .on_closed = pending_closed};
