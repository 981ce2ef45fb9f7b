/* Makes the gRPC calls to the peer of a pair, paces them, and keeps track of peers that respond slowly. */
#include "volume/repair/pair.h"

#include <stdarg.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/pb_text.h"
#include "net/sys/clock.h"
#include "net/sys/thread.h"
#include "volume/base/node.h"

#define QUICK_QUEUE_BYTES (4u << 20)
/* The interval at which the replica set is checked while a response is awaited. */
#define GLANCE_MS         100u
/* The timeout for a peer's first response. After it expires, only one task at a time calls that peer, with COMPARE_MS. */
#define FIRST_RESPONSE_MS 1000u
#define COMPARE_MS        15000u
#define QUICK_RESPONSE_MS 4u

int pair_open(struct repairer *repairer, uint32_t volume_id, struct pair *p)
{
    struct replica_facts facts;
    struct volume_info info;

    *p = (struct pair){.repairer = repairer, .store = repairer->deps.store, .id = volume_id};
    sets_view(repairer->deps.sets, volume_id, &p->view);
    if (store_replica_facts(p->store, volume_id, &facts) != 0 || !store_volume_info(p->store, volume_id, &info))
        return pair_fail(p, DFS_EAGAIN, "the volume is not open");
    p->opening = facts.opening;
    p->inherited_ns = facts.inherited_ns;
    p->dir_index = info.location_index;
    p->version = info.version;
    p->repair_volume = repair_volume_get(repairer, volume_id);
    return p->repair_volume != NULL ? 0 : DFS_ENOMEM;
}

void pair_with(struct pair *p, uint32_t peer)
{
    CHECK(peer < p->view.count);
    p->peer = peer;
    p->responded = p->walking = p->salvages = false;
    p->has_responded_quickly = false;
    p->more_steps = 0;
    p->watermark_ns = 0;
}

const char *pair_url(const struct pair *p)
{
    return p->view.peers[p->peer]->at.url;
}

int pair_fail(struct pair *p, int rc, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(p->why, sizeof p->why, fmt, args);
    va_end(args);
    return rc;
}

int pair_bad_response(struct pair *p)
{
    return pair_fail(p, DFS_EPROTO, "the response from %s is invalid", pair_url(p));
}

int pair_holds(struct pair *p)
{
    struct set_view now;
    struct replica_facts facts;

    if (atomic_load(&p->repairer->stopping))
        return pair_fail(p, DFS_EAGAIN, "the server is stopping");
    sets_view(p->repairer->deps.sets, p->id, &now);
    if (now.generation != p->view.generation || now.role != p->view.role)
        return pair_fail(p, DFS_EAGAIN, "the replica set has changed");
    if (store_replica_facts(p->store, p->id, &facts) != 0 || facts.opening != p->opening)
        return pair_fail(p, DFS_EAGAIN, "the volume was closed");
    return 0;
}

int pair_pace(struct pair *p, uint64_t bytes)
{
    p->paced_bytes += bytes;
    if (p->paced_bytes > QUICK_QUEUE_BYTES && p->may_lower_priority) {
        p->may_lower_priority = false;
        thread_lower_priority();
    }
    if (p->paced_bytes > QUICK_QUEUE_BYTES && p->long_queue != QUEUE_QUICK && p->repair_volume->work_queue != p->long_queue &&
        !repair_change_queue(p->repairer, p->repair_volume, p->long_queue, p->dir_index)) {
        p->is_postponed = true;
        return pair_fail(p, DFS_EAGAIN, "other volumes have priority");
    }
    return repair_pace(p->repairer, p->dir_index, bytes) == 0 ? pair_holds(p) : DFS_EAGAIN;
}

/* ---- calls ---- */

static int call_failed(struct pair *p, const struct pair_call *call, int rc)
{
    return rc == DFS_EPROTO ? pair_bad_response(p) : pair_fail(p, DFS_EAGAIN, "%s: %s", pair_url(p), call->ask.why);
}

static int send_request(struct pair *p, struct grpc_sync_call ask, uint32_t silence_ms, struct pair_call *call)
{
    *call = (struct pair_call){.ask = ask, .silence_ms = silence_ms, .sent_ms = clock_mono_ms()};
    call->ask.to = &p->view.peers[p->peer]->at.addr;
    call->ask.silence_ms = GLANCE_MS;
    call->ask.message_max = WIRE_RESPONSE_BYTES_MAX;
    metric_add(&p->repairer->sent_bytes, protobuf_c_message_get_packed_size(ask.request));
    int rc = grpc_stream_open(p->repairer->deps.caller, &call->ask, &call->stream);
    return rc == 0 ? 0 : call_failed(p, call, rc);
}

static uint64_t heard_ms(const struct pair *p, const struct pair_call *call)
{
    uint64_t served_ms = call->peer_fetches ? atomic_load(&p->repair_volume->served_ms) : 0;

    return max_u64(grpc_stream_heard_ms(call->stream), served_ms);
}

/* A peer that hangs is marked OUT, which ends the wait long before the timeout. */
static int await_response(struct pair *p, struct pair_call *call, const ProtobufCMessage **response)
{
    for (;;) {
        uint64_t began_ms = clock_mono_ms();
        int rc = grpc_stream_next(call->stream, response);
        uint64_t now_ms = clock_mono_ms();

        if (rc == 0 && *response != NULL) {
            metric_add(&p->repairer->received_bytes, protobuf_c_message_get_packed_size(*response));
            call->took_ms = grpc_stream_heard_ms(call->stream) - call->sent_ms;
            p->has_responded_quickly |= call->took_ms <= QUICK_RESPONSE_MS;
            return 0;
        }
        uint64_t until_ms = heard_ms(p, call) + call->silence_ms;
        bool still_open = rc == DFS_ETIMEOUT && now_ms - began_ms >= GLANCE_MS / 2 && now_ms < until_ms;
        rc = still_open ? pair_holds(p) : call_failed(p, call, rc == 0 ? DFS_EPROTO : rc);
        if (rc != 0)
            return rc;
    }
}

int pair_call_begin(struct pair *p, const char *path, DfsPb__PeerRequest *request, uint32_t silence_ms, struct pair_call *call)
{
    struct grpc_sync_call ask = {.path = path, .request = &request->base, .response_type = &dfs_pb__peer_response__descriptor};

    request->member = pb_text(p->repairer->deps.node->self_url);
    request->volume_id = p->id;
    request->generation = p->view.generation;
    return send_request(p, ask, silence_ms, call);
}

int pair_call_wait(struct pair *p, struct pair_call *call, const DfsPb__PeerResponse **response)
{
    const ProtobufCMessage *message;
    int rc = await_response(p, call, &message);

    if (rc != 0)
        return rc;
    *response = (const DfsPb__PeerResponse *)message;
    return (*response)->crc == wire_response_crc(*response) ? 0 : pair_bad_response(p);
}

int pair_call(struct pair *p, const char *path, DfsPb__PeerRequest *request, struct pair_call *call,
              const DfsPb__PeerResponse **response)
{
    int rc = pair_call_begin(p, path, request, PAIR_CALL_MS, call);

    return rc == 0 ? pair_call_wait(p, call, response) : rc;
}

void pair_call_end(struct pair_call *call)
{
    grpc_stream_close(call->stream);
    call->stream = NULL;
}

/* ---- Compare ---- */

static int take_statuses(struct pair *p, const DfsPb__CompareResponse *response, uint32_t count, DfsPb__ReplicaStatus *out)
{
    if (response->n_statuses != count)
        return pair_bad_response(p);
    for (uint32_t i = 0; i < count; i++) {
        out[i] = *response->statuses[i];
        if (stamp_is_credible(compare_latest_ns(&out[i])))
            stamps_seen(p->repairer->deps.stamps, compare_latest_ns(&out[i]));
        else
            out[i].outcome = OUTCOME(OTHER_WATERMARK);
    }
    return 0;
}

static int compare_within(struct pair *p, DfsPb__Comparison *comparisons, uint32_t count, uint32_t ms, DfsPb__ReplicaStatus *out)
{
    DfsPb__Comparison *list[WIRE_COMPARISONS_MAX];
    DfsPb__CompareRequest request = DFS_PB__COMPARE_REQUEST__INIT;
    struct grpc_sync_call ask = {.path = PEER_SERVICE "Compare",
                                 .request = &request.base,
                                 .response_type = &dfs_pb__compare_response__descriptor,
                                 .deadline_ms = ms};
    struct pair_call call;
    const ProtobufCMessage *response = NULL;

    CHECK(count <= WIRE_COMPARISONS_MAX);
    for (uint32_t i = 0; i < count; i++)
        list[i] = &comparisons[i];
    request.member = pb_text(p->repairer->deps.node->self_url);
    request.comparisons = list;
    request.n_comparisons = count;
    int rc = send_request(p, ask, ms, &call);
    if (rc == 0)
        rc = await_response(p, &call, &response);
    if (response != NULL)
        rc = take_statuses(p, (const DfsPb__CompareResponse *)response, count, out);
    pair_call_end(&call);
    return rc;
}

/* Returns a free entry if peer is NULL. */
static struct suspect *suspect_locked(struct repairer *repairer, const struct peer *peer)
{
    for (uint32_t i = 0; i < REPAIR_SUSPECTS_MAX; i++)
        if (repairer->suspects[i].peer == peer)
            return &repairer->suspects[i];
    return NULL;
}

/* Returns false if another task is already waiting for this slow peer. If this task becomes that one, *probe is the entry. */
static bool may_call(struct repairer *repairer, const struct peer *peer, struct suspect **probe)
{
    pthread_mutex_lock(&repairer->lock);
    *probe = suspect_locked(repairer, peer);
    bool may = *probe == NULL || !(*probe)->probed;
    if (*probe != NULL)
        (*probe)->probed = true;
    pthread_mutex_unlock(&repairer->lock);
    return may;
}

static void note_speed(struct repairer *repairer, const struct peer *peer, struct suspect *probe, bool slow)
{
    pthread_mutex_lock(&repairer->lock);
    if (probe == NULL && slow && suspect_locked(repairer, peer) == NULL)
        probe = suspect_locked(repairer, NULL);
    if (probe != NULL)
        *probe = (struct suspect){.peer = slow ? peer : NULL};
    pthread_mutex_unlock(&repairer->lock);
}

int pair_compare(struct pair *p, DfsPb__Comparison *comparisons, uint32_t count, DfsPb__ReplicaStatus *out)
{
    const struct peer *peer = p->view.peers[p->peer];
    uint64_t began_ms = clock_mono_ms();
    struct suspect *probe;

    if (p->responded)
        return compare_within(p, comparisons, count, COMPARE_MS, out);
    if (!may_call(p->repairer, peer, &probe))
        return pair_fail(p, DFS_EAGAIN, "%s does not respond", pair_url(p));
    int rc = compare_within(p, comparisons, count, probe != NULL ? COMPARE_MS : FIRST_RESPONSE_MS, out);
    note_speed(p->repairer, peer, probe, clock_mono_ms() - began_ms >= FIRST_RESPONSE_MS - GLANCE_MS);
    p->responded = rc == 0;
    return rc;
}
