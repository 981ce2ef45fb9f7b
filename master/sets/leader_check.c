/* Decides when this master checks another, and tells the Raft thread what the master's loop has observed. */
#include "master/sets/leader_check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/base/relay.h"
#include "master/raft/members.h"
#include "master/sets/port_check.h"
#include "master/sets/session.h"
#include "master/sets/soft_state.h"
#include "master/sets/verdict.h"
#include "needle/err.h"
#include "net/sys/cpu_shortage.h"
#include "net/sys/log.h"
#include "net/sys/own_fault.h"

#define TICK_MS           200u
/* The pause after a check, unless the leader asks for the next.  A leader that is busy may be suspected all the time. */
#define PAUSE_MS          2000u
/* While CPU time is short, a check that was discarded is repeated only so many graces after its start.  A busy master often counts
 * as down for a moment, and the handshakes of a new check after each such moment would keep it busy. */
#define SPACING_GRACES    3u
#define DOUBT_MS          400u
/* A loop that was this late cannot tell whose fault a timeout is. */
#define LATE_MS           1000u
/* A connection costs about 500 bytes and a check 50,000, so the patrol adds about 400 bytes per second to an idle cluster. */
#define PATROL_CONNECT_MS 4000u
#define PATROL_CHECK_MS   180000u

/* Another voter. */
struct target {
    struct leader_check *owner;
    uint64_t id, incarnation;
    struct port_check *check;
    uint64_t check_round_ms; /* the round that was asked for when the check began */
    uint64_t began_ms, ended_ms;
    bool is_suspected;
    bool is_due;                /* by the patrol or a join; such a check raises no doubt, however slow the link is */
    bool has_passed;            /* a check of this incarnation */
    bool is_unfinished;         /* the last check has not had a result */
    struct check_result result; /* id 0: none */
};

/* The turns are indexes of targets. */
struct patrol {
    struct port_check *connect;
    uint32_t connect_turn, check_turn;
    uint64_t connected_ms, checked_ms;
};

struct leader_check {
    struct loop *loop;
    const struct master_node *self;
    struct raft_cluster *raft;
    struct topology *topology;
    struct controller *controller;
    const struct relay *relay;
    struct loop_timer timer;
    uint64_t ticked_ms;
    uint64_t term;
    uint64_t relay_retries;
    uint32_t server_troubles;
    char blocked_from[ADDR_TEXT_MAX];
    struct target targets[RAFT_MEMBERS_MAX]; /* in the order of the view's members */
    struct patrol patrol;
    struct raft_observations observed, told;
};

static bool has_failed(const struct target *t)
{
    return !ports_work(t->result.ports);
}

static bool was_late(const struct leader_check *k)
{
    return loop_now_ms(k->loop) > k->ticked_ms + TICK_MS + LATE_MS;
}

static void end_check(struct target *t)
{
    port_check_free(t->check);
    t->check = NULL;
}

/* What it has found no longer counts, so the check is repeated as soon as SPACING_GRACES allows. */
static void discard(struct target *t)
{
    t->is_suspected |= t->check != NULL || has_failed(t);
    t->result = (struct check_result){0};
    t->ended_ms = 0;
    end_check(t);
}

static void log_result(const struct target *t, struct port_states ports)
{
    const struct raft_member *member = &raft_view(t->owner->raft)->members[t - t->owner->targets];

    if (!ports_work(ports) && !has_failed(t))
        log_warning("master %s fails this master's check: %s", member->address, port_faults_text(member, ports).text);
    else if (ports_work(ports) && has_failed(t))
        log_info("master %s passes this master's check again", member->address);
}

static void on_checked(void *arg, struct port_states ports)
{
    struct target *t = arg;

    if (was_late(t->owner) && !ports_work(ports)) {
        discard(t);
        return;
    }
    end_check(t);
    log_result(t, ports);
    t->result = (struct check_result){.id = t->id, .round_ms = t->check_round_ms, .ports = ports};
    t->ended_ms = loop_now_ms(t->owner->loop);
    t->is_suspected = t->is_due = t->is_unfinished = false;
    t->has_passed = ports_work(ports);
    leader_check_update(t->owner);
}

static bool can_be_checked(const struct raft_member *member, bool is_due)
{
    return (member->voter || is_due) && member->up && !member->self && !member->leaving && member->numeric_host[0] != '\0';
}

static bool find_address(const struct raft_member *member, struct addr *at)
{
    if (addr_parse(bytes_str(member->address), at) != 0)
        return false;
    if (strcmp(at->host, member->numeric_host) != 0)
        memcpy(at->name, at->host, sizeof at->name);
    memcpy(at->host, member->numeric_host, sizeof at->host);
    at->role = ADDR_OF_MASTER;
    return true;
}

static void start_check(struct target *t, const struct raft_member *member, const struct raft_view *v)
{
    struct loop *loop = t->owner->loop;
    struct addr at;

    if (!find_address(member, &at))
        return;
    t->began_ms = loop_now_ms(loop);
    t->check_round_ms = v->check_round_ms;
    /* After a failure, the next tick tries again. */
    t->is_unfinished = port_check_start(loop, &at, v->check_limit_ms, on_checked, t, &t->check) == 0;
}

static void step_target(struct target *t, const struct raft_member *member, const struct raft_view *v)
{
    bool is_checkable = can_be_checked(member, t->is_due);
    uint64_t now_ms = loop_now_ms(t->owner->loop), grace_ms = cpu_shortage_grace_ms();
    bool is_rested = now_ms >= t->ended_ms + PAUSE_MS + grace_ms;

    if (!is_checkable || t->owner->self->draining || t->id != member->id || t->incarnation != member->incarnation)
        discard(t);
    if (t->id != member->id || t->incarnation != member->incarnation)
        t->has_passed = t->is_unfinished = false;
    bool is_spaced = !t->is_unfinished || now_ms >= t->began_ms + SPACING_GRACES * grace_ms;

    t->id = member->id;
    t->incarnation = member->incarnation;
    if (v->check_round_ms == 0 && !has_failed(t))
        t->result = (struct check_result){0}; /* nobody needs it, and it would lengthen every status */
    if (is_checkable && !t->owner->self->draining && t->check == NULL && is_spaced &&
        (v->check_round_ms > t->result.round_ms || (is_rested && (t->is_suspected || t->is_due || has_failed(t)))))
        start_check(t, member, v);
}

static void tell_raft(struct leader_check *k)
{
    struct check_results *results = &k->observed.results;
    uint64_t now_ms = loop_now_ms(k->loop);

    memset(results, 0, sizeof *results); /* its padding, too: it is compared as bytes */
    results->term = k->term;
    for (const struct target *t = k->targets; t < k->targets + RAFT_MEMBERS_MAX; t++) {
        bool is_slow = t->check != NULL && now_ms >= t->began_ms + DOUBT_MS + cpu_shortage_grace_ms();

        results->has_doubt |= is_slow && t->is_suspected && !has_failed(t);
        if (t->result.id == 0)
            continue;
        results->list[results->count].id = t->result.id;
        results->list[results->count].round_ms = t->result.round_ms;
        results->list[results->count++].ports = t->result.ports;
    }
    if (!bytes_eq(bytes_of(&k->observed, sizeof k->observed), bytes_of(&k->told, sizeof k->told)) &&
        raft_cluster_observe(k->raft, &k->observed) == 0)
        memcpy(&k->told, &k->observed, sizeof k->told);
}

void leader_check_update(struct leader_check *k)
{
    const struct raft_view *v = raft_view(k->raft);

    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
        if (v->term != k->term) /* rounds are times on the clock of one leader */
            k->targets[i].check_round_ms = k->targets[i].result.round_ms = 0;
        step_target(&k->targets[i], &v->members[i], v);
    }
    k->term = v->term;
    tell_raft(k);
}

static void note_verdicts(struct leader_check *k)
{
    const struct raft_view *v = raft_view(k->raft);
    bool judges = master_leads(k->self) && v->member_count > 1;

    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
        const struct raft_member *member = &v->members[i];
        bool is_judged = judges && member->voter;

        k->observed.faulty_ids[i] =
            is_judged && verdict_on_master(k->controller, master_name(member->address).text, NULL) ? member->id : 0;
        k->observed.unsteady_ids[i] =
            is_judged && verdict_finds_master_unsteady(k->controller, master_name(member->address).text) ? member->id : 0;
        k->observed.excused_ids[i] =
            is_judged && verdict_excuses_master(k->controller, master_name(member->address).text) ? member->id : 0;
    }
    k->observed.is_cut_off = judges && (verdict_leader_is_cut_off(k->controller) || k->blocked_from[0] != '\0');
    k->observed.loses_large_packets = judges && verdict_master_loses_large_packets(k->controller, k->self->address);
}

/* The port at which the last check could make no connection, or 0. */
static unsigned closed_port(const struct target *t, const struct raft_member *member)
{
    struct addr at;

    if (t->result.id == 0 || addr_parse(bytes_str(member->address), &at) != 0)
        return 0;
    return t->result.ports.http == PORT_UNREACHABLE ? at.port : t->result.ports.grpc == PORT_UNREACHABLE ? at.grpc_port : 0;
}

/* Raft works with those masters, and a busy one still accepts connections.  The gateways of this node share its path to them. */
static void report_own_path(const struct leader_check *k)
{
    const struct raft_view *v = raft_view(k->raft);
    char fault[OWN_FAULT_TEXT_MAX] = "";
    unsigned closed = 0, leader_port = 0;

    for (uint32_t i = 0; i < v->member_count; i++) {
        unsigned port = closed_port(&k->targets[i], &v->members[i]);

        closed += port != 0;
        if (member_leads(v, &v->members[i]))
            leader_port = port;
    }
    if (leader_port != 0 && 2 * closed > v->member_count)
        snprintf(fault, sizeof fault, "it cannot connect to the leader's port %u, nor to most other masters", leader_port);
    else if (k->blocked_from[0] != '\0')
        snprintf(fault, sizeof fault, OWN_FAULT_BLOCKED ", such as %.60s", k->blocked_from);
    own_fault_set(fault);
}

/* A volume server that falls silent or gets a verdict may suffer from a fault of this host that no follower has met. */
static void suspect_self(struct leader_check *k)
{
    uint32_t troubles = 0;

    TOPOLOGY_FOREACH_NODE (n, k->topology) {
        troubles += !n->up || (n->session != NULL && !n->session->leaving && !session_is_responsive(n->session));
        troubles += verdict_on_server(k->controller, n, NULL);
    }
    if (troubles > k->server_troubles)
        raft_cluster_want_check(k->raft, loop_now_ms(k->loop));
    k->server_troubles = troubles;
}

/* Advances to the next follower that can be checked, if there is one. */
static bool take_turn(const struct raft_view *v, uint32_t *turn)
{
    for (uint32_t i = 0; i < v->member_count; i++) {
        *turn = (*turn + 1) % v->member_count;
        if (can_be_checked(&v->members[*turn], false))
            return true;
    }
    return false;
}

static void on_patrol_connected(void *arg, struct port_states ports)
{
    struct leader_check *k = arg;

    k->targets[k->patrol.connect_turn].is_suspected |= !ports_work(ports);
    port_check_free(k->patrol.connect);
    k->patrol.connect = NULL;
}

static void step_patrol(struct leader_check *k)
{
    const struct raft_view *v = raft_view(k->raft);
    struct patrol *p = &k->patrol;
    uint64_t now_ms = loop_now_ms(k->loop);
    struct addr at;

    if (!master_leads(k->self) || k->self->draining || p->checked_ms == 0) { /* a new leader begins with a round */
        p->connected_ms = p->checked_ms = now_ms;
        return;
    }
    if (now_ms >= p->checked_ms + PATROL_CHECK_MS && take_turn(v, &p->check_turn)) {
        p->checked_ms = now_ms;
        k->targets[p->check_turn].is_due = true;
    }
    if (now_ms >= p->connected_ms + PATROL_CONNECT_MS && p->connect == NULL && take_turn(v, &p->connect_turn)) {
        p->connected_ms = now_ms;
        if (find_address(&v->members[p->connect_turn], &at)) /* a failure only skips this turn */
            (void)port_check_start_connect(k->loop, &at, v->check_limit_ms, on_patrol_connected, k, &p->connect);
    }
}

static void on_tick(void *arg)
{
    struct leader_check *k = arg;

    for (uint32_t i = 0; was_late(k) && i < RAFT_MEMBERS_MAX; i++)
        if (k->targets[i].check != NULL)
            discard(&k->targets[i]);
    k->ticked_ms = loop_now_ms(k->loop);
    if (k->relay->retries != k->relay_retries || relay_is_stalled(k->relay))
        leader_check_suspect(k);
    k->relay_retries = k->relay->retries;
    if (master_leads(k->self) && raft_view(k->raft)->member_count > 1)
        suspect_self(k);
    step_patrol(k);
    note_verdicts(k);
    report_own_path(k);
    leader_check_update(k);
    loop_timer_set(&k->timer, raft_view(k->raft)->member_count > 1 ? TICK_MS : LATE_MS);
}

void leader_check_suspect(struct leader_check *k)
{
    const struct raft_view *v = raft_view(k->raft);

    for (uint32_t i = 0; i < v->member_count; i++)
        k->targets[i].is_suspected |= !v->members[i].self && member_leads(v, &v->members[i]);
}

bool leader_check_reaches(struct leader_check *k, const struct raft_member *member)
{
    struct target *t = &k->targets[member - raft_view(k->raft)->members];

    t->is_due |= !member->self && !t->has_passed;
    return member->self || (member->up && t->has_passed);
}

void leader_check_note_blocked(struct leader_check *k, const char *address)
{
    snprintf(k->blocked_from, sizeof k->blocked_from, "%s", address);
}

bool leader_check_has_passed(struct raft_cluster *raft, uint64_t since_ms)
{
    const struct raft_view *v = raft_view(raft);

    if (v->member_count == 1 || (v->acquitted_ms != 0 && v->acquitted_ms >= since_ms))
        return true;
    raft_cluster_want_check(raft, since_ms);
    return false;
}

int leader_check_new(struct controller *controller, const struct relay *relay, struct leader_check **out)
{
    struct leader_check *k = calloc(1, sizeof *k);

    if (k == NULL)
        return DFS_ENOMEM;
    k->loop = controller->loop;
    k->self = controller->self;
    k->raft = controller->raft;
    k->topology = controller->topology;
    k->controller = controller;
    k->relay = relay;
    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
        k->targets[i].owner = k;
    loop_timer_init(&k->timer, k->loop, on_tick, k);
    loop_timer_set(&k->timer, TICK_MS);
    *out = k;
    return 0;
}

void leader_check_free(struct leader_check *k)
{
    if (k == NULL)
        return;
    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
        end_check(&k->targets[i]);
    port_check_free(k->patrol.connect);
    loop_timer_release(&k->timer);
    free(k);
}
