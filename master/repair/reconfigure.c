/* Sends VolumeConfigure to the members of a volume, and retries with exponential backoff. */
#include "master/repair/reconfigure.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/repair/planner.h"
#include "needle/err.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/backoff.h"
#include "net/sys/log.h"

/* Each call flushes two files, so few run at once in the whole cluster. */
#define CALLS_MAX 16u
#define CALL_MS   10000u
/* A server sends a heartbeat as soon as it has stored the value. */
#define REPORTED_MS 2000u
#define RETRY       ((struct backoff){.first_ms = 500, .limit_ms = 64000})

struct configure_call {
    struct repair *repair;
    uint32_t volume_id;
    const struct data_node *node;
};

bool reconfigure_is_pending(const struct repair *r, const struct reconfiguration *state, const struct condition *condition)
{
    return state->until_ms > planner_now_ms(r) && !condition_members_have(condition, state->replication);
}

/* A server rejects the call for as long as it vacuums the volume.  Its response has only a text. */
static bool is_busy(struct bytes why)
{
    struct bytes busy = bytes_str(dfs_err_text(DFS_EBUSY));

    return why.n >= busy.n && bytes_eq(bytes_of(why.p + why.n - busy.n, busy.n), busy);
}

static void note_failure(const struct configure_call *call, struct reconfiguration *state, struct bytes why)
{
    struct repair *r = call->repair;

    snprintf(r->conversions.failure, sizeof r->conversions.failure, "%.100s did not change the replication of volume %u: %.*s.",
             call->node->url, call->volume_id, BYTES_SHOWN(why, 200));
    if (state->retry_ms > planner_now_ms(r)) /* the calls to several members are one attempt */
        return;
    state->until_ms = planner_now_ms(r) + REPORTED_MS;
    state->retry_ms = state->until_ms + backoff_ms(RETRY, state->failures + 1u);
    state->failures = is_busy(why) ? 0 : (uint8_t)min_u64(state->failures + 1u, UINT8_MAX);
    if (state->failures == FAILURES_TOLD)
        log_warning("%s", r->conversions.failure);
}

static void on_configured(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct configure_call *call = arg;
    struct repair *r = call->repair;
    struct work_item *item = id_table_find(&r->work_items, call->volume_id);

    if (status == GRPC_OK)
        message = bytes_str(((const VolumeServerPb__VolumeConfigureResponse *)response)->error);
    if (item != NULL && (status != GRPC_OK || message.n > 0))
        note_failure(call, &item->reconfiguration, message);
    if (item != NULL)
        planner_wake(r);
    r->configure_calls--;
    free(call);
}

static bool call_member(struct repair *r, const struct condition *condition, struct data_node *n)
{
    VolumeServerPb__VolumeConfigureRequest request = VOLUME_SERVER_PB__VOLUME_CONFIGURE_REQUEST__INIT;
    struct configure_call *call = malloc(sizeof *call);
    char replication[4];

    if (call == NULL)
        return false;
    *call = (struct configure_call){r, condition->set_view.set.volume_id, n};
    replica_placement_format(condition->rp, replication);
    request.volume_id = call->volume_id;
    request.replication = replication;
    if (data_node_call(n, r->deps.loop, "/volume_server_pb.VolumeServer/VolumeConfigure", &request.base,
                       &volume_server_pb__volume_configure_response__descriptor, CALL_MS, on_configured, call) != 0) {
        free(call);
        return false;
    }
    r->configure_calls++;
    return true;
}

unsigned reconfigure_step(struct repair *r, struct reconfiguration *state, const struct condition *condition,
                          const struct reporter *blocked)
{
    uint8_t replication = replica_placement_to_byte(condition->rp);
    bool may_call = state->retry_ms <= planner_now_ms(r) && r->configure_calls < CALLS_MAX &&
                    (condition->traits & (TRAIT(UNVERIFIED) | TRAIT(INCONSISTENT))) == 0;

    FOREACH_REPLICA (replica, &condition->set_view) {
        if (!may_call || !replica_serves(replica) || replica_placement_to_byte(replica->replica->placement) == replication ||
            !call_member(r, condition, replica->node))
            continue;
        state->replication = replication;
        state->until_ms = planner_now_ms(r) + CALL_MS + REPORTED_MS;
    }
    if (state->failures < FAILURES_TOLD || condition_members_have(condition, replication))
        return TRAIT(CHANGING);
    reportf(blocked, "%s", r->conversions.failure);
    return TRAIT(BLOCKED);
}
