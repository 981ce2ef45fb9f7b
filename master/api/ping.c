/* Ping: calls the named server, and reports when it responded.
 *
 * The name comes from a request, so it only selects one of the servers that are connected to us; it is never dialled as given.
 * A volume server is called over our existing channel.  A filer is called at the address that its own connection comes from,
 * whatever host it claims.  A master is called at its address in the member list.  Filers and SeaweedFS's volume servers connect
 * only to the leader, so a follower forwards those pings. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/api/keep_connected.h"
#include "master/api/master_grpc.h"
#include "master/raft/members.h"
#include "master/topology/topology.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/work.h"

#define PING_TIMEOUT_MS 5000u
#define PING_LOOK_UPS_MAX 64u

struct ping {
    struct grpc_call *call;        /* NULL when the client went away */
    struct grpc_channel *channel;  /* ours, for this call alone; NULL for a volume server */
    struct work look_up;           /* of a master's name */
    struct addr master_at;
    int look_up_rc;
    int64_t start_ns;
    char target[ADDR_TEXT_MAX];
};

static void respond(struct grpc_call *call, int64_t start_ns, int64_t remote_ns)
{
    MasterPb__PingResponse resp = MASTER_PB__PING_RESPONSE__INIT;

    resp.start_time_ns = start_ns;
    resp.remote_time_ns = remote_ns;
    resp.stop_time_ns = (int64_t)clock_wall_ns();
    grpc_call_reply(call, &resp.base);
}

/* Ends a call that is still on it. */
static void close_channel(struct ping *p)
{
    struct grpc_channel *ch = p->channel;

    p->channel = NULL;
    grpc_channel_free(ch);
}

static void on_response(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    const MasterPb__PingResponse *r = (const MasterPb__PingResponse *)response;
    struct ping *p = arg;

    if (p->call != NULL) {
        grpc_call_set_user(p->call, NULL);
        if (status == GRPC_OK && r != NULL)
            respond(p->call, p->start_ns, r->start_time_ns);
        else
            grpc_call_finish(p->call, GRPC_UNKNOWN, "ping %s: %s %.*s", p->target, grpc_status_name(status),
                             BYTES_SHOWN(message, 200));
    }
    close_channel(p);
    free(p);
}

/* All Ping messages have the same numbers, whoever is asked. */
static int ask(struct ping *p, struct grpc_channel *ch, const char *path)
{
    MasterPb__PingRequest req = MASTER_PB__PING_REQUEST__INIT;

    return grpc_unary(ch, path, &req.base, &master_pb__ping_response__descriptor, PING_TIMEOUT_MS, on_response, p);
}

static void look_up(struct work *w)
{
    struct ping *p = CONTAINER_OF(w, struct ping, look_up);

    p->look_up_rc = addr_look_up(&p->master_at);
}

static void on_looked_up(struct work *w)
{
    struct ping *p = CONTAINER_OF(w, struct ping, look_up);
    int rc = p->call != NULL ? p->look_up_rc : DFS_ECANCELLED;

    if (rc == 0)
        rc = grpc_channel_new(w->loop, &p->master_at, NULL, NULL, &p->channel);
    if (rc == 0)
        rc = ask(p, p->channel, "/master_pb.Seaweed/Ping");
    if (rc != 0)
        on_response(p, GRPC_UNAVAILABLE, bytes_str(dfs_err_text(rc)), NULL);
}

static int start_to_master(struct ping *p, struct master_api *api)
{
    const struct raft_member *member = member_named(raft_view(api->raft), p->target);

    if (member == NULL || addr_parse(bytes_str(member->address), &p->master_at) != 0)
        return DFS_ENOTFOUND;
    if (work_pending(api->names) >= PING_LOOK_UPS_MAX)
        return DFS_EBUSY;
    p->look_up = (struct work){.loop = api->loop, .run = look_up, .done = on_looked_up};
    work_submit(api->names, &p->look_up);
    return 0;
}

static int start(struct ping *p, struct master_api *api, const char *type)
{
    struct grpc_channel *ch;
    struct data_node *n;
    struct addr at;
    char url[ADDR_TEXT_MAX];
    int rc = addr_parse(bytes_str(p->target), &at);

    if (rc != 0)
        return DFS_ENOTFOUND;
    if (strcmp(type, "master") == 0)
        return start_to_master(p, api);
    if (strcmp(type, "filer") == 0) {
        if (!keep_connected_filer(api, &at, &at))
            return DFS_ENOTFOUND;
        rc = grpc_channel_new(api->loop, &at, NULL, NULL, &p->channel);
        return rc != 0 ? rc : ask(p, p->channel, "/filer_pb.SeaweedFiler/Ping");
    }
    addr_format(&at, url);
    n = strcmp(type, "volumeServer") == 0 ? topology_find_node(api->topology, bytes_str(url)) : NULL;
    if (n == NULL)
        return DFS_ENOTFOUND;
    rc = n->up ? data_node_channel(n, api->loop, &ch) : DFS_EUNAVAILABLE;
    return rc != 0 ? rc : ask(p, ch, "/volume_server_pb.VolumeServer/Ping");
}

static bool is_self(const struct master_node *self, const MasterPb__PingRequest *req)
{
    if (req->target[0] == '\0')
        return true;
    return strcmp(req->target_type, "master") == 0 &&
           (strcmp(req->target, self->address) == 0 || strcmp(req->target, self->grpc_address) == 0);
}

static void on_ping(struct grpc_call *call, struct bytes message);

static void ping_other(struct grpc_call *call, struct bytes message, const MasterPb__PingRequest *req)
{
    struct master_api *api = api_of_call(call);
    struct ping *p = calloc(1, sizeof *p);
    int rc;

    if (p == NULL) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    p->call = call;
    p->start_ns = (int64_t)clock_wall_ns();
    snprintf(p->target, sizeof p->target, "%s", req->target);
    rc = start(p, api, req->target_type);
    if (rc == 0) {
        grpc_call_set_user(call, p);
        grpc_call_pause(call); /* a second message would take this one's place */
        return;
    }
    if (!master_leads(api->self) && strcmp(req->target_type, "master") != 0)
        relay_grpc(api->relay, &(struct relay_message){call, message, BY_LEADER, false, on_ping});
    else if (rc == DFS_ENOTFOUND)
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "unknown ping target %.200s of type %.40s", req->target, req->target_type);
    else
        grpc_call_finish(call, GRPC_UNKNOWN, "ping %.200s: %s", req->target, dfs_err_text(rc));
    close_channel(p);
    free(p);
}

static void on_ping(struct grpc_call *call, struct bytes message)
{
    MasterPb__PingRequest *req = grpc_request(call, &master_pb__ping_request__descriptor, message);
    int64_t now_ns = (int64_t)clock_wall_ns();

    if (req == NULL)
        return;
    if (is_self(api_of_call(call)->self, req))
        respond(call, now_ns, now_ns);
    else
        ping_other(call, message, req);
    grpc_request_free(req);
}

static void on_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    struct ping *p = grpc_call_user(call);

    if (p == NULL)
        return;
    p->call = NULL;
    close_channel(p);
}

const struct grpc_call_ops ping_ops = {.on_message = on_ping, .on_closed = on_closed};

/* For the checks of port_check.h. */
static void on_echo(struct grpc_call *call, struct bytes message)
{
    grpc_call_finish(call, grpc_status_from_err(grpc_call_send_raw(call, message)), NULL);
}

const struct grpc_call_ops echo_ops = {.on_message = on_echo, .on_closed = grpc_ignore_closed};
