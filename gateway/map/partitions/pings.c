/* Finds the other gateways that this one cannot call, as evidence for the leader (net/health/gateway_faults.h).
 *
 * One holder a second gets a ping, in turn.  A gateway that does not respond is watched until it does, or until it has ended, also
 * after it has lost its partitions: its exclusion then lasts as long as its fault.  On suspicion two further gateways get pings as
 * witnesses, so that a gateway whose own calls fail reports several peers, by which the leader knows it. */
#include "gateway/map/partitions/state.h"

#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/gateway_faults.h"
#include "net/health/peer_probe.h"
#include "net/pb/sets.pb-c.h"
#include "net/sys/cpu_shortage.h"

#define FAULT(name) DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_##name

#define PATIENT_MS  2500u
#define QUICK_MS    900u
#define FAILING_S   3u
#define REFUSING_S  6u /* instead, if the pings are refused: a gateway that has stopped leaves all lists before then */
#define ABSENT_S    4u /* a new holder of partition 0 has heard from all members by then */
#define WITNESSES   2u
#define ROUND_S     3u    /* between two rounds of large pings and of witnesses */
#define RECENT_MS   5000u /* for which a register shows that its holder runs */
#define REJECTED_MS 3000u /* for which a rejected call is a reason for suspicion */

static bool is_open(const struct partition *part)
{
    return part != NULL && part->tenure == TENURE_HELD;
}

struct peer_entry pings_serve(const struct partitions *p, const struct peer_entry *ping)
{
    enum ping_hint hint = PING_HINT_NONE;

    for (uint32_t i = 0; i < p->count && hint != PING_HINT_FULL; i++) {
        if (is_open(p->all[i]) && journal_is_stalled(map_journal(p->all[i]->map)))
            hint = journal_is_full(map_journal(p->all[i]->map)) ? PING_HINT_FULL : PING_HINT_STALLED;
    }
    return (struct peer_entry){.kind = PEER_RESULT, .position = ping->position, .ticket.counter = hint, .payload = ping->payload};
}

/* ---- pings of one gateway ---- */

static bool is_failing(const struct ping_series *s)
{
    return s->has_failed && s->seconds >= (s->was_refused ? REFUSING_S : FAILING_S);
}

static void end_series(struct ping_series *s)
{
    peer_call_release(&s->patient);
    peer_call_release(&s->quick);
    *s = (struct ping_series){.peer = s->peer};
}

static void forget(struct watched_peer *w)
{
    end_series(&w->small);
    end_series(&w->large);
    w->id = 0;
}

static bool do_calls_fail(const struct partitions *p, uint64_t holder)
{
    for (uint32_t i = 0; i < p->count; i++) {
        const struct partition *part = p->all[i];

        if (part == NULL || part->holder != holder)
            continue;
        if (part->stalled_s >= FAILING_S || (part->rejected_ms != 0 && partition_now_ms(part) < part->rejected_ms + REJECTED_MS))
            return true;
    }
    return false;
}

static void pass(struct ping_series *s, uint64_t hint)
{
    struct watched_peer *w = s->peer;

    end_series(s);
    if (hint == PING_HINT_STALLED || (hint == PING_HINT_NONE && do_calls_fail(w->set, w->id)))
        write_check_suspect(w->set, w->id, w->address);
    if (!w->small.is_running && !w->large.is_running)
        forget(w);
}

static uint32_t kind_of(const struct peer_call *c, int rc)
{
    if (c->status == 403 || rc == DFS_EDENIED)
        return FAULT(WRONG_KEY);
    return c->status == 503 ? FAULT(WRITES_REJECTED) : FAULT(NO_RESPONSE);
}

static void note_failure(struct ping_series *s, int rc)
{
    struct partitions *p = s->peer->set;
    char why[TROUBLE_MAX];
    uint64_t suppressed;

    s->has_failed = true;
    s->kind = kind_of(&s->patient, rc);
    s->was_refused = loop_now_ms(p->loop) < s->sent_ms + QUICK_MS && s->kind != FAULT(WRONG_KEY);
    if (!is_failing(s) || !log_every(&p->pings.gate, TROUBLE_LOG_MS, &suppressed))
        return;
    peer_call_explain(&s->patient, rc, s->peer->address, why);
    if (s == &s->peer->large && s->peer->small.seconds <= 1)
        log_warning("only small messages reach the gateway at %s and return; check the MTU of the network", s->peer->address);
    else
        log_warning("%s", why);
}

/* An overloaded gateway may reject a large ping, which has arrived all the same. */
static void take_response(struct ping_series *s, struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t count)
{
    if (rc == 0 && count == 1 && c->response.header.sender == s->peer->id) {
        pass(s, entries->ticket.counter);
    } else if (s == &s->peer->large && c->status == 503) {
        pass(s, PING_HINT_FULL);
    } else {
        if (c == &s->patient && rc != DFS_EAGAIN) /* a name that is being resolved says nothing about the gateway */
            note_failure(s, rc);
        peer_call_release(c);
    }
}

static void on_patient_response(struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t count)
{
    take_response(CONTAINER_OF(c, struct ping_series, patient), c, rc, entries, count);
}

static void on_quick_response(struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t count)
{
    take_response(CONTAINER_OF(c, struct ping_series, quick), c, rc, entries, count);
}

static void send_ping(struct ping_series *s)
{
    static const char padding[PEER_PROBE_PADDING_BYTES];
    struct watched_peer *w = s->peer;
    struct peer_call *c = s->patient.http == NULL ? &s->patient : &s->quick;

    if (c == &s->quick && cpu_shortage_grace_ms() > 0) /* its handshake would only add to the delay */
        return;
    peer_call_release(c);
    if (c == &s->patient) {
        *c = (struct peer_call){.done = on_patient_response, .silence_ms = PATIENT_MS};
        s->sent_ms = loop_now_ms(w->set->loop);
    } else {
        *c = (struct peer_call){.done = on_quick_response, .silence_ms = QUICK_MS, .needs_new_connection = true};
    }
    peer_message_add(
        &c->message,
        &(struct peer_entry){.kind = PEER_PING, .payload = bytes_of(padding, s == &w->large ? PEER_PROBE_PADDING_BYTES : 0)});
    int rc = peer_call_start(w->set, c, w->address, 0);

    if (rc != 0)
        take_response(s, c, rc, NULL, 0);
}

/* ---- whom to ping ---- */

/* The pings begin at the end of this step.  Nothing happens if too many gateways are watched. */
static void watch(struct partitions *p, uint64_t id, const char *address, bool sends_large)
{
    struct watched_peer *w = NULL;

    for (struct watched_peer *x = p->pings.peers; x < p->pings.peers + WATCHED_PEERS_MAX; x++)
        if (x->id == id || (x->id == 0 && w == NULL))
            w = x;
    if (w == NULL)
        return;
    if (w->id == 0)
        *w = (struct watched_peer){.id = id, .set = p, .small.peer = w, .large.peer = w};
    snprintf(w->address, sizeof w->address, "%s", address);
    w->small.is_running = true;
    w->large.is_running |= sends_large;
}

static bool is_watched(const struct partitions *p, uint64_t id)
{
    for (const struct watched_peer *w = p->pings.peers; w < p->pings.peers + WATCHED_PEERS_MAX; w++)
        if (w->id == id)
            return true;
    return false;
}

static bool has_recent_holder(const struct partition *part)
{
    return part != NULL && part->holder != 0 && partition_now_ms(part) < part->looked_up_ms + RECENT_MS;
}

static bool holds_any(const struct member *m)
{
    static const uint8_t none[sizeof m->held];

    return memcmp(m->held, none, sizeof none) != 0;
}

/* The gateways take turns in the order of their ids. */
struct turn {
    uint64_t first_id, id;
    const char *address;
};

static void consider(const struct partitions *p, struct turn *t, uint64_t id, const char *address)
{
    if (!is_watched(p, id) && (t->id == 0 || id - t->first_id < t->id - t->first_id)) {
        t->id = id;
        t->address = address;
    }
}

/* Without a list of members, the registers still name some gateways. */
static void watch_next(struct partitions *p, uint64_t *last_id, bool needs_holder, bool sends_large)
{
    const struct placement *s = &p->placement;
    struct turn t = {.first_id = *last_id + 1};

    for (const struct known_member *k = s->members; k < s->members + s->member_count; k++)
        if (!needs_holder || holds_any(&k->member))
            consider(p, &t, k->member.id, k->member.address);
    for (uint32_t i = 0; s->member_count == 0 && i < p->count; i++)
        if (has_recent_holder(p->all[i]))
            consider(p, &t, p->all[i]->holder, p->all[i]->address);
    if (t.id == 0)
        return;
    *last_id = t.id;
    watch(p, t.id, t.address, sends_large);
}

/* Heartbeats are calls too, so this includes the holder of partition 0.  Returns whether there is any. */
static bool watch_stalled_holders(struct partitions *p, bool sends_large)
{
    bool has_any = false;

    for (uint32_t i = 0; i < p->count; i++) {
        struct partition *part = p->all[i];

        if (part == NULL)
            continue;
        bool is_stalled = part->holder != 0 && !LIST_EMPTY(&part->calls.all) && (calls_are_stalled(part) || is_forwarded(part));

        part->stalled_s = is_stalled ? part->stalled_s + 1 : 0;
        if (is_stalled)
            watch(p, part->holder, part->address, sends_large);
        has_any |= is_stalled;
    }
    return has_any;
}

/* ---- each second ---- */

/* Nothing is known about the others while the holder of partition 0 sends no list. */
static bool may_be_running(const struct partitions *p, uint64_t id)
{
    if (members_find(p, id) != NULL || (p->placement.member_count == 0 && p->all[0]->holder != 0))
        return true;
    for (uint32_t i = 0; i < p->count; i++)
        if (p->all[i] != NULL && p->all[i]->holder == id && p->all[i]->stalled_s > 0)
            return true;
    return false;
}

static void age(struct watched_peer *w)
{
    const struct member *m = members_find(w->set, w->id);

    if (m != NULL) /* it may have been restarted at another address */
        memcpy(w->address, m->address, sizeof w->address);
    w->small.seconds += w->small.is_running;
    w->large.seconds += w->large.is_running;
    w->absent_s = may_be_running(w->set, w->id) ? 0 : w->absent_s + 1;
    if (w->absent_s >= (w->small.was_refused ? 1 : ABSENT_S))
        forget(w);
    else if (is_failing(&w->small))
        end_series(&w->large);
    else
        w->small.is_running = true; /* which tells the two kinds of faults apart */
}

void pings_step(struct partitions *p)
{
    struct pings *s = &p->pings;
    uint32_t suspects = 0;
    bool sends_large = false;

    for (struct watched_peer *w = s->peers; w < s->peers + WATCHED_PEERS_MAX; w++) {
        if (w->id != 0)
            age(w);
        suspects += w->id != 0;
        sends_large |= w->large.is_running;
    }
    s->known = (uint32_t)max_u64(1 + max_u64(p->placement.member_count, suspects), suspects > 0 ? s->known : 0);
    s->pause_s -= s->pause_s > 0;
    write_check_step(p);
    sends_large |= watch_stalled_holders(p, s->pause_s == 0);
    if (s->pause_s == 0 && (suspects > 0 || sends_large)) {
        s->pause_s = ROUND_S;
        for (uint32_t i = 0; i < WITNESSES; i++)
            watch_next(p, &s->last_witness, false, sends_large);
    }
    watch_next(p, &s->last_holder, true, false);
    for (struct watched_peer *w = s->peers; w < s->peers + WATCHED_PEERS_MAX; w++) {
        if (w->small.is_running)
            send_ping(&w->small);
        if (w->large.is_running && !is_failing(&w->small))
            send_ping(&w->large);
    }
}

void pings_stop(struct partitions *p)
{
    for (struct watched_peer *w = p->pings.peers; w < p->pings.peers + WATCHED_PEERS_MAX; w++)
        forget(w);
    write_check_end(p);
}

/* ---- the report ---- */

static void add_failing_peer(const struct partitions *p, const char *address, uint32_t kind, struct failing_peers *out)
{
    for (uint32_t i = 0; i < out->count; i++)
        if (strcmp(out->list[i].address, address) == 0)
            return;
    if (out->count == GATEWAY_FAULTS_MAX || strcmp(address, p->options.client->address) == 0) /* two may have the same wrong -ip */
        return;
    snprintf(out->list[out->count].address, sizeof out->list->address, "%s", address);
    out->list[out->count++].kind = kind;
}

void partitions_failing_peers(const struct partitions *p, struct failing_peers *out)
{
    uint32_t kind;

    *out = (struct failing_peers){.service = p->name, .known = p->pings.known};
    for (const struct watched_peer *w = p->pings.peers; w < p->pings.peers + WATCHED_PEERS_MAX; w++) {
        if (is_failing(&w->small))
            add_failing_peer(p, w->address, w->small.kind, out);
        else if (is_failing(&w->large))
            add_failing_peer(p, w->address, w->small.seconds <= 1 ? FAULT(LARGE_PACKETS) : FAULT(NO_RESPONSE), out);
    }
    if (write_check_has_failed(p, &kind))
        add_failing_peer(p, p->write_check.address, kind, out);
}
