/* Ends a call whose peer has fallen silent, however long the call has taken so far.
 *
 * A call makes progress when bytes arrive for it, interim responses included, when the peer's host acknowledges more of its
 * request, and, while it waits in line, when a call ahead of it does.  Its silence is excused for a limited time while the peer's
 * host is heard on a slow link (net/slow_links.h).  Time in which the caller has paused it, or this loop did not run, does not
 * count.  Only a call that lasts longer than one period is looked at, so a quick one costs no system call. */
#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_client_internal.h"
#include "net/http/injected_bugs.h"
#include "net/slow_links.h"
#include "net/sys/cpu_shortage.h"

#define PERIOD_MS          200u
#define LONG_SILENCE_MS    5000u
#define LONG_PERIOD_MS     1000u
#define PERIODS_MIN        4u     /* in the silence that a call allows */
#define EXCUSED_TRANSIT_MS 15000u /* TCP needs about as long for six retransmissions */
#define EXCUSED_PENDING_MS 3000u  /* the response may have been lost a few times, but a disk may also hang */
#define LOST_TIMEOUTS      2u     /* of TCP, in a row */

/* How far the bytes of a call have got. */
struct position {
    uint64_t acknowledged_bytes; /* only its growth has a meaning */
    uint64_t shared_bytes;       /* that have arrived ahead of its response on a multiplexed connection */
    bool is_in_transit;          /* the call waits for the network, and not for the server */
};

static uint64_t now_of(const struct http_call *call)
{
    return loop_now_ms(call->client->o.loop);
}

static uint64_t period_ms(const struct http_call *call)
{
    if (call->silence.limit_ms > LONG_SILENCE_MS && call->on_progress == NULL)
        return LONG_PERIOD_MS;
    return min_u64(PERIOD_MS, call->silence.limit_ms / PERIODS_MIN + 1);
}

static void note_heard(struct call_silence *s, uint64_t at_ms)
{
    if (at_ms > s->since_ms && !INJECTED(HTTP_BUG_IGNORES_PROGRESS))
        s->since_ms = s->heard_ms = at_ms;
}

static void note_progress(struct http_call *call, uint64_t at_ms)
{
    struct call_silence *s = &call->silence;

    if (at_ms <= s->progress_ms)
        return;
    s->longest_ms = max_u64(s->longest_ms, at_ms - s->progress_ms);
    s->progress_ms = at_ms;
    note_heard(s, at_ms);
}

static struct position position_of(const struct http_call *call)
{
    struct client_conn *conn = call->conn;
    struct position at = {0};

    if (mux_is_channel(&conn->sock)) {
        struct mux_position channel = mux_position_of(&conn->sock);

        at.acknowledged_bytes = channel.acknowledged_bytes;
        at.shared_bytes = channel.is_inside_frame ? channel.received_bytes : 0;
        at.is_in_transit = !channel.is_delivered || channel.is_inside_frame;
    } else if (call->silence.acknowledged_bytes < call->send_bytes) {
        ssize_t under_way = sock_under_way(&conn->sock);

        if (under_way >= 0)
            at.acknowledged_bytes = call->sent_bytes - min_u64((uint64_t)under_way, call->sent_bytes);
        at.is_in_transit = under_way > 0;
    }
    at.is_in_transit |= conn->answer_begun;
    return at;
}

/* Takes note of what has moved since the last look.  Returns whether the call waits for the network. */
static bool look_at_transfer(struct http_call *call)
{
    struct call_silence *s = &call->silence;
    const struct sockaddr *host = client_peer_host(call->peer);
    struct position at = position_of(call);
    uint64_t passed_ms = now_of(call) - s->looked_ms;
    uint64_t moved_bytes = s->received_bytes;

    /* It is not known when the acknowledgement came.  The earliest time does not delay the verdict on a stopped process. */
    if (at.acknowledged_bytes > s->acknowledged_bytes) {
        /* The host of a stopped process acknowledges the start of every request, which would keep the line waiting for ever. */
        if (s->acknowledged_bytes > 0)
            call->peer->progress_ms = max_u64(call->peer->progress_ms, s->looked_ms);
        moved_bytes += at.acknowledged_bytes - s->acknowledged_bytes;
        s->acknowledged_bytes = at.acknowledged_bytes;
        note_progress(call, s->looked_ms);
        s->heard_ms = max_u64(s->heard_ms, s->looked_ms); /* also if that is when the call began */
    }
    /* The interim responses to a read tell of a busy disk, which must not excuse the silence of the host's other disks. */
    if (s->received_bytes > 0 && (call->has_body || call->conn->answer_begun))
        slow_links_note(host, moved_bytes, passed_ms, s->progress_ms);
    if (s->shared_bytes != 0 && at.shared_bytes > s->shared_bytes)
        slow_links_note(host, at.shared_bytes - s->shared_bytes, passed_ms, now_of(call));
    s->shared_bytes = max_u64(s->shared_bytes, at.shared_bytes);
    return at.is_in_transit;
}

/* TCP doubles its wait with each loss.  After the other transfers have ended, a connection may thus rest as long again. */
uint64_t client_transit_excused_until_ms(uint64_t silent_since_ms, uint64_t host_heard_ms)
{
    if (host_heard_ms <= silent_since_ms)
        return host_heard_ms;
    return silent_since_ms + min_u64(2 * (host_heard_ms - silent_since_ms), EXCUSED_TRANSIT_MS);
}

static void look(struct http_call *call)
{
    struct call_silence *s = &call->silence;
    bool is_connected = call->state == CALL_ON_CONN && call->conn != NULL && call->conn->state == CONN_BUSY;
    bool is_in_transit = !is_connected || look_at_transfer(call);
    uint64_t host_ms = slow_links_heard_ms(client_peer_host(call->peer));

    if (call->state == CALL_IN_LINE)
        note_progress(call, call->peer->progress_ms);
    uint64_t excused_until_ms = min_u64(host_ms, s->progress_ms + EXCUSED_PENDING_MS);

    if (is_in_transit)
        excused_until_ms = client_transit_excused_until_ms(s->progress_ms, host_ms);
    note_heard(s, min_u64(excused_until_ms, now_of(call)));
    if (s->is_default && !is_connected)
        s->since_ms = now_of(call);
}

uint64_t client_peer_grace_ms(const struct client_peer *peer)
{
    const struct http_client *c = peer->client;

    return max_u64(grace_ms(&peer->grace, loop_now_ms(c->o.loop)), c->foreign_host == NULL ? cpu_shortage_grace_ms() : 0);
}

static uint64_t allowed_ms(const struct http_call *call)
{
    return call->silence.limit_ms + client_peer_grace_ms(call->peer);
}

/* A kernel acknowledges packets however busy its processes are, so a shortage of CPU time does not explain retransmissions. */
static bool is_overdue(const struct http_call *call, uint64_t silent_ms)
{
    if (silent_ms >= allowed_ms(call))
        return true;
    return silent_ms >= call->silence.limit_ms + grace_ms(&call->peer->grace, now_of(call)) && call->conn != NULL &&
           sock_acks(mux_carrier(&call->conn->sock)).timeouts >= LOST_TIMEOUTS;
}

static void plan_look(struct http_call *call)
{
    struct call_silence *s = &call->silence;
    uint64_t due_ms = s->since_ms + allowed_ms(call); /* another thread may just have ended the grace */
    uint64_t left_ms = due_ms - min_u64(due_ms, now_of(call));

    s->looked_ms = now_of(call);
    s->received_bytes = 0;
    wheel_set(&call->client->wheel, &s->timer, min_u64(period_ms(call), left_ms));
}

static void on_look(struct wheel_node *node)
{
    struct http_call *call = CONTAINER_OF(node, struct http_call, silence.timer);
    struct call_silence *s = &call->silence;
    uint64_t now_ms = now_of(call);
    uint64_t late_ms = now_ms - min_u64(now_ms, node->due_ms + UINT64_C(2) * WHEEL_TICK_MS);

    if (call->conn != NULL && call->conn->paused) {
        client_silence_restart(call);
        return;
    }
    look(call);
    s->since_ms = min_u64(s->since_ms + late_ms, now_ms);
    if (is_overdue(call, now_ms - s->since_ms)) {
        client_call_end(call, DFS_ETIMEOUT);
        return;
    }
    plan_look(call);
    if (s->heard_ms > s->reported_ms && call->on_progress != NULL) {
        uint64_t spent_ms = min_u64(s->heard_ms - s->reported_ms, UINT64_C(2) * PERIOD_MS);

        s->reported_ms = s->heard_ms;
        call->on_progress(call->arg, (uint32_t)spent_ms);
    }
}

void client_silence_restart(struct http_call *call)
{
    struct call_silence *s = &call->silence;

    s->since_ms = s->progress_ms = now_of(call);
    if (s->limit_ms != 0 && !wheel_pending(&s->timer))
        plan_look(call);
}

void client_silence_start(struct http_call *call, const struct http_call_request *req)
{
    struct call_silence *s = &call->silence;

    *s = (struct call_silence){.timer.fn = on_look, .limit_ms = req->silence_ms, .reported_ms = now_of(call)};
    s->is_default = req->silence_ms == 0 && req->deadline_ms == 0;
    if (s->is_default)
        s->limit_ms = call->client->o.stall_timeout_ms;
    client_silence_restart(call);
}

void client_silence_stop(struct http_call *call)
{
    wheel_cancel(&call->client->wheel, &call->silence.timer);
}

void client_silence_note_received(struct http_call *call, size_t bytes)
{
    call->silence.received_bytes += bytes;
    call->peer->progress_ms = now_of(call);
    note_progress(call, now_of(call));
}

void http_call_set_silence(struct http_call *call, uint32_t ms)
{
    if (call->state == CALL_OFFLOADED) {
        client_offload_set_silence(call, ms);
        return;
    }
    if (ms != call->silence.limit_ms)
        client_silence_stop(call);
    call->silence.limit_ms = ms;
    call->silence.is_default = false;
    if (call->state != CALL_WAITING)
        client_silence_restart(call);
}

uint64_t http_call_heard_ms(const struct http_call *call)
{
    return call->silence.heard_ms;
}

uint32_t http_call_longest_silence_ms(const struct http_call *call)
{
    return (uint32_t)min_u64(call->silence.longest_ms, UINT32_MAX);
}
