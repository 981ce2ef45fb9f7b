/* A probe is a request for /healthz (net/health/peer_probe.h).  Its status does not count.  Padded probes have their own
 * connections, so that small ones go on passing when only large packets are lost. */
#include "volume/sets/link_probes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/pb_text.h"
#include "net/health/peer_timing.h"
#include "net/health/probe_padding.h"
#include "net/http/http_client_tls.h"
#include "net/loss_probe.h"
#include "net/slow_links.h"
#include "net/sys/cpu_shortage.h"
#include "net/tls/tls.h"
#include "volume/sets/member_locations.h"

#define TICK_MS           LOSS_PROBE_STEP_MS
#define REPEATED_EVERY_MS 200u /* a server that has returned gets no writes until the next probe reaches it */
#define SURVEY_ATTEMPTS   2u   /* one failure may be a connection to a process that has restarted since */
#define READ_BYTES        4096u
#define DETAIL_MAX        80u

#define PADDED_EVERY_MS    3000u /* while they pass, so that they take little of a slow link */
#define PADDED_SILENCE_MS  2000u /* TCP sends a lost packet three more times by then */
#define PADDED_ROUND_TRIPS 4u    /* extend that, for a new connection to a distant peer */
#define PADDED_ATTEMPTS    2u
#define LARGE_WRITE_MS     1000u /* for so long a large write stands for a padded probe */
/* A peer that fails again on its return stalls writes for about 8 s, which must stay below a third of the time. */
#define UNPROVEN_MS        20000u

enum obstacle { OBSTACLE_NONE, OBSTACLE_KEY, OBSTACLE_FAULT, OBSTACLE_DISK };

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
    uint32_t took_ms;    /* the last call that got a response */

    enum obstacle heard, obstacle; /* in the response to the present call, and to the last one */

    struct {
        struct http_call *call;
        uint64_t ended_ms;
        uint32_t failures; /* in a row */
        bool is_unsent;    /* the last one got no connection, as when its TLS handshake is unfinished */
        bool is_owed;      /* the peer has been stopped, and its verdict stays until a padded probe has passed */
    } padded;

    struct loss_probe loss;

    struct {
        uint64_t blamed_ms; /* when the evidence last was against the peer; 0: it is not blamed */
        enum write_target target;
        bool is_admitted; /* it reports a fault of its own, whose end will also end the blame */
    } writes;

    bool is_failing; /* with the next two: what link_probes_list() says */
    DfsPb__PeerFaultKind kind;
    char detail[DETAIL_MAX];

    bool is_wanted;  /* a write has failed or was overdue, or the peer was stopped, since the last probe was sent */
    bool is_known;   /* a location has its URL */
    bool is_running; /* one of those locations is not stopped */
};

struct link_probes {
    struct loop *loop;
    struct member_locations *locations;
    struct http_client *http, *padded_http;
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

/* ---- the verdict ---- */

static bool drops_large_packets(const struct probe *p)
{
    return p->padded.failures >= PADDED_ATTEMPTS;
}

static DfsPb__PeerFaultKind describe_writes(const struct probe *p, char detail[DETAIL_MAX])
{
    int rc = p->contact->writes.rc, status = p->contact->writes.status;

    if (rc == DFS_ETIMEOUT)
        return DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_WRITES_TIME_OUT;
    if (status != 0)
        snprintf(detail, DETAIL_MAX, "status %d", status);
    else
        snprintf(detail, DETAIL_MAX, "%s", dfs_err_text(rc));
    return DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_WRITES_REJECTED;
}

/* Returns whether work with the peer fails, and then sets its kind and detail. */
static bool describe(struct probe *p)
{
    p->detail[0] = '\0';
    if (loss_probe_has_verdict(&p->loss)) { /* it explains every other failure */
        p->kind = DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_PACKET_LOSS;
    } else if (p->verdict != 0) {
        p->kind = p->verdict == DFS_EDENIED ? DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_WRONG_KEY
                                            : DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_NO_RESPONSE;
        snprintf(p->detail, sizeof p->detail, "%s", link_probes_error_text(p->verdict));
    } else if (p->obstacle == OBSTACLE_KEY) {
        p->kind = DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_WRONG_KEY;
    } else if (p->writes.blamed_ms != 0 && (p->writes.is_admitted || !drops_large_packets(p))) {
        p->kind = describe_writes(p, p->detail);
    } else if (drops_large_packets(p) && p->padded.is_unsent) {
        p->kind = DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_WRITES_TIME_OUT;
        snprintf(p->detail, sizeof p->detail, "new connections or their TLS handshakes stall");
    } else if (drops_large_packets(p)) {
        p->kind = DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_LARGE_PACKETS;
    } else {
        return p->is_failing && p->padded.is_owed;
    }
    return true;
}

static void publish(struct probe *p)
{
    DfsPb__PeerFaultKind former_kind = p->kind;
    bool was_failing = p->is_failing;

    p->is_failing = describe(p);
    if (p->contact == NULL || (p->is_failing == was_failing && p->kind == former_kind))
        return;
    p->contact->is_unreachable = p->is_failing;
    p->all->changed(p->all->arg);
}

static void set_verdict(struct probe *p, int verdict)
{
    p->verdict = verdict;
    publish(p);
}

static const struct addr *address_of(const struct probe *p)
{
    return p->is_known ? &p->contact->peer.at.addr : &p->peer.addr;
}

static uint64_t age_ms(const struct probe *p)
{
    return loop_now_ms(p->all->loop) - p->sent_ms;
}

static bool is_late(const struct probe *p, uint32_t allowed_ms)
{
    return age_ms(p) >= (uint64_t)allowed_ms + cpu_shortage_grace_ms();
}

static bool needs_probe(const struct probe *p)
{
    return p->is_suspect || p->is_failing || p->attempts_left > 0;
}

/* ---- writes ---- */

static bool writes_fail(const struct probe *p, enum write_target target)
{
    return write_evidence_failing_since_ms(&p->contact->writes, target, loop_now_ms(p->all->loop)) != 0;
}

static bool is_blamed(const struct probe *p, enum write_target target)
{
    if (!writes_fail(p, target))
        return false;
    if (p->obstacle == OBSTACLE_FAULT)
        return true;
    for (const struct contact *c = p->all->locations->contacts; c != NULL; c = c->next)
        if (write_evidence_blames(&p->contact->writes, &c->writes, target, loop_now_ms(p->all->loop)))
            return true;
    return false;
}

/* Whether another rule covers the failures so far.  They must not count when that rule has let the peer go. */
static bool are_failures_explained(const struct probe *p)
{
    if (p->obstacle == OBSTACLE_FAULT)
        return false;
    return p->verdict != 0 || p->obstacle != OBSTACLE_NONE || p->writes.is_admitted || drops_large_packets(p) ||
           loss_probe_has_verdict(&p->loss) ||
           slow_links_server_heard_ms(address_of(p)) + PEER_PROBE_MS > loop_now_ms(p->all->loop);
}

static void judge_writes(struct probe *p)
{
    struct write_evidence *e = &p->contact->writes;
    uint64_t now_ms = loop_now_ms(p->all->loop);

    if (are_failures_explained(p))
        e->excused_ms = now_ms;
    for (enum write_target target = 0; target < WRITE_TARGETS; target++) {
        if (is_blamed(p, target)) {
            p->writes.blamed_ms = now_ms;
            p->writes.target = target;
        }
    }
    if (p->writes.blamed_ms == 0)
        return;
    uint64_t cleared_ms = max_u64(e->excused_ms, e->targets[p->writes.target].stored_ms);

    p->writes.is_admitted = p->obstacle == OBSTACLE_FAULT;
    if (p->writes.is_admitted)
        p->writes.blamed_ms = now_ms;
    else if (cleared_ms >= p->writes.blamed_ms || now_ms > e->targets[p->writes.target].last_failed_ms + UNPROVEN_MS)
        p->writes.blamed_ms = 0;
}

/* ---- padded probes ---- */

static bool stores_large_writes(const struct probe *p)
{
    return p->contact->writes.large_stored_ms + LARGE_WRITE_MS > loop_now_ms(p->all->loop);
}

/* A lost packet causes a timeout.  Other errors, such as that of a server that is stopping, say nothing about the size. */
static void on_padded_response(void *arg, struct http_call *, int rc, int)
{
    struct probe *p = arg;

    p->padded.call = NULL;
    if (rc == DFS_ECANCELLED)
        return;
    p->padded.ended_ms = loop_now_ms(p->all->loop);
    p->padded.is_unsent = http_client_is_unreached(p->all->padded_http, address_of(p));
    if (rc == DFS_ETIMEOUT && !drops_large_packets(p))
        p->padded.failures = p->verdict == 0 && !stores_large_writes(p) ? p->padded.failures + 1 : 0;
    else if (rc == 0 || !drops_large_packets(p))
        p->padded.failures = 0;
    p->padded.is_owed &= p->padded.failures > 0 && !drops_large_packets(p);
    publish(p);
}

static bool is_padded_probe_due(const struct probe *p)
{
    if (!p->is_suspect || p->verdict != 0 || p->padded.call != NULL)
        return false;
    if (p->padded.failures > 0 || p->padded.is_owed)
        return true;
    return !stores_large_writes(p) && loop_now_ms(p->all->loop) >= p->padded.ended_ms + PADDED_EVERY_MS;
}

/* Follows a small probe that has passed. */
static void send_padded_probe(struct probe *p)
{
    static const struct http_call_ops ops = {.on_done = on_padded_response};
    struct http_call_request request = {
        .addr = address_of(p),
        .method = HTTP_HEAD,
        .target = BYTES_LIT("/healthz?" PEER_PROBE_QUERY),
        .headers = probe_padding_line(),
        .silence_ms = PADDED_SILENCE_MS + PADDED_ROUND_TRIPS * (uint32_t)min_u64(p->took_ms, PEER_TIMELY_MS),
        .may_be_plain = true, /* the small probe has tested the key */
        .ops = &ops,
        .arg = p,
    };
    int rc = http_call_start(p->all->padded_http, &request, &p->padded.call);

    if (rc != 0)
        on_padded_response(p, NULL, rc, 0);
}

/* ---- small probes ---- */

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
    loss_probe_note_call(&p->loss, age_ms(p));
    if (rc == 0) {
        p->took_ms = (uint32_t)age_ms(p);
        p->obstacle = p->heard;
    }
    if (rc == 0 && (!p->is_suspect || !is_late(p, PEER_TIMELY_MS) || p->is_excused))
        set_verdict(p, 0);
    else if (rc != 0 && p->is_suspect && (!is_late(p, p->allowed_ms) || p->is_excused))
        set_verdict(p, rc);
    if (rc == 0 && is_padded_probe_due(p))
        send_padded_probe(p);
    if (p->is_attempt)
        end_attempt(p, rc);
    if (needs_probe(p))
        link_probes_wake(p->all);
}

static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    struct probe *p = arg;
    struct bytes obstacle = http_header_get(head, PEER_OBSTACLE_HEADER);

    p->heard = bytes_eq(obstacle, BYTES_LIT(PEER_OBSTACLE_KEY))     ? OBSTACLE_KEY
               : bytes_eq(obstacle, BYTES_LIT(PEER_OBSTACLE_FAULT)) ? OBSTACLE_FAULT
               : bytes_eq(obstacle, BYTES_LIT(PEER_OBSTACLE_DISK))  ? OBSTACLE_DISK
                                                                    : OBSTACLE_NONE;
}

static void on_response(void *arg, struct http_call *, int rc, int)
{
    struct probe *p = arg;

    p->call = NULL;
    if (rc == DFS_EUNAVAILABLE && http_client_is_tls_rejected(p->all->http, address_of(p)))
        rc = DFS_EDENIED;
    if (rc != DFS_ECANCELLED)
        end_probe(p, rc);
}

static void send_probe(struct probe *p)
{
    static const struct http_call_ops ops = {.on_head = on_head, .on_done = on_response};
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
    bool needs_handshake = http_client_stats(p->all->http).reused == reused && tls_is_likely_towards(request.addr->role);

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
    struct link_probes *all = p->all;

    if (p->call != NULL)
        http_call_cancel(p->call);
    if (p->is_failing && p->contact != NULL) {
        p->contact->is_unreachable = false;
        all->changed(all->arg);
    }
    all->used_slots--;
    *p = (struct probe){0};
}

static void set_contact(struct probe *p, struct contact *c)
{
    if (p->contact == c)
        return;
    if (p->contact != NULL)
        p->contact->is_unreachable = false;
    c->is_unreachable = p->is_failing;
    p->writes.blamed_ms = 0;
    loss_probe_stop(&p->loss);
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
    union addr_socket to;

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
    p->is_wanted |= atomic_exchange(&c->writes.rejects_key, false);
    p->is_wanted |= is_wanted;
    p->is_running |= !location->stopped;
    if (has_failed && p->is_suspect && http_client_socket_of(all->http, address_of(p), &to) == 0)
        loss_probe_start(&p->loss, &to, loop_now_ms(all->loop));
}

static void follow_locations(struct link_probes *all)
{
    for (struct probe *p = all->probes; p < all->probes + PROBED_PEERS_MAX; p++)
        p->is_known = p->is_running = false;
    for (const struct member_location *l = all->locations->first; l != NULL; l = l->next)
        if (l->dir_index == NOT_OURS)
            follow_location(all, l);
}

static bool is_in_doubt(const struct probe *p)
{
    return p->is_wanted || p->is_failing || p->padded.call != NULL || p->padded.failures > 0 || p->loss.is_running;
}

static void end_suspicion(struct probe *p)
{
    if (p->padded.call != NULL)
        http_call_cancel(p->padded.call);
    loss_probe_stop(&p->loss);
    p->padded.failures = 0;
    p->padded.is_owed = p->writes.is_admitted = p->is_suspect = false;
    p->writes.blamed_ms = 0;
    p->all->suspects--;
    publish(p);
    remove_if_unused(p);
}

static void step_probe(struct probe *p, bool has_stalled)
{
    if (p->is_suspect) {
        p->padded.is_owed |= p->verdict != 0 && !p->is_running;
        loss_probe_step(&p->loss, loop_now_ms(p->all->loop));
        judge_writes(p);
        publish(p);
    }
    if (p->call != NULL) {
        p->is_excused |= slow_links_server_heard_ms(address_of(p)) > p->sent_ms;
        if (p->is_suspect && is_late(p, p->allowed_ms) && !has_stalled && !p->is_excused)
            set_verdict(p, DFS_ETIMEOUT);
    } else if (p->is_suspect && (!p->is_known || !is_in_doubt(p))) {
        end_suspicion(p);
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

const char *link_probes_error_text(int verdict)
{
    if (verdict == DFS_EDENIED)
        return "the TLS handshake fails: check the certificates";
    return verdict == DFS_ENOTFOUND ? "its name does not resolve" : dfs_err_text(verdict);
}

void link_probes_wake(struct link_probes *all)
{
    if (loop_timer_pending(&all->timer))
        return;
    all->planned_ms = loop_now_ms(all->loop);
    loop_timer_set(&all->timer, TICK_MS);
}

size_t link_probes_list(const struct link_probes *all, DfsPb__PeerFault faults[PROBED_PEERS_MAX])
{
    size_t count = 0;

    for (const struct probe *p = all->probes; p < all->probes + PROBED_PEERS_MAX; p++) {
        if (!p->is_failing || !p->is_known)
            continue;
        DfsPb__PeerFault *fault = &faults[count++];

        dfs_pb__peer_fault__init(fault);
        fault->url = p->contact->peer.at.url;
        fault->kind = p->kind;
        fault->port = address_of(p)->port;
        fault->detail = pb_text(p->detail);
    }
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
    if (rc == 0)
        rc = http_client_new(&options, &all->padded_http);
    if (rc != 0) {
        http_client_free(all->http);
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
    for (struct probe *p = all->probes; p < all->probes + PROBED_PEERS_MAX; p++)
        loss_probe_stop(&p->loss);
    http_client_free(all->http);
    http_client_free(all->padded_http);
    loop_timer_release(&all->timer);
    free(all);
}
