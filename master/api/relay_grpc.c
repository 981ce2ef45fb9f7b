/* Forwards a gRPC message to the leader, and returns the response. */
#include "master/api/relay_grpc.h"

#include <stdlib.h>
#include <string.h>

#include "master/api/grpc_serve.h"
#include "master/api/master_api.h"
#include "master/raft/raft_cluster.h"
#include "needle/check.h"
#include "net/auth/gate.h"

/* A follower's status for a request with RELAY_MARK; no method uses it otherwise. */
#define SENT_BACK GRPC_ABORTED

struct grpc_task {
    struct relay_task relay_task;
    struct relay_message request;
    struct grpc_call *to_leader;
    /* For a relay task that may stay with a former leader, whose shared channel is closed. */
    struct grpc_channel *own_channel;
    bool connected; /* that channel has connected */
    char marked[];
};

static struct grpc_task *grpc_task_of(struct relay_task *task)
{
    return CONTAINER_OF(task, struct grpc_task, relay_task);
}

static void forget_leader(struct grpc_task *g)
{
    if (g->to_leader != NULL)
        grpc_call_set_user(g->to_leader, NULL);
    g->to_leader = NULL;
    grpc_channel_free(g->own_channel);
    g->own_channel = NULL;
}

/* Returns the client's call to its method's handlers. */
static void give_back(struct grpc_call *call)
{
    grpc_call_set_user(call, NULL);
    grpc_call_set_ops(call, grpc_call_method(call)->ops);
    grpc_call_resume(call);
}

static void end_responded(struct grpc_task *g)
{
    give_back(g->request.call);
    forget_leader(g);
    relay_task_end(&g->relay_task);
    free(g);
}

/* ---- the call to the leader ---- */

static void on_response(struct grpc_call *call, struct bytes message)
{
    struct grpc_task *g = grpc_call_user(call);

    if (g == NULL)
        return;
    if (grpc_call_send_raw(g->request.call, message) != 0)
        grpc_call_finish(g->request.call, GRPC_RESOURCE_EXHAUSTED, "no buffer space for the leader's response");
    else if (!g->request.goes_on)
        grpc_call_finish(g->request.call, GRPC_OK, NULL);
    end_responded(g);
}

static void on_leader_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct grpc_task *g = grpc_call_user(call);
    bool untouched;

    if (g == NULL)
        return;
    if (grpc_call_has_peer_status(call) && status != SENT_BACK) {
        grpc_call_finish(g->request.call, status, "%.*s", BYTES_SHOWN(message, GRPC_STATUS_MESSAGE_MAX));
        end_responded(g);
        return;
    }
    untouched = status == SENT_BACK || (g->own_channel != NULL && !g->connected);
    forget_leader(g);
    relay_task_retry(&g->relay_task, untouched);
}

static void on_connected(void *arg, struct grpc_channel *)
{
    struct grpc_task *g = arg;

    g->connected = true;
}

int relay_grpc_call(struct relay *r, const struct relay_call *c, struct grpc_call **out)
{
    if (r->grpc == NULL) {
        int rc = grpc_channel_new(r->loop, &r->leader_at, NULL, NULL, &r->grpc);
        if (rc != 0)
            return rc;
        grpc_channel_set_message_max(r->grpc, GRPC_SEND_BUFFER_MAX);
    }
    return grpc_call_request(c->channel != NULL ? c->channel : r->grpc, c->path, (struct grpc_request){.raw = c->marked}, c->ops,
                             c->user, c->deadline_ms, out);
}

static void recall(struct relay_task *task)
{
    struct grpc_task *g = grpc_task_of(task);

    if (g->to_leader != NULL)
        grpc_call_cancel(g->to_leader);
    forget_leader(g);
}

static int send_task(struct relay_task *task, uint32_t deadline_ms)
{
    static const struct grpc_call_ops ops = {.on_message = on_response, .on_closed = on_leader_closed};
    static const struct grpc_channel_ops own_ops = {.on_up = on_connected};
    struct grpc_task *g = grpc_task_of(task);
    struct relay_call call = {.path = grpc_call_path(g->request.call), .deadline_ms = deadline_ms, .ops = &ops, .user = g};
    int rc = 0;

    g->connected = false;
    if (task->by == BY_LEADER_LONG || task->by == BY_LEADER_ONCE)
        rc = grpc_channel_new(task->relay->loop, &task->relay->leader_at, &own_ops, g, &g->own_channel);
    if (g->own_channel != NULL) /* all calls that have PERM_ADMIN are among these */
        grpc_channel_set_issued_key(g->own_channel, raft_cluster_fsm(api_of_call(g->request.call)->raft)->ids.cluster_key);
    call.channel = g->own_channel;
    call.marked = bytes_of(g->marked, RELAY_MARK_BYTES + g->request.message.n);
    if (rc == 0)
        rc = relay_grpc_call(task->relay, &call, &g->to_leader);
    if (rc != 0)
        forget_leader(g);
    return rc;
}

/* ---- the client's call ---- */

static void handle_locally(struct relay_task *task)
{
    struct grpc_task *g = grpc_task_of(task);

    give_back(g->request.call);
    g->request.handle_locally(g->request.call, g->request.message);
    free(g);
}

static void fail(struct relay_task *task, enum relay_task_failure failure, const char *why)
{
    static const enum grpc_status statuses[] = {
        [RELAY_NO_LEADER] = GRPC_UNAVAILABLE, [RELAY_TOO_MANY] = GRPC_RESOURCE_EXHAUSTED, [RELAY_IN_DOUBT] = GRPC_UNKNOWN};
    struct grpc_task *g = grpc_task_of(task);

    grpc_call_finish(g->request.call, statuses[failure], "%s", why);
    give_back(g->request.call);
    free(g);
}

static void on_client_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    struct grpc_task *g = grpc_call_user(call);

    recall(&g->relay_task);
    relay_task_end(&g->relay_task);
    free(g);
}

static bool has_mark(struct bytes message, const char *mark)
{
    return message.n >= RELAY_MARK_BYTES && memcmp(message.p, mark, RELAY_MARK_BYTES) == 0;
}

bool relay_is_marked(struct bytes message)
{
    return has_mark(message, RELAY_MARK) || has_mark(message, RELAY_KEYLESS_MARK);
}

bool relay_is_keyless(struct grpc_call *call, struct bytes message)
{
    return gate_admits_keyless() && (has_mark(message, RELAY_KEYLESS_MARK) || !gate_call_has_key(api_of_call(call)->gate, call));
}

void relay_grpc(struct relay *r, const struct relay_message *m)
{
    static const struct relay_task_ops ops = {send_task, recall, handle_locally, fail};
    static const struct grpc_call_ops paused_ops = {.on_closed = on_client_closed};
    struct grpc_task *g;

    if (relay_is_marked(m->message)) {
        grpc_call_finish(m->call, SENT_BACK, "this master is not the leader");
        return;
    }
    g = malloc(sizeof *g + RELAY_MARK_BYTES + m->message.n);
    if (g == NULL) {
        grpc_call_finish(m->call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    *g = (struct grpc_task){.request = *m};
    memcpy(g->marked, relay_is_keyless(m->call, m->message) ? RELAY_KEYLESS_MARK : RELAY_MARK, RELAY_MARK_BYTES);
    if (m->message.n != 0)
        memcpy(g->marked + RELAY_MARK_BYTES, m->message.p, m->message.n);
    g->request.message.p = g->marked + RELAY_MARK_BYTES;
    grpc_call_pause(m->call); /* responses on a stream keep the order of the requests */
    grpc_call_set_ops(m->call, &paused_ops);
    grpc_call_set_user(m->call, g);
    relay_task_begin(r, &g->relay_task, &ops, m->by, m->message.n);
}
