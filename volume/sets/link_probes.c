/* A probe is a request for /healthz.  Any timely response counts, because it tests only the network. */
#include "volume/sets/link_probes.h"

#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/health/peer_probe.h"
#include "net/health/peer_timing.h"
#include "net/http/http_client.h"
#include "net/slow_links.h"
#include "net/tls/tls.h"

#define TICK_MS           100u
#define REPEATED_EVERY_MS 200u /* a server that has returned gets no writes until the next probe reaches it */
#define READ_BYTES        4096u

struct probe {
    struct link_probes *all;
    struct contact *contact; /* NULL: the slot is free */
    struct http_call *call;
    uint64_t sent_ms;
    uint32_t allowed_ms; /* for the call, before the peer counts as unreachable */
    bool is_excused;     /* the peer was heard on a slow link during the call, so only its failure counts */
    bool is_unreachable;
    bool is_wanted;  /* a write has failed or was overdue, or the peer was stopped, since the last probe was sent */
    bool is_known;   /* a location has its URL */
    bool is_running; /* one of those locations is not stopped */
};

struct link_probes {
    struct loop *loop;
    struct member_locations *locations;
    struct http_client *http;
    struct loop_timer timer;
    void (*changed)(void *arg);
    void *arg;
    uint64_t planned_ms; /* when the timer was set */
    uint32_t count;
    struct probe probes[PROBED_PEERS_MAX];
};

static void set_unreachable(struct probe *p, bool is_unreachable)
{
    if (p->is_unreachable == is_unreachable)
        return;
    p->is_unreachable = is_unreachable;
    p->contact->is_unreachable = is_unreachable;
    p->all->changed(p->all->arg);
}

static uint64_t age_ms(const struct probe *p)
{
    return loop_now_ms(p->all->loop) - p->sent_ms;
}

static void on_response(void *arg, struct http_call *call, int rc, int status)
{
    struct probe *p = arg;

    (void)call;
    (void)status;
    p->call = NULL;
    if (rc == 0 && (age_ms(p) < PEER_TIMELY_MS || p->is_excused))
        set_unreachable(p, false);
    else if (rc != 0 && rc != DFS_ECANCELLED && (age_ms(p) < p->allowed_ms || p->is_excused))
        set_unreachable(p, true);
}

static void send_probe(struct probe *p)
{
    static const struct http_call_ops ops = {.on_done = on_response};
    struct http_call_request request = {
        .addr = &p->contact->peer.at.addr,
        .method = HTTP_HEAD,
        .target = BYTES_LIT("/healthz?" PEER_PROBE_QUERY),
        .silence_ms = PEER_PROBE_MS,
        .ops = &ops,
        .arg = p,
    };
    uint64_t reused = http_client_stats(p->all->http).reused;

    p->sent_ms = loop_now_ms(p->all->loop);
    p->is_wanted = !p->is_running;
    p->is_excused = false;
    if (http_call_start(p->all->http, &request, &p->call) != 0)
        set_unreachable(p, true);
    bool needs_handshake = http_client_stats(p->all->http).reused == reused && tls_use_towards(request.addr->role) != TLS_NEVER;

    p->allowed_ms = needs_handshake ? PEER_HANDSHAKE_MS : PEER_TIMELY_MS;
}

/* A peer is identified by its URL, because it gets a new contact when its name resolves to another address. */
static struct probe *find_probe(struct link_probes *all, const struct contact *c)
{
    for (struct probe *p = all->probes; all->count > 0 && p < all->probes + PROBED_PEERS_MAX; p++)
        if (p->contact != NULL && strcmp(p->contact->peer.at.url, c->peer.at.url) == 0)
            return p;
    return NULL;
}

/* Returns NULL if `limit` slots are in use. */
static struct probe *add_probe(struct link_probes *all, struct contact *c, uint32_t limit)
{
    struct probe *p = all->probes;

    if (all->count >= limit)
        return NULL;
    while (p->contact != NULL)
        p++;
    *p = (struct probe){.all = all, .contact = c, .is_wanted = true};
    all->count++;
    return p;
}

static void follow_location(struct link_probes *all, const struct member_location *location)
{
    struct contact *c = location->contact;
    struct probe *p = find_probe(all, c);
    bool has_failed = atomic_exchange(&c->has_failed, false);

    if (p == NULL && has_failed)
        p = add_probe(all, c, PROBED_PEERS_MAX);
    if (p == NULL && location->stopped) /* servers that never return must leave room for the others */
        p = add_probe(all, c, PROBED_PEERS_MAX / 2);
    if (p == NULL)
        return;
    if (p->contact != c) {
        p->contact->is_unreachable = false;
        c->is_unreachable = p->is_unreachable;
        p->contact = c;
    }
    p->is_known = true;
    p->is_wanted |= has_failed || location->stopped;
    p->is_running |= !location->stopped;
}

static void step_probe(struct probe *p, bool has_stalled)
{
    if (p->call != NULL) {
        p->is_excused |= slow_links_server_heard_ms(&p->contact->peer.at.addr) > p->sent_ms;
        if (age_ms(p) >= p->allowed_ms && !has_stalled && !p->is_excused)
            set_unreachable(p, true);
    } else if (!p->is_known || !(p->is_wanted || p->is_unreachable)) {
        set_unreachable(p, false);
        p->contact = NULL;
        p->all->count--;
    } else if (age_ms(p) >= REPEATED_EVERY_MS) {
        send_probe(p);
    }
}

static void on_tick(void *arg)
{
    struct link_probes *all = arg;
    bool has_stalled = loop_now_ms(all->loop) - all->planned_ms > PEER_TIMELY_MS / 2; /* this process, and not the peer */

    for (struct probe *p = all->probes; p < all->probes + PROBED_PEERS_MAX; p++)
        p->is_known = p->is_running = false;
    for (const struct member_location *l = all->locations->first; l != NULL; l = l->next)
        if (l->dir_index == NOT_OURS)
            follow_location(all, l);
    for (struct probe *p = all->probes; p < all->probes + PROBED_PEERS_MAX; p++)
        if (p->contact != NULL)
            step_probe(p, has_stalled);
    if (all->count > 0)
        link_probes_wake(all);
}

void link_probes_wake(struct link_probes *all)
{
    if (loop_timer_pending(&all->timer))
        return;
    all->planned_ms = loop_now_ms(all->loop);
    loop_timer_set(&all->timer, TICK_MS);
}

size_t link_probes_list(const struct link_probes *all, char *urls[PROBED_PEERS_MAX])
{
    size_t count = 0;

    for (const struct probe *p = all->probes; p < all->probes + PROBED_PEERS_MAX; p++)
        if (p->is_unreachable)
            urls[count++] = p->contact->peer.at.url;
    return count;
}

int link_probes_new(struct loop *loop, struct member_locations *locations, void (*changed)(void *arg), void *arg,
                    struct link_probes **out)
{
    struct link_probes *all = malloc(sizeof *all);
    struct http_client_options options;

    if (all == NULL)
        return DFS_ENOMEM;
    *all = (struct link_probes){.loop = loop, .locations = locations, .changed = changed, .arg = arg};
    http_client_options_init(&options);
    options.loop = loop;
    options.read_bytes = READ_BYTES;
    int rc = http_client_new(&options, &all->http);
    if (rc != 0) {
        free(all);
        return rc;
    }
    loop_timer_init(&all->timer, loop, on_tick, all);
    *out = all;
    return 0;
}

void link_probes_free(struct link_probes *all)
{
    if (all == NULL)
        return;
    http_client_free(all->http);
    loop_timer_release(&all->timer);
    free(all);
}
