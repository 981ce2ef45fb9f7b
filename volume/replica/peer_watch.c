/* Pings peers whose responses are overdue. One timer checks all calls, so a timely write costs only two list operations. */
#include "volume/replica/peer_watch.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/pb/volume.pb-c.h"
#include "volume/sets/sets.h"

#define TICK_MS 50u
#define PINGS_MAX 16u
#define KEEP_MS   5000u /* how long a connection awaits the next ping, which then costs a busy peer no TLS handshake */

struct ping {
    struct peer_watch *watch;
    const struct peer *peer; /* NULL: free */
    struct grpc_channel *channel;
    uint64_t sent_ms;
    bool is_answered;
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

static void on_pong(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct ping *p = arg;
    struct peer_watch *w = p->watch;
    struct watched_call *c;

    (void)message;
    (void)response;
    if (w == NULL)
        return;
    uint64_t now_ms = loop_now_ms(w->loop);
    /* A deadline that is noticed late means that this process stalled, not the peer. */
    bool silent = status == GRPC_DEADLINE_EXCEEDED && now_ms - p->sent_ms < 2ull * PEER_PING_MS, waited_for = false;
    LIST_FOREACH(c, &w->calls, link)
    waited_for |= c->peer == p->peer && c->heard_ms < p->sent_ms;
    LIST_FOREACH(c, &w->calls, link) {
        if (c->peer != p->peer)
            continue;
        c->heard_ms = now_ms;
        if ((silent && waited_for) || c->is_needless(c))
            http_call_set_deadline(c->call, 1);
    }
    if (silent && waited_for)
        sets_report_silent(w->sets, p->peer->at.url);
    if (status == GRPC_OK)
        p->is_answered = true;
    else
        ping_end(p);
}

/* Returns the peer's slot, else a free one, else one that only keeps a connection, else NULL. */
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
        return; /* the call has its own deadline */
    sets_report_no_response(w->sets, peer); /* the ping does not test the port that writes use */
    p->watch = w;
    p->peer = peer;
    p->is_answered = false;
    p->sent_ms = loop_now_ms(w->loop);
    grpc_channel_set_tls(p->channel, TLS_GRPC_VOLUME_CLIENT);
    if (grpc_unary(p->channel, "/volume_server_pb.VolumeServer/Ping", &request.base, &volume_server_pb__ping_response__descriptor,
                   PEER_PING_MS, on_pong, p) != 0)
        ping_end(p);
}

/* Returns whether a connection remains. */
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

    LIST_FOREACH(c, &w->calls, link)
    if (loop_now_ms(w->loop) - c->heard_ms >= PEER_QUIET_MS)
        ping(w, c->peer);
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
    *c = (struct watched_call){.peer = peer, .call = call, .heard_ms = loop_now_ms(w->loop), .is_needless = is_needless};
    LIST_INSERT_HEAD(&w->calls, c, link);
    if (!loop_timer_pending(&w->timer))
        loop_timer_set(&w->timer, TICK_MS);
}

void peer_watch_remove(struct watched_call *c)
{
    if (c->peer != NULL)
        LIST_REMOVE(c, link);
    c->peer = NULL;
}
