/* /dir/assign on a follower: an id from a block (follower_ids.h), or else a cheaper way to forward the request to the leader.
 *
 * Forwarding by HTTP costs a follower two more system calls per assign, which doubles its work.  So concurrent assigns go as
 * gRPC calls, which share one connection and its system calls.  Only an immediate success is used: on any error or delay the
 * request is forwarded by HTTP after all, so every other response is still the leader's own. */
#include "master/api/follower_ids.h"
#include "master/api/master_req.h"
#include "master/api/relay_grpc.h"
#include "master/api/relay_http.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/gate.h"
#include "net/cluster/id_blocks.h"
#include "net/keyring.h"
#include "net/pb/master.pb-c.h"

#define REQUEST_BYTES_MAX 1024u

struct assign_task {
    struct relay_task relay_task;
    struct master_req *req;
    struct grpc_call *call;
};

static void on_response(struct grpc_call *call, struct bytes message)
{
    struct assign_task *s = grpc_call_user(call);
    MasterPb__AssignResponse *r = s != NULL ? (void *)grpc_unpack(&master_pb__assign_response__descriptor, message) : NULL;

    if (r == NULL)
        return;
    if (r->location != NULL) {
        grpc_call_set_user(call, NULL);
        relay_task_end(&s->relay_task);
        id_blocks_share(s->req->api->id_blocks, r->for_any_client && !gate_has_own_list(s->req->api->gate));
        master_reply_assigned(s->req, bytes_str(r->fid), r->location->url, r->location->public_url, r->count);
        http_req_drop(s->req->http);
    }
    protobuf_c_message_free_unpacked(&r->base, NULL);
}

static void on_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    struct assign_task *s = grpc_call_user(call);

    if (s != NULL)
        relay_task_retry(&s->relay_task, false);
}

/* Parameter values are NUL-terminated. */
static char *text_of(struct bytes value)
{
    return (char *)(uintptr_t)(value.n != 0 ? value.p : "");
}

static int send_task(struct relay_task *task, uint32_t deadline_ms)
{
    static const struct grpc_call_ops ops = {.on_message = on_response, .on_closed = on_closed};
    struct assign_task *s = CONTAINER_OF(task, struct assign_task, relay_task);
    const struct assign *a = &s->req->assign;
    MasterPb__AssignRequest req = MASTER_PB__ASSIGN_REQUEST__INIT;
    uint8_t marked[RELAY_MARK_BYTES + REQUEST_BYTES_MAX] = RELAY_MARK;
    struct relay_call call = {.path = "/master_pb.Seaweed/Assign", .deadline_ms = deadline_ms, .ops = &ops, .user = s};

    if (a->is_keyless)
        memcpy(marked, RELAY_KEYLESS_MARK, RELAY_MARK_BYTES);
    req.count = a->count;
    req.collection = text_of(a->collection);
    req.replication = text_of(a->replication);
    req.ttl = text_of(a->ttl);
    req.disk_type = text_of(a->disk);
    req.data_center = text_of(a->filter.data_center);
    req.rack = text_of(a->filter.rack);
    req.data_node = text_of(a->filter.data_node);
    req.near_data_center = text_of(a->near_data_center);
    req.expected_data_size = a->expected_bytes;
    req.reserve = a->uses_reserve;
    req.http_client = text_of(bytes_str(http_req_peer(s->req->http)));
    if (protobuf_c_message_get_packed_size(&req.base) > REQUEST_BYTES_MAX)
        return DFS_ETOOBIG;
    call.marked = bytes_of(marked, RELAY_MARK_BYTES + protobuf_c_message_pack(&req.base, marked + RELAY_MARK_BYTES));
    return relay_grpc_call(task->relay, &call, &s->call);
}

static void recall(struct relay_task *task)
{
    struct grpc_call *call = CONTAINER_OF(task, struct assign_task, relay_task)->call;

    grpc_call_set_user(call, NULL);
    grpc_call_cancel(call);
}

static void pass_on_by_http(struct relay_task *task)
{
    struct master_req *q = CONTAINER_OF(task, struct assign_task, relay_task)->req;

    master_req_forward(q, q->route->by);
    http_req_drop(q->http);
}

/* Requests from another master, and the parameters of growth and of stripes, are left to HTTP. */
static bool is_plain(const struct master_req *q)
{
    static const char *const special[] = {"preallocate", "writableVolumeCount", "tables", STRIPE_PARAMETER,
                                          STRIPE_PLAN_PARAMETER, PRIMARIES_PARAMETER, PREFERRED_NODE_PARAMETER};

    for (size_t i = 0; i < ARRAY_LEN(special); i++)
        if (http_params_get(&q->params, special[i]).n != 0)
            return false;
    return http_header_get(&q->http->head, RELAY_CLIENT_HEADER).p == NULL;
}

void master_assign_forward(struct master_req *q)
{
    static const struct relay_task_ops ops = {.send = send_task, .recall = recall, .handle_locally = pass_on_by_http};
    struct assign_task *s = NULL;

    if (is_plain(q)) {
        if (master_req_assign(q) != 0)
            return;
        /* With a key file, the leader does not check the client again. */
        if (follower_ids_assign(q->api, &q->assign, keyring_enforced() ? "" : http_req_peer(q->http))) {
            master_reply_assign(q);
            return;
        }
        if (q->api->relay->count > 0) /* a lone request has nothing to share a connection with */
            s = http_req_alloc(q->http, sizeof *s);
    }
    if (s == NULL) {
        master_req_forward(q, q->route->by);
    } else {
        s->req = q;
        http_req_hold(q->http);
        relay_task_begin(q->api->relay, &s->relay_task, &ops, BY_LEADER_IF_ANY, 0);
    }
}
