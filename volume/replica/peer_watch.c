/* Pings the peers (servers with other replicas) whose responses to writes are overdue, to tell a slow disk from a stopped
 * server.
 *
 * Each loop keeps a list of its calls in flight. One timer checks them all, so a timely write costs only two list operations. A
 * call without progress for PEER_QUIET_MS causes a ping to its peer's gRPC port, and all calls to that peer share the ping. If the
 * peer responds, its calls wait on, unless it has left the replica set and is no longer needed. If nothing at all is heard from the
 * peer, its stalled calls time out at once, and the leading master is told. A write that another server passes on to the peer has
 * no call of its own here; its *carrier* is the call to that server. */
#include "volume/replica/peer_watch.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/health/peer_timing.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/cpu_shortage.h"
#include "volume/sets/sets.h"

#define TICK_MS 50u
#define PINGS_MAX 16u
#define KEEP_MS   5000u /* how long a connection stays open for the next ping, to spare a busy peer a TLS handshake */

struct ping {
    struct peer_watch *watch;
    const struct peer *peer; /* NULL if this slot is free */
    struct grpc_channel *channel;
    uint64_t sent_ms;
    bool is_answered, has_other_response;
};

struct peer_watch {
    struct loop *loop;
    struct sets *sets;
    struct loop_timer timer;
    LIST_HEAD(, watched_call) calls;
    struct ping pings[PINGS_MAX];
};

static void ping_end(struct ping *p)
{
    struct grpc_channel *channel = p->channel;

    *p = (struct ping){0};
    grpc_channel_free(channel);
}

/* Returns when the call, or the call that carries its write, last made progress; 0 if unknown. */
static uint64_t progress_ms(const struct watched_call *c)
{
    const struct watched_call *sent = c->carrier != NULL ? c->carrier : c;

    return sent->peer != NULL ? http_call_heard_ms(sent->call) : 0;
}

static uint64_t heard_ms(const struct watched_call *c)
{
    return max_u64(c->heard_ms, progress_ms(c));
}

/* Whether a call to the ping's peer has been without progress since before the ping. */
static bool is_waited_for(const struct ping *p)
{
    const struct watched_call *c;

    LIST_FOREACH (c, &p->watch->calls, link)
        if (c->peer == p->peer && heard_ms(c) < p->sent_ms)
            return true;
    return false;
}

/* Applies a ping's result to all calls to its peer. Only a ping that timed out counts as lost. */
static void on_pong(void *arg, enum grpc_status status, struct bytes, const ProtobufCMessage *)
{
    struct ping *p = arg;
    struct peer_watch *w = p->watch;
    struct watched_call *c;

    if (w == NULL)
        return;
    uint64_t now_ms = loop_now_ms(w->loop);
    /* A timeout that is noticed much too late does not count, because then this process has stalled, not the peer. */
    bool is_lost = status == GRPC_DEADLINE_EXCEEDED && now_ms - p->sent_ms < 2ull * PEER_PING_MS + cpu_shortage_grace_ms();
    bool is_silent = is_lost && !p->has_other_response && is_waited_for(p);

    LIST_FOREACH(c, &w->calls, link) {
        if (c->peer != p->peer)
            continue;
        if (!is_lost || is_silent) /* restart the wait, unless a lost ping proves nothing and must be repeated */
            c->heard_ms = now_ms;
        c->is_silent = is_silent && progress_ms(c) < p->sent_ms;
        if (c->carrier == NULL && (c->is_silent || c->is_needless(c)))
            http_call_set_deadline(c->call, 1);
    }
    if (is_silent)
        sets_report_silent(w->sets, p->peer->at.url);
    if (status == GRPC_OK)
        p->is_answered = true;
    else
        ping_end(p);
}

/* Returns the peer's slot in `pings`, else a free one, else one that only keeps a connection open, else NULL. */
static struct ping *find_slot(struct peer_watch *w, const struct peer *peer)
{
    struct ping *spare = NULL;

    for (struct ping *p = w->pings; p < w->pings + PINGS_MAX; p++) {
        if (p->peer == peer)
            return p;
        if (p->peer == NULL || (spare == NULL && p->is_answered))
            spare = p;
    }
    return spare;
}

/* Pings the peer, unless a ping to it is in flight or no slot is available. */
static void ping(struct peer_watch *w, const struct peer *peer)
{
    static const struct grpc_channel_ops no_ops;
    VolumeServerPb__PingRequest request = VOLUME_SERVER_PB__PING_REQUEST__INIT;
    struct ping *p = find_slot(w, peer);

    if (p == NULL || (p->peer == peer && !p->is_answered))
        return;
    if (p->peer != peer)
        ping_end(p);
    if (p->channel == NULL && grpc_channel_new(w->loop, &peer->at.addr, &no_ops, NULL, &p->channel) != 0)
        return; /* without a ping, the call still ends at its own timeout */
    sets_report_no_response(w->sets, peer); /* even if the ping succeeds, because it does not test the HTTP port */
    p->watch = w;
    p->peer = peer;
    p->is_answered = p->has_other_response = false;
    p->sent_ms = loop_now_ms(w->loop);
    grpc_channel_set_tls(p->channel, TLS_GRPC_VOLUME_CLIENT);
    if (grpc_unary(p->channel, "/volume_server_pb.VolumeServer/Ping", &request.base, &volume_server_pb__ping_response__descriptor,
                   PEER_PING_MS, on_pong, p) != 0)
        ping_end(p);
}

/* Closes the connections that no ping has used for KEEP_MS. Returns whether any connection remains. */
static bool close_unused(struct peer_watch *w)
{
    bool remains = false;

    for (struct ping *p = w->pings; p < w->pings + PINGS_MAX; p++) {
        if (p->is_answered && loop_now_ms(w->loop) - p->sent_ms >= KEEP_MS)
            ping_end(p);
        remains |= p->channel != NULL;
    }
    return remains;
}

static void on_tick(void *arg)
{
    struct peer_watch *w = arg;
    struct watched_call *c;
    bool has_connections = close_unused(w);

    LIST_FOREACH(c, &w->calls, link) {
        c->heard_ms = heard_ms(c); /* saved in c, because the carrier's call may end before c */
        if (loop_now_ms(w->loop) - c->heard_ms >= PEER_QUIET_MS + cpu_shortage_grace_ms())
            ping(w, c->peer);
    }
    if (has_connections || !LIST_EMPTY(&w->calls))
        loop_timer_set(&w->timer, TICK_MS);
}

int peer_watch_new(struct loop *loop, struct sets *sets, struct peer_watch **out)
{
    struct peer_watch *w = calloc(1, sizeof *w);

    if (w == NULL)
        return DFS_ENOMEM;
    w->loop = loop;
    w->sets = sets;
    loop_timer_init(&w->timer, loop, on_tick, w);
    *out = w;
    return 0;
}

void peer_watch_free(struct peer_watch *w)
{
    if (w == NULL)
        return;
    for (uint32_t i = 0; i < PINGS_MAX; i++)
        ping_end(&w->pings[i]);
    loop_timer_release(&w->timer);
    free(w);
}

void peer_watch_add(struct peer_watch *w, struct watched_call *c, const struct peer *peer, struct http_call *call,
                    bool (*is_needless)(struct watched_call *c))
{
    uint64_t since_ms = c->carrier != NULL ? c->heard_ms : loop_now_ms(w->loop);

    peer_watch_remove(c);
    *c = (struct watched_call){.peer = peer, .call = call, .heard_ms = since_ms, .is_needless = is_needless};
    LIST_INSERT_HEAD(&w->calls, c, link);
    if (!loop_timer_pending(&w->timer))
        loop_timer_set(&w->timer, TICK_MS);
}

void peer_watch_add_carried(struct peer_watch *w, struct watched_call *c, const struct peer *peer,
                            const struct watched_call *carrier)
{
    peer_watch_add(w, c, peer, NULL, NULL);
    c->carrier = carrier;
}

void peer_watch_note_response(struct peer_watch *w, const struct peer *peer)
{
    for (struct ping *p = w->pings; p < w->pings + PINGS_MAX; p++)
        p->has_other_response |= p->peer == peer;
}

void peer_watch_remove(struct watched_call *c)
{
    if (c->peer != NULL)
        LIST_REMOVE(c, link);
    c->peer = NULL;
    c->carrier = NULL;
}
