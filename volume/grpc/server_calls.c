/* Serves the calls about the server as a whole: status, maintenance mode, ping and leave. */
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/version.h"
#include "volume/base/keyless.h"
#include "volume/engine/store_usage.h"
#include "volume/grpc/calls.h"
#include "volume/grpc/maintenance.h"
#include "volume/health/volume_status.h"
#include "volume/heartbeat/heartbeat.h"
#include "volume/http/handlers.h"

static int server_status(struct rpc *c)
{
    struct location_info locations[STORE_LOCATIONS_MAX];
    uint32_t location_count = 0;
    for (uint32_t i = 0; i < store_location_count(deps_of(c)->store); i++) {
        store_location_df(deps_of(c)->store, i, &locations[location_count]);
        location_count += location_is_listed(&locations[location_count]);
    }
    VolumeServerPb__VolumeServerStatusResponse m = VOLUME_SERVER_PB__VOLUME_SERVER_STATUS_RESPONSE__INIT;
    VolumeServerPb__DiskStatus disk[STORE_LOCATIONS_MAX], *disks[STORE_LOCATIONS_MAX];
    VolumeServerPb__MemStatus mem = VOLUME_SERVER_PB__MEM_STATUS__INIT;
    VolumeServerPb__VolumeServerState state = maintenance_state(deps_of(c)->node);
    struct server_memory sm;
    for (uint32_t i = 0; i < location_count; i++) {
        const struct location_info *loc = &locations[i];
        volume_server_pb__disk_status__init(&disk[i]);
        disk[i].dir = (char *)(uintptr_t)loc->dir;
        disk[i].all = loc->total_bytes;
        disk[i].free = loc->free_bytes;
        disk[i].used = loc->total_bytes - loc->free_bytes;
        if (loc->total_bytes > 0) {
            disk[i].percent_free = (float)(100.0 * (double)loc->free_bytes / (double)loc->total_bytes);
            disk[i].percent_used = 100.0f - disk[i].percent_free;
        }
        disks[i] = &disk[i];
    }
    m.disk_statuses = disks;
    m.n_disk_statuses = location_count;
    server_memory(&sm);
    mem.goroutines = (int32_t)deps_of(c)->data->loop_count + 1;
    mem.all = sm.all_bytes;
    mem.free = sm.free_bytes;
    mem.used = sm.all_bytes - sm.free_bytes;
    mem.self = sm.self_bytes;
    mem.heap = sm.heap_bytes;
    m.memory_status = &mem;
    m.version = (char *)(uintptr_t)DFS_NAME_AND_VERSION;
    m.data_center = (char *)(uintptr_t)deps_of(c)->node->o.data_center;
    m.rack = (char *)(uintptr_t)deps_of(c)->node->o.rack;
    m.state = &state;
    return rpc_send(c, &m.base);
}

static int get_state(struct rpc *c)
{
    VolumeServerPb__GetStateResponse m = VOLUME_SERVER_PB__GET_STATE_RESPONSE__INIT;
    VolumeServerPb__VolumeServerState state = maintenance_state(deps_of(c)->node);
    m.state = &state;
    return rpc_send(c, &m.base);
}

static int set_state(struct rpc *c)
{
    const VolumeServerPb__SetStateRequest *q = c->request;
    int rc = q->state != NULL ? keyless_check_server(c, deps_of(c)->store) : 0;
    if (rc != 0)
        return rc;
    if (q->state != NULL && maintenance_set(deps_of(c)->node, deps_of(c)->store, q->state) != 0)
        return rpc_fail(c, DFS_ESTALE, "version mismatch: have %u, got %u", atomic_load(&deps_of(c)->node->state_version),
                        q->state->version);
    return get_state(c); /* the two responses have the same field */
}

struct ping {
    struct rpc *call;
    int64_t began_ns;
};

static void on_pinged(void *arg, int rc, int64_t remote_ns)
{
    struct ping *p = arg;
    VolumeServerPb__PingResponse m = VOLUME_SERVER_PB__PING_RESPONSE__INIT;
    const VolumeServerPb__PingRequest *q = p->call->request;
    char why[TOKEN_WHY_MAX];
    if (q->sample_file[0] != '\0' && tokens_enforced(TOKEN_WRITE) &&
        token_check(TOKEN_WRITE, bytes_str(q->sample_token), bytes_str(q->sample_file), why) != JWT_GOOD)
        m.token_error = why;
    m.start_time_ns = p->began_ns;
    m.remote_time_ns = remote_ns;
    m.stop_time_ns = (int64_t)clock_wall_ns();
    rpc_end(p->call, rc != 0 ? rc : rpc_send(p->call, &m.base));
    free(p);
}

/* The server never connects to an address from a request, so a master is pinged over the existing channel. */
static int ping(struct rpc *c)
{
    const VolumeServerPb__PingRequest *q = c->request;
    struct ping *p = malloc(sizeof *p);
    if (p == NULL)
        return DFS_ENOMEM;
    *p = (struct ping){c, (int64_t)clock_wall_ns()};
    if (q->target[0] == '\0' || strcmp(q->target, deps_of(c)->node->self_url) == 0) {
        on_pinged(p, 0, p->began_ns);
        return RPC_LATER;
    }
    if (strcmp(q->target_type, "master") == 0 && heartbeat_ping(deps_of(c)->heartbeat, q->target, on_pinged, p) == 0)
        return RPC_LATER;
    free(p);
    return rpc_fail(c, DFS_EINVAL, "unknown ping target %.100s of type %.20s", q->target, q->target_type);
}

static int leave(struct rpc *c)
{
    VolumeServerPb__VolumeServerLeaveResponse m = VOLUME_SERVER_PB__VOLUME_SERVER_LEAVE_RESPONSE__INIT;
    int rc = keyless_check_server(c, deps_of(c)->store);
    if (rc != 0)
        return rc;
    log_info("leaving the cluster on request");
    heartbeat_stop(deps_of(c)->heartbeat);
    return rpc_send(c, &m.base);
}

const struct rpc_method server_calls[] = {
    {SERVICE "VolumeServerStatus", PERM_LEGACY, RPC_LOOKS, RPC_ON_STORE, REQUEST(volume_server_status), server_status, 0},
    {SERVICE "GetState", PERM_LEGACY, RPC_LOOKS, RPC_ON_CONTROL, REQUEST(get_state), get_state, 0},
    {SERVICE "SetState", PERM_LEGACY, RPC_CHANGES, RPC_ON_STORE, REQUEST(set_state), set_state, 0},
    {SERVICE "Ping", PERM_LEGACY, RPC_LOOKS, RPC_ON_CONTROL, REQUEST(ping), ping, 0},
    {SERVICE "VolumeServerLeave", PERM_LEGACY, RPC_CHANGES, RPC_ON_CONTROL, REQUEST(volume_server_leave), leave, 0},
    {0},
};
