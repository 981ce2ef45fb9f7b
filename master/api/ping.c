/* Ping: asks the server that is named, and tells when it answered.
 *
 * The name comes from a request, so it only picks one of those that are connected to us; nobody is dialled for being named.  A
 * volume server is asked over the channel that we have.  A filer is asked at the address that its own connection comes from,
 * whatever host it calls itself. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/api/master_grpc.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define PING_TIMEOUT_MS 5000u

struct ping {
    struct grpc_call *call;        /* NULL when the client went away */
    struct grpc_channel *to_filer; /* ours, for this call alone */
    int64_t start_ns;
    char target[ADDR_TEXT_MAX];
};

static void answer(struct grpc_call *call, int64_t start_ns, int64_t remote_ns)
{
    MasterPb__PingResponse resp = MASTER_PB__PING_RESPONSE__INIT;

    resp.start_time_ns = start_ns;
    resp.remote_time_ns = remote_ns;
    resp.stop_time_ns = (int64_t)clock_wall_ns();
    grpc_call_reply(call, &resp.base);
}

static void on_answered(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    const MasterPb__PingResponse *r = (const MasterPb__PingResponse *)response;
    struct ping *p = arg;

    if (p->call != NULL) {
        grpc_call_set_user(p->call, NULL);
        if (status == GRPC_OK && r != NULL)
            answer(p->call, p->start_ns, r->start_time_ns);
        else
            grpc_call_finish(p->call, GRPC_UNKNOWN, "ping %s: %s %.*s", p->target, grpc_status_name(status),
                             BYTES_SHOWN(message, 200));
    }
    grpc_channel_free(p->to_filer);
    free(p);
}

/* All Ping messages have the same numbers, whoever is asked. */
static int ask(struct ping *p, struct grpc_channel *ch, const char *path)
{
    MasterPb__PingRequest req = MASTER_PB__PING_REQUEST__INIT;

    return grpc_unary(ch, path, &req.base, &master_pb__ping_response__descriptor, PING_TIMEOUT_MS, on_answered, p);
}

static int start(struct ping *p, struct master_server *m, const char *type)
{
    struct grpc_channel *ch;
    struct data_node *n;
    struct addr at;
    char url[ADDR_TEXT_MAX];
    int rc = addr_parse(bytes_str(p->target), &at);

    if (rc != 0)
        return DFS_ENOTFOUND;
    if (strcmp(type, "filer") == 0) {
        if (!keep_connected_filer(m, &at, &at))
            return DFS_ENOTFOUND;
        rc = grpc_channel_new(m->loop, &at, NULL, NULL, &p->to_filer);
        return rc != 0 ? rc : ask(p, p->to_filer, "/filer_pb.SeaweedFiler/Ping");
    }
    addr_format(&at, url);
    n = strcmp(type, "volumeServer") == 0 ? topology_find_node(&m->topology, bytes_str(url)) : NULL;
    if (n == NULL)
        return DFS_ENOTFOUND;
    rc = n->up ? data_node_channel(n, m->loop, &ch) : DFS_EUNAVAILABLE;
    return rc != 0 ? rc : ask(p, ch, "/volume_server_pb.VolumeServer/Ping");
}

static bool is_self(const struct master_server *m, const MasterPb__PingRequest *req)
{
    if (req->target[0] == '\0')
        return true;
    return strcmp(req->target_type, "master") == 0 &&
           (strcmp(req->target, m->self) == 0 || strcmp(req->target, m->self_grpc) == 0);
}

static void ping_other(struct grpc_call *call, const MasterPb__PingRequest *req)
{
    struct ping *p = calloc(1, sizeof *p);
    int rc;

    if (p == NULL) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    p->call = call;
    p->start_ns = (int64_t)clock_wall_ns();
    snprintf(p->target, sizeof p->target, "%s", req->target);
    rc = start(p, master_of_call(call), req->target_type);
    if (rc == 0) {
        grpc_call_set_user(call, p);
        return;
    }
    if (rc == DFS_ENOTFOUND)
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "unknown ping target %.200s of type %.40s", req->target, req->target_type);
    else
        grpc_call_finish(call, GRPC_UNKNOWN, "ping %.200s: %s", req->target, dfs_err_text(rc));
    grpc_channel_free(p->to_filer);
    free(p);
}

static void on_ping(struct grpc_call *call, struct bytes message)
{
    MasterPb__PingRequest *req = grpc_request(call, &master_pb__ping_request__descriptor, message);
    int64_t now_ns = (int64_t)clock_wall_ns();

    if (req == NULL)
        return;
    if (is_self(master_of_call(call), req))
        answer(call, now_ns, now_ns);
    else
        ping_other(call, req);
    protobuf_c_message_free_unpacked(&req->base, NULL);
}

static void on_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct ping *p = grpc_call_user(call);

    (void)status;
    (void)message;
    if (p != NULL)
        p->call = NULL;
}

const struct grpc_call_ops ping_ops = {.on_message = on_ping, .on_closed = on_closed};
