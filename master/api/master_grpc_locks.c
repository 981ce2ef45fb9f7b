/* The gRPC service: administrators' locks. */
#include <stdio.h>
#include <string.h>

#include "master/api/master_grpc.h"
#include "master/base/admin_lock.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

static bool is_holder(const struct admin_lock *l, int64_t token, int64_t time_ns)
{
    return l->state.token == (uint64_t)token && l->state.time_ns == (uint64_t)time_ns;
}

static void grant(struct grpc_call *call, struct admin_lock *l)
{
    MasterPb__LeaseAdminTokenResponse resp = MASTER_PB__LEASE_ADMIN_TOKEN_RESPONSE__INIT;

    admin_lock_renew(api_of_call(call)->locks, l);
    resp.token = (int64_t)l->state.token;
    resp.lock_ts_ns = (int64_t)l->state.time_ns;
    grpc_call_reply(call, &resp.base);
}

/* Full disks do not keep a lock from being granted: an operator needs it to make room. */
static void on_committed(void *arg, int rc, const char *why)
{
    struct pending_call *p = arg;
    struct master_api *api = p->api;

    if (rc == DFS_ECANCELLED || rc == DFS_ESTALE) {
        pending_done(p, rc, why);
        return;
    }
    for (size_t i = 0; i < ARRAY_LEN(api->locks->all); i++) {
        if (p->call != NULL && api->locks->all[i].until_ms != 0 && api->locks->all[i].state.token == p->token) {
            grant(p->call, &api->locks->all[i]);
            pending_free(p);
            return;
        }
    }
    pending_finish(p, GRPC_RESOURCE_EXHAUSTED, "the lease expired before the lock was committed; try again");
}

static void take(struct grpc_call *call, struct bytes message, struct admin_lock *l)
{
    struct master_api *api = api_of_call(call);
    struct pending_call *p;
    int rc;

    l->state.token = (rand_u64() >> 1) | 1; /* a client without a lock sends 0 */
    l->state.time_ns = clock_wall_ns();
    if (!admin_locks_logged(api->locks)) {
        grant(call, l);
        return;
    }
    p = pending_new(call, message);
    if (p == NULL)
        return;
    p->token = l->state.token;
    rc = raft_cluster_propose(api->raft, &(struct entry){.op = ENTRY_LOCK, .lock = l->state}, on_committed, p);
    if (rc == 0)
        admin_lock_renew(api->locks, l);
    else
        pending_done(p, rc, dfs_err_text(rc));
}

static void on_lease_token(struct grpc_call *call, struct bytes message)
{
    MasterPb__LeaseAdminTokenRequest *req = grpc_request(call, &master_pb__lease_admin_token_request__descriptor, message);
    struct admin_lock *l;

    if (req == NULL)
        return;
    l = strlen(req->lock_name) < sizeof l->state.name ? admin_lock_find(api_of_call(call)->locks, req->lock_name, true) : NULL;
    if (l == NULL) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "too many locks are held");
    } else if (l->until_ms != 0 && !is_holder(l, req->previous_token, req->previous_lock_time)) {
        grpc_call_finish(call, GRPC_UNKNOWN, "already locked by %s", l->state.client);
    } else {
        snprintf(l->state.name, sizeof l->state.name, "%s", req->lock_name);
        snprintf(l->state.client, sizeof l->state.client, "%.100s", req->client_name);
        snprintf(l->state.message, sizeof l->state.message, "%.100s", req->message);
        if (l->until_ms != 0)
            grant(call, l);
        else
            take(call, message, l);
    }
    grpc_request_free(req);
}

static void on_release_token(struct grpc_call *call, struct bytes message)
{
    MasterPb__ReleaseAdminTokenRequest *req = grpc_request(call, &master_pb__release_admin_token_request__descriptor, message);
    MasterPb__ReleaseAdminTokenResponse resp = MASTER_PB__RELEASE_ADMIN_TOKEN_RESPONSE__INIT;
    struct admin_lock *l;

    if (req == NULL)
        return;
    l = admin_lock_find(api_of_call(call)->locks, req->lock_name, false);
    if (l != NULL && is_holder(l, req->previous_token, req->previous_lock_time))
        admin_lock_give_back(api_of_call(call)->locks, l);
    grpc_call_reply(call, &resp.base);
    grpc_request_free(req);
}

static void on_lock_status(struct grpc_call *call, struct bytes message)
{
    MasterPb__GetAdminLockStatusRequest *req = grpc_request(call, &master_pb__get_admin_lock_status_request__descriptor, message);
    MasterPb__GetAdminLockStatusResponse resp = MASTER_PB__GET_ADMIN_LOCK_STATUS_RESPONSE__INIT;
    struct admin_lock *l;

    if (req == NULL)
        return;
    l = admin_lock_find(api_of_call(call)->locks, req->lock_name, false);
    if (l != NULL) {
        resp.is_locked = true;
        resp.client_name = l->state.client;
        resp.message = l->state.message;
    }
    grpc_call_reply(call, &resp.base);
    grpc_request_free(req);
}

const struct grpc_call_ops lease_token_ops = {.on_message = on_lease_token, .on_closed = pending_closed};
const struct grpc_call_ops release_token_ops = {.on_message = on_release_token, .on_closed = grpc_ignore_closed};
const struct grpc_call_ops lock_status_ops = {.on_message = on_lock_status, .on_closed = grpc_ignore_closed};
