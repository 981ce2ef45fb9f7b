/* A probe is a request for /healthz.  Any timely response counts, because it tests only the network. */
#include "volume/sets/link_probes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/peer_timing.h"
#include "net/http/http_client.h"
#include "net/slow_links.h"
#include "net/tls/tls.h"
#include "volume/sets/member_locations.h"

#define TICK_MS           100u
#define REPEATED_EVERY_MS 200u /* a server that has returned gets no writes until the next probe reaches it */
#define SURVEY_ATTEMPTS   2u   /* one failure may be a connection to a process that has restarted since */
#define READ_BYTES        4096u

/* The slot is in use while the peer is a suspect or in the last survey. */
struct probe {
    struct link_probes *all; /* NULL: the slot is free */
    struct surveyed_peer peer;
    struct contact *contact; /* NULL if no location has had its URL */
    int verdict;             /* see link_probes_verdict() */
    bool is_suspect, is_surveyed;
    uint32_t attempts_left; /* in the current survey */

    struct http_call *call;
    uint64_t sent_ms;
    uint32_t allowed_ms; /* for the call, before a suspect counts as unreachable */
    bool is_excused;     /* the peer was heard on a slow link during the call, so only its failure counts */
    bool is_attempt;     /* the call began during the current survey */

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
    uint32_t used_slots, suspects;
    uint32_t survey_pending; /* peers that have attempts left */
    void (*survey_done)(void *arg);
    void *survey_arg;
    struct probe probes[PROBED_PEERS_MAX];
};

/* ---- one peer ---- */

static void set_verdict(struct probe *p, int verdict)
{
    bool is_news = (p->verdict != 0) != (verdict != 0);

    p->verdict = verdict;
    if (!is_news || p->contact == NULL)
        return;
    p->contact->is_unreachable = verdict != 0;
    p->all->changed(p->all->arg);
}

static const struct addr *address_of(const struct probe *p)
{
    return p->is_known ? &p->contact->peer.at.addr : &p->peer.addr;
}

static uint64_t age_ms(const struct probe *p)
{
    return loop_now_ms(p->all->loop) - p->sent_ms;
}

static bool needs_probe(const struct probe *p)
{
    return p->is_suspect || p->verdict != 0 || p->attempts_left > 0;
}

static void count_surveyed(struct link_probes *all)
{
    all->survey_pending--;
    if (all->survey_pending == 0)
        all->survey_done(all->survey_arg);
}

static void end_attempt(struct probe *p, int rc)
{
    p->attempts_left--;
    if (rc != 0 && p->verdict == 0 && p->attempts_left > 0)
        return;
    if (rc != 0)
        set_verdict(p, rc);
    p->attempts_left = 0;
    count_surveyed(p->all);
}

static void end_probe(struct probe *p, int rc)
{
    if (rc == 0 && (!p->is_suspect || age_ms(p) < PEER_TIMELY_MS || p->is_excused))
        set_verdict(p, 0);
    else if (rc != 0 && p->is_suspect && (age_ms(p) < p->allowed_ms || p->is_excused))
        set_verdict(p, rc);
    if (p->is_attempt)
        end_attempt(p, rc);
    if (needs_probe(p))
        link_probes_wake(p->all);
}

static void on_response(void *arg, struct http_call *call, int rc, int status)
{
    struct probe *p = arg;

    (void)call;
    (void)status;
    p->call = NULL;
    if (rc != DFS_ECANCELLED)
        end_probe(p, rc);
}

static void send_probe(struct probe *p)
{
    static const struct http_call_ops ops = {.on_done = on_response};
    struct http_call_request request = {
        .addr = address_of(p),
        .method = HTTP_HEAD,
        .target = BYTES_LIT("/healthz?" PEER_PROBE_QUERY),
        .silence_ms = PEER_PROBE_MS,
        .ops = &ops,
        .arg = p,
    };
    uint64_t reused = http_client_stats(p->all->http).reused;

    p->sent_ms = loop_now_ms(p->all->loop);
    p->is_wanted = p->is_suspect && !p->is_running;
    p->is_excused = false;
    p->is_attempt = p->attempts_left > 0;
    int rc = request.addr->host[0] == '\0' ? DFS_ENOTFOUND : http_call_start(p->all->http, &request, &p->call);
    bool needs_handshake = http_client_stats(p->all->http).reused == reused && tls_use_towards(request.addr->role) != TLS_NEVER;

    p->allowed_ms = needs_handshake ? PEER_HANDSHAKE_MS : PEER_TIMELY_MS;
    if (rc != 0)
        end_probe(p, rc);
}

/* ---- the table ---- */

/* A peer is identified by its URL, because it gets a new contact when its name resolves to another address. */
static struct probe *find_probe(struct link_probes *all, const char *url)
{
    uint32_t left = all->used_slots;

    for (struct probe *p = all->probes; left > 0; p++) {
        if (p->all == NULL)
            continue;
        if (strcmp(p->peer.url, url) == 0)
            return p;
        left--;
    }
    return NULL;
}

static struct probe *add_probe(struct link_probes *all, const char *url)
{
    struct probe *p = all->probes;

    while (p->all != NULL) {
        p++;
        CHECK(p < all->probes + PROBED_PEERS_MAX);
    }
    p->all = all;
    all->used_slots++;
    snprintf(p->peer.url, sizeof p->peer.url, "%s", url);
    return p;
}

static void remove_if_unused(struct probe *p)
{
    if (p->is_suspect || p->is_surveyed)
        return;
    if (p->call != NULL)
        http_call_cancel(p->call);
    set_verdict(p, 0);
    p->all->used_slots--;
    *p = (struct probe){0};
}

static void set_contact(struct probe *p, struct contact *c)
{
    if (p->contact == c)
        return;
    if (p->contact != NULL)
        p->contact->is_unreachable = false;
    c->is_unreachable = p->verdict != 0;
    p->contact = c;
}

static void follow_location(struct link_probes *all, const struct member_location *location)
{
    struct contact *c = location->contact;
    struct probe *p = find_probe(all, c->peer.at.url);
    bool has_failed = atomic_exchange(&c->has_failed, false);
    bool is_wanted = has_failed || location->stopped;
    /* Servers that never return must leave room for the others. */
    uint32_t limit = has_failed ? SUSPECTED_PEERS_MAX : SUSPECTED_PEERS_MAX / 2;

    if (is_wanted && all->suspects < limit) {
        if (p == NULL)
            p = add_probe(all, c->peer.at.url);
        all->suspects += !p->is_suspect;
        p->is_suspect = true;
    }
    if (p == NULL)
        return;
    set_contact(p, c);
    p->is_known = true;
    p->is_wanted |= is_wanted;
    p->is_running |= !location->stopped;
}

static void follow_locations(struct link_probes *all)
{
    for (struct probe *p = all->probes; p < all->probes + PROBED_PEERS_MAX; p++)
        p->is_known = p->is_running = false;
    for (const struct member_location *l = all->locations->first; l != NULL; l = l->next)
        if (l->dir_index == NOT_OURS)
            follow_location(all, l);
}

static void step_probe(struct probe *p, bool has_stalled)
{
    if (p->call != NULL) {
        p->is_excused |= slow_links_server_heard_ms(address_of(p)) > p->sent_ms;
        if (p->is_suspect && age_ms(p) >= p->allowed_ms && !has_stalled && !p->is_excused)
            set_verdict(p, DFS_ETIMEOUT);
    } else if (p->is_suspect && (!p->is_known || (!p->is_wanted && p->verdict == 0))) {
        p->is_suspect = false;
        p->all->suspects--;
        remove_if_unused(p);
    } else if (age_ms(p) >= REPEATED_EVERY_MS) {
        send_probe(p);
    }
}

static void on_tick(void *arg)
{
    struct link_probes *all = arg;
    bool has_stalled = loop_now_ms(all->loop) - all->planned_ms > PEER_TIMELY_MS / 2; /* this process, and not the peer */

    follow_locations(all);
    for (struct probe *p = all->probes; p < all->probes + PROBED_PEERS_MAX; p++) {
        if (!needs_probe(p))
            continue;
        step_probe(p, has_stalled);
        link_probes_wake(all);
    }
}

/* Peers leave the table before others enter it, so that there is room. */
static void replace_surveyed(struct link_probes *all, const struct surveyed_peer *peers, uint32_t count)
{
    for (struct probe *p = all->probes; p < all->probes + PROBED_PEERS_MAX; p++) {
        if (p->all == NULL)
            continue;
        p->is_surveyed = false;
        for (uint32_t i = 0; i < count; i++)
            p->is_surveyed |= strcmp(p->peer.url, peers[i].url) == 0;
        remove_if_unused(p);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct probe *p = find_probe(all, peers[i].url);

        if (p == NULL)
            p = add_probe(all, peers[i].url);
        p->peer = peers[i];
        p->is_surveyed = true;
    }
}

/* ---- for others ---- */

void link_probes_survey(struct link_probes *all, const struct surveyed_peer *peers, uint32_t count, void (*done)(void *arg),
                        void *arg)
{
    CHECK(all->survey_pending == 0 && count <= PEER_PROBES_MAX);
    replace_surveyed(all, peers, count);
    follow_locations(all);
    all->survey_done = done;
    all->survey_arg = arg;
    all->survey_pending = 1; /* until all probes are sent */
    for (struct probe *p = all->probes; p < all->probes + PROBED_PEERS_MAX; p++) {
        if (!p->is_surveyed)
            continue;
        p->attempts_left = SURVEY_ATTEMPTS;
        all->survey_pending++;
        if (p->call == NULL)
            send_probe(p);
    }
    if (all->suspects > 0)
        link_probes_wake(all);
    count_surveyed(all);
}

int link_probes_verdict(struct link_probes *all, const char *url)
{
    const struct probe *p = find_probe(all, url);

    return p != NULL ? p->verdict : 0;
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
        if (p->verdict != 0 && p->is_known)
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
