/* Covers the broken links greedily: it chooses the server that has most of them, and repeats that for the links that remain. */
#include "master/sets/links.h"

#include <string.h>

#include "master/base/registration_queue.h"
#include "master/sets/node_roles.h"
#include "master/topology/injected_bugs.h"
#include "master/topology/volume_layout.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/health/peer_timing.h"
#include "net/sys/log.h"
#include "net/sys/loop_check.h"
#include "net/sys/own_fault.h"

/* Disks that were only busy are no longer reported as slow this long after their load has ended (net/sys/disk_speed.h). */
#define RECOVERY_MS 15000u
/* Such a server would be slow again as soon as it has caught up, so it is not excluded for this long. */
#define BUSY_MS     600000u
/* Under an overload of equal servers, the queue moves from one to another.  So one that was slow within this time is not faster. */
#define OVERLOAD_MS 30000u

struct candidate {
    struct session *session;
    uint32_t stale_replicas;
    bool has_peers;    /* one of its volumes is replicated */
    uint32_t required; /* the most replicas that a put to one of its volumes needs */
};

/* ---- reports ---- */

static const DfsPb__PeerFault *find_fault(const DfsPb__SetHeartbeat *b, const char *url)
{
    for (size_t i = 0; i < min_u64(b->n_peer_faults, 2ull * UNREACHABLE_PEERS_MAX); i++)
        if (strcmp(b->peer_faults[i]->url, url) == 0)
            return b->peer_faults[i];
    return NULL;
}

/* What a server says about a lost peer is no evidence against itself, and what a faulty one says is none against that peer. */
static void take_evidence(struct session *a, struct session *peer, const DfsPb__PeerFault *fault)
{
    static const DfsPb__PeerFault unexplained = DFS_PB__PEER_FAULT__INIT;
    const DfsPb__PeerFault *f = fault != NULL ? fault : &unexplained;
    DfsPb__PeerFaultKind kind = evidence_kind((uint32_t)f->kind);
    char callee[ADDR_TEXT_MAX], detail[EVIDENCE_DETAIL_MAX];

    addr_join(bytes_str(peer->node->addr.host), f->port != 0 && f->port <= UINT16_MAX ? f->port : peer->node->addr.port, callee);
    label_text(bytes_str(f->detail), detail, sizeof detail);
    if (!addr_same_host(a->node->addr.host, a->controller->self->options.ip))
        peer->links.witnessed_ms = loop_now_ms(a->controller->loop);
    if (session_is_responsive(peer))
        evidence_offer(&a->links.evidence, kind, false, a->node->url, callee, detail);
    if (session_is_responsive(peer) || a->links.cause == VERDICT_NONE)
        evidence_offer(&peer->links.evidence, kind, true, a->node->url, callee, detail);
}

static bool has_valid_certificate(const struct controller *k)
{
    TOPOLOGY_FOREACH_NODE (n, k->topology)
        if (n->session != NULL && session_is_responsive(n->session) && !n->session->links.says_expired)
            return true;
    return false;
}

/* Certificates that were issued together expire together, and then no server is worse than another.  A former leader cannot tell
 * its own firewall from those of the servers.  It is no worse than a leader whose pings fail too. */
static void take_own_fault(struct session *a, const char *text)
{
    struct server_links *l = &a->links;

    label_text(bytes_str(text), l->own_fault, sizeof l->own_fault);
    l->says_blocked = strncmp(text, OWN_FAULT_BLOCKED, strlen(OWN_FAULT_BLOCKED)) == 0;
    l->says_expired = strcmp(text, OWN_FAULT_EXPIRED) == 0;
    if (l->says_expired && !has_valid_certificate(a->controller))
        l->own_fault[0] = '\0';
    if (!l->says_blocked)
        return;
    uint32_t others = 0, failing = 0;

    TOPOLOGY_FOREACH_NODE (n, a->controller->topology) {
        others += n->up && n != a->node;
        failing += n->up && n != a->node && n->ping_fails;
    }
    if (2 * failing >= others)
        l->own_fault[0] = '\0';
}

/* A busy process explains neither an unavailable port, because its kernel accepts the connections, nor large probes that fail while
 * small ones pass.  Those faults may even cause the shortage, by the retries that follow. */
bool links_is_lateness(DfsPb__PeerFaultKind kind, const char *detail)
{
    if (kind == DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_NO_RESPONSE)
        return strcmp(detail, dfs_err_text(DFS_EUNAVAILABLE)) != 0;
    return kind == DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_WRITES_TIME_OUT;
}

static bool is_lateness(const DfsPb__PeerFault *f)
{
    return f != NULL && links_is_lateness(f->kind, f->detail);
}

static bool is_excused(const struct session *reporter, const struct session *peer, bool is_only_late)
{
    return is_only_late && reporter->links.cause == VERDICT_NONE && links_excuses(peer);
}

bool links_take_report(struct session *a, const DfsPb__SetHeartbeat *b)
{
    struct server_links *l = &a->links;
    uint32_t former_count = l->unreachable_count;
    bool had_own_fault = l->own_fault[0] != '\0';

    CHECK_NO_OTHER_LOOP(a->controller->loop);
    if (b->number <= l->number) { /* the process has restarted, and a restart is never delayed */
        l->hold_down = (struct hold_down){0};
        l->cause = VERDICT_NONE;
        l->faulty_ms = l->blamed_ms = 0;
    }
    l->disks_are_slow = b->disks_are_slow != 0;
    l->came_slow = l->disks_are_slow && (l->came_slow || l->number == 0);
    l->number = b->number;
    if (l->disks_are_slow)
        l->overloaded_until_ms = loop_now_ms(a->controller->loop) + OVERLOAD_MS;
    l->disks_are_fast = b->disks_are_fast != 0 && loop_now_ms(a->controller->loop) >= l->overloaded_until_ms;
    l->disks_recover = b->disks_recover != 0;
    l->journal_dir_keeps_up = b->journal_dir_keeps_up != 0;
    l->is_short_of_cpu = b->is_short_of_cpu != 0;
    if (l->is_short_of_cpu)
        l->busy_cpu_until_ms = loop_now_ms(a->controller->loop) + OVERLOAD_MS;
    take_own_fault(a, b->own_fault);
    l->unreachable_count = 0;
    for (size_t i = 0; i < b->n_unreachable && l->unreachable_count < ARRAY_LEN(l->unreachable); i++) {
        const struct data_node *n = topology_node_at(a->controller->topology, bytes_str(b->unreachable[i]));

        if (n == NULL || n->session == NULL || n->session == a)
            continue;
        const DfsPb__PeerFault *fault = find_fault(b, b->unreachable[i]);

        if (is_excused(a, n->session, is_lateness(fault)))
            continue;
        n->session->was_faulty = true;
        a->controller->has_had_broken_link = true;
        l->is_only_late[l->unreachable_count] = is_lateness(fault);
        l->unreachable[l->unreachable_count++] = n->session;
        take_evidence(a, n->session, fault);
    }
    return l->unreachable_count < former_count || had_own_fault != (l->own_fault[0] != '\0');
}

/* ---- broken links ---- */

static bool remains(const struct session *a)
{
    return a != NULL && session_is_responsive(a) && a->links.choice == NOT_CHOSEN;
}

static bool reports(const struct session *a, const struct session *peer)
{
    for (uint32_t i = 0; i < a->links.unreachable_count; i++)
        if (a->links.unreachable[i] == peer)
            return true;
    return false;
}

/* A report may be older than the overload that excuses it, and under that overload the next one is late too. */
static void count_reports_of(struct session *a)
{
    for (uint32_t i = 0; i < a->links.unreachable_count; i++) {
        struct session *peer = a->links.unreachable[i];

        if (!remains(peer) || is_excused(a, peer, a->links.is_only_late[i]))
            continue;
        a->links.broken++;
        peer->links.broken += !reports(peer, a); /* a link counts once, even if both ends report it */
        peer->links.is_reported = true;
    }
}

/* Counts the broken links between the servers that remain, and returns the number of those servers. */
static uint32_t count_links(struct controller *k)
{
    uint32_t servers = 0;

    TOPOLOGY_FOREACH_NODE (n, k->topology) {
        if (!remains(n->session))
            continue;
        n->session->links.broken = 0;
        n->session->links.is_reported = false;
        servers++;
    }
    TOPOLOGY_FOREACH_NODE (n, k->topology)
        if (remains(n->session))
            count_reports_of(n->session);
    return servers;
}

static struct candidate describe(struct session *a)
{
    struct candidate c = {.session = a};

    for (uint32_t i = 0; i < a->node->volume_count; i++) {
        struct topo_volume *v = a->node->volumes[i];
        const struct replica *r = topo_volume_replica(v, a->node);
        uint32_t wanted = replica_placement_copies(v->layout->placement);

        c.has_peers |= wanted > 1;
        c.stale_replicas += r != NULL && r->outside;
        c.required = (uint32_t)max_u64(c.required, min_replicas_required(a->controller->fsm->min_replicas, wanted));
    }
    return c;
}

static bool has_failed_lately(const struct session *a)
{
    return a->links.own_fault[0] != '\0' || hold_down_may_relapse(&a->links.hold_down, a->controller->ticked_ms);
}

static bool was_blamed(const struct session *a)
{
    return a->links.cause == VERDICT_FAILED_WORK && a->links.blamed_ms != 0;
}

/* The stale replicas lead a new leader to the choice of its predecessor. */
static bool goes_before(const struct candidate *a, const struct candidate *b)
{
    const struct session *x = a->session, *y = b->session;

    if (x->links.broken != y->links.broken)
        return x->links.broken > y->links.broken;
    if (x->exclusion != y->exclusion)
        return x->exclusion > y->exclusion;
    if (was_blamed(x) != was_blamed(y))
        return was_blamed(x);
    if (has_failed_lately(x) != has_failed_lately(y))
        return has_failed_lately(x);
    if (a->stale_replicas != b->stale_replicas)
        return a->stale_replicas > b->stale_replicas;
    return x->links.is_reported && !y->links.is_reported;
}

/* At least half of the servers remain, because an overloaded network makes every link seem broken. */
static bool may_choose_another(uint32_t servers, uint32_t chosen)
{
    return servers > chosen + 1;
}

static uint32_t count_as_broken(const struct controller *k, const struct session *a)
{
    uint32_t count = 0;

    TOPOLOGY_FOREACH_NODE (n, k->topology)
        count += remains(n->session) && n->session->links.broken == a->links.broken;
    return count;
}

/* Returns false if no broken link carries replicated writes, if no server is better than the worst, or if too few would remain for
 * puts.  In the last case a server is still blamed, and gives up its other roles, if it has more broken links than any other, or
 * if it was blamed before a second server failed. */
static bool choose_one(struct controller *k, uint32_t chosen)
{
    uint32_t servers = count_links(k);
    struct candidate best = {.session = NULL};
    bool has_peers = false;

    TOPOLOGY_FOREACH_NODE (n, k->topology) {
        if (!remains(n->session) || n->session->links.broken == 0)
            continue;
        if (has_peers && n->session->links.broken < best.session->links.broken)
            continue;
        struct candidate c = describe(n->session);

        has_peers |= c.has_peers;
        if (best.session == NULL || goes_before(&c, &best))
            best = c;
    }
    if (!has_peers || !may_choose_another(servers, chosen))
        return false;
    struct server_links *l = &best.session->links;
    uint32_t equals = count_as_broken(k, best.session);

    if (l->broken > 1 && equals == servers && l->cause == VERDICT_NONE)
        return false;
    l->is_blamed = servers > best.required || equals == 1 || was_blamed(best.session);
    if (servers <= best.required)
        return false;
    CHECK(l->choice == NOT_CHOSEN && l->broken > 0);
    l->choice = CHOSEN_FOR_LINKS;
    return true;
}

/* ---- slow disks ---- */

/* The in-sync replicas on servers that are faster than `slow`.  The demand is lower once that is excluded, to avoid flapping. */
static uint32_t count_faster(const struct topo_volume *v, const struct session *slow)
{
    uint32_t count = 0;

    for (const struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++) {
        const struct session *a = r->node->session;

        if (!r->outside && remains(a))
            count += slow->exclusion == EXCLUSION_SLOW ? !a->links.disks_are_slow : a->links.disks_are_fast;
    }
    return count;
}

/* As the source or the target.  Only the sets show this, because heartbeats do not list a partly backfilled replica. */
static bool takes_part_in_backfill(const struct session *a)
{
    for (uint32_t dir = 0; dir < a->location_count; dir++) {
        const struct id_list *volumes = &soft_state_location(a->controller, a->locations[dir])->volumes;
        struct set_record set;

        for (uint32_t i = 0; i < volumes->count; i++)
            if (fsm_sets_find(&a->controller->fsm->sets, volumes->ids[i], &set) && set_record_count(&set, ROLE_BACKFILLING) > 0)
                return true;
    }
    return false;
}

/* A backfill may be what makes a server slow, and must be able to finish.  A faulty disk stays slow without any writes. */
static void note_load(struct session *a)
{
    struct server_links *l = &a->links;
    uint64_t now_ms = loop_now_ms(a->controller->loop);

    if (a->exclusion == EXCLUSION_SLOW) {
        if (!l->disks_are_slow && now_ms < l->excluded_ms + RECOVERY_MS)
            l->busy_until_ms = now_ms + BUSY_MS;
    } else if (l->disks_are_slow && !l->came_slow && takes_part_in_backfill(a)) {
        l->busy_until_ms = max_u64(l->busy_until_ms, now_ms + RECOVERY_MS);
    }
}

/* Slow writes are better than none, so all its replicated volumes must accept puts without it.  A drain must be able to finish, and
 * stale replicas to catch up, unless the server came to this leader with slow disks: the previous one has then left them stale.
 * After an overload of all servers, the last to recover is not slower than the others. */
static bool can_do_without(struct session *slow)
{
    struct candidate c = describe(slow);
    bool must_catch_up = c.stale_replicas > 0 && !slow->links.came_slow;

    if (!c.has_peers || slow->node->draining)
        return false;
    if ((must_catch_up || slow->links.disks_recover) && slow->exclusion != EXCLUSION_SLOW)
        return false;
    for (uint32_t i = 0; i < slow->node->volume_count; i++) {
        const struct topo_volume *v = slow->node->volumes[i];
        uint32_t wanted = replica_placement_copies(v->layout->placement);

        if (wanted > 1 && count_faster(v, slow) < min_replicas_required(slow->controller->fsm->min_replicas, wanted))
            return false;
    }
    return true;
}

static void choose_slow(struct controller *k)
{
    TOPOLOGY_FOREACH_NODE (n, k->topology) {
        struct session *a = n->session;

        if (!remains(a))
            continue;
        note_load(a);
        if (a->links.disks_are_slow && loop_now_ms(k->loop) >= a->links.busy_until_ms && !links_excuses(a) && can_do_without(a))
            a->links.choice = CHOSEN_AS_SLOW;
    }
}

/* ---- servers that puts can do without ---- */

static uint32_t count_sound_peers(const struct topo_volume *v, const struct data_node *n)
{
    uint32_t count = 0;

    for (const struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++)
        count += !r->outside && r->node != n && remains(r->node->session) && !r->node->session->has_wrong_clock;
    return count;
}

/* These faults need not stop writes, so a server that those need stays.  One with a wrong clock works with the cluster's time.  No
 * put needs a volume whose creation is unfinished or was rolled back, and a faulty server often leaves such a volume. */
static bool puts_work_without(const struct data_node *n, const struct fsm *fsm)
{
    bool has_peers = false;

    for (uint32_t i = 0; i < n->volume_count; i++) {
        struct topo_volume *v = n->volumes[i];
        uint32_t wanted = replica_placement_copies(v->layout->placement);
        bool is_left_over = fsm_plan(fsm, v->id) != NULL || (v->replica_count == 1 && v->replicas[0].file_count == 0);

        if (wanted > 1 && count_sound_peers(v, n) < min_replicas_required(fsm->min_replicas, wanted) && !is_left_over)
            return false;
        has_peers |= wanted > 1;
    }
    return has_peers;
}

static bool is_known_as_faulty(const struct session *a)
{
    return a->links.own_fault[0] != '\0' || hold_down_is_on(&a->links.hold_down, loop_now_ms(a->controller->loop));
}

static enum choice reason_to_spare(const struct session *a)
{
    if (is_known_as_faulty(a))
        return CHOSEN_AS_FAULTY;
    if (a->has_wrong_clock && !a->node->draining)
        return CHOSEN_FOR_CLOCK;
    return node_roles_faulty_gateway(a) != NULL ? CHOSEN_FOR_GATEWAY : NOT_CHOSEN;
}

static void choose_spared(struct controller *k)
{
    TOPOLOGY_FOREACH_NODE (n, k->topology) {
        struct session *a = n->session;
        enum choice reason = remains(a) ? reason_to_spare(a) : NOT_CHOSEN;

        if (reason == NOT_CHOSEN)
            continue;
        bool is_registering = !n->named_all && hold_down_is_on(&a->links.hold_down, loop_now_ms(k->loop));

        if (is_registering || puts_work_without(n, k->fsm))
            a->links.choice = reason;
        else
            hold_down_end(&a->links.hold_down, loop_now_ms(k->loop));
    }
}

/* ---- lost servers, and relapses ---- */

/* Whether the server has been unresponsive for so long without having announced a stop.  A new leader waits in any case until the
 * servers have had time to reach it. */
static bool is_unheard_for(const struct session *a, uint32_t time_ms)
{
    const struct controller *k = a->controller;

    if (!a->node->keeps_sets || a->leaving || session_is_responsive(a))
        return false;
    if (a->heartbeat_ms < k->since_ms)
        return k->ticked_ms >= k->since_ms + time_ms && k->registration_queue->bytes == 0;
    return k->ticked_ms >= a->heartbeat_ms + time_ms || (a->silent && k->ticked_ms + SESSION_SUSPECT_MS >= a->silent_ms + time_ms);
}

static bool is_failing(const struct session *a)
{
    if (session_is_responsive(a))
        return a->links.cause == VERDICT_OWN_FAULT || was_blamed(a);
    return a->links.hold_down.is_failing || (a->silent && !a->leaving) || is_unheard_for(a, SESSION_SUSPECT_MS);
}

/* Only the leader's own host has failed to reach the server. */
static bool is_silent_without_witness(const struct session *a)
{
    return a->silent && a->controller->ticked_ms >= a->links.witnessed_ms + SESSION_SUSPECT_MS &&
           a->controller->ticked_ms < a->heartbeat_ms + SESSION_SUSPECT_MS;
}

/* What most servers have at once is the fault of none of them. */
static void note_failures(struct controller *k)
{
    uint32_t working = 0, failing = 0, running = 0, unheard = 0, unwitnessed = 0, overloaded = 0;

    TOPOLOGY_FOREACH_NODE (n, k->topology) {
        const struct session *a = n->session;

        if (a == NULL || !node_roles_is_running(a))
            continue;
        running++;
        unheard += is_unheard_for(a, SESSION_SUSPECT_MS);
        unwitnessed += is_silent_without_witness(a);
        overloaded += k->ticked_ms < a->links.busy_cpu_until_ms;
        failing += is_failing(a);
        working += !is_failing(a) && session_is_responsive(a);
    }
    k->is_overloaded = 2 * overloaded > running;
    k->is_cut_off = (2 * unheard > running && unheard > 1) || unwitnessed > 1;
    TOPOLOGY_FOREACH_NODE (n, k->topology) {
        struct session *a = n->session;

        if (a == NULL)
            continue;
        if (failing >= working)
            a->links.hold_down = (struct hold_down){0};
        else
            hold_down_note(&a->links.hold_down, is_failing(a), loop_now_ms(k->loop));
        a->was_faulty |= a->links.hold_down.is_failing;
    }
}

/* ---- the result ---- */

/* One review never suffices, unless the server has a verdict already, which must not lapse when it is heard again after a gap. */
static bool is_blame_confirmed(const struct session *a)
{
    const struct server_links *l = &a->links;

    if (!l->is_blamed)
        return false;
    return l->cause != VERDICT_NONE || is_known_as_faulty(a) || loop_now_ms(a->controller->loop) >= l->blamed_ms + PEER_CONFIRM_MS;
}

static enum exclusion next_exclusion(const struct session *a)
{
    static const enum exclusion of_choice[] = {[CHOSEN_AS_FAULTY] = EXCLUSION_FAULTY,
                                               [CHOSEN_FOR_GATEWAY] = EXCLUSION_CONFIRMED,
                                               [CHOSEN_FOR_CLOCK] = EXCLUSION_CLOCK,
                                               [CHOSEN_AS_SLOW] = EXCLUSION_SLOW};

    if (a->links.choice != CHOSEN_FOR_LINKS)
        return of_choice[a->links.choice];
    if (!is_blame_confirmed(a))
        return EXCLUSION_TENTATIVE;
    bool responds = a->links.evidence.kind != DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_NO_RESPONSE;

    return responds || is_known_as_faulty(a) ? EXCLUSION_FAULTY : EXCLUSION_CONFIRMED;
}

static enum verdict_cause next_cause(const struct session *a)
{
    const struct server_links *l = &a->links;

    if (!session_is_responsive(a))
        return is_unheard_for(a, SESSION_LOST_MS) ? VERDICT_LOST : a->leaving ? VERDICT_NONE : l->cause;
    if (l->own_fault[0] != '\0')
        return VERDICT_OWN_FAULT;
    if (is_blame_confirmed(a))
        return VERDICT_FAILED_WORK;
    if (l->choice == CHOSEN_FOR_CLOCK || l->choice == CHOSEN_AS_SLOW)
        return l->choice == CHOSEN_FOR_CLOCK ? VERDICT_CLOCK : VERDICT_SLOW;
    if (node_roles_faulty_gateway(a) != NULL)
        return VERDICT_FAILED_WORK;
    return l->choice == CHOSEN_AS_FAULTY ? VERDICT_HELD_DOWN : VERDICT_NONE;
}

static void set_exclusion(struct session *a, enum exclusion next)
{
    bool was_excluded = a->exclusion > EXCLUSION_TENTATIVE;
    struct verdict v;

    CHECK(next != a->exclusion);
    if (next == EXCLUSION_SLOW || next == EXCLUSION_CLOCK)
        CHECK(!a->node->draining);
    if (next == EXCLUSION_SLOW)
        a->links.excluded_ms = loop_now_ms(a->controller->loop);
    a->exclusion = next;
    if (next > EXCLUSION_TENTATIVE && a->links.cause != a->links.logged_cause && verdict_on_server(a->controller, a->node, &v)) {
        log_warning("volume server %s is excluded from writes, because %s", a->node->url, v.evidence);
        a->links.logged_cause = a->links.cause;
    } else if (next == EXCLUSION_NONE && was_excluded && session_is_responsive(a)) {
        log_info("volume server %s is no longer excluded from writes", a->node->url);
        a->links.logged_cause = VERDICT_NONE;
    }
}

/* Returns whether its exclusion has changed. */
static bool conclude(struct session *a)
{
    struct server_links *l = &a->links;

    if (!l->is_blamed || l->blamed_ms == 0)
        l->blamed_ms = l->is_blamed ? loop_now_ms(a->controller->loop) : 0;
    enum exclusion next = INJECTED(MASTER_BUG_NO_VERDICTS) ? EXCLUSION_NONE : next_exclusion(a);
    bool is_exempt = next == EXCLUSION_SLOW && l->journal_dir_keeps_up;
    bool has_changed = next != a->exclusion || is_exempt != a->is_journal_dir_exempt;

    l->cause = INJECTED(MASTER_BUG_NO_VERDICTS) ? VERDICT_NONE : next_cause(a);
    if (l->cause == VERDICT_NONE)
        l->logged_cause = VERDICT_NONE;
    if (links_takes_all_roles(a) && node_roles_is_running(a))
        l->faulty_ms = loop_now_ms(a->controller->loop);
    l->evidence.is_current &= l->cause != VERDICT_NONE || !remains(a) || l->broken > 0;
    l->choice = NOT_CHOSEN;
    l->is_blamed = false;
    if (next != a->exclusion)
        set_exclusion(a, next);
    a->is_journal_dir_exempt = is_exempt;
    return has_changed;
}

void links_review(struct controller *k, void (*changed)(struct session *a))
{
    uint32_t chosen = 0;

    if (!k->rules)
        return;
    note_failures(k);
    while (choose_one(k, chosen))
        chosen++;
    choose_spared(k);
    choose_slow(k);
    TOPOLOGY_FOREACH_NODE (n, k->topology)
        if (n->session != NULL && conclude(n->session))
            changed(n->session);
}

bool links_takes_all_roles(const struct session *a)
{
    if (a->links.cause == VERDICT_SLOW)
        return a->controller->ticked_ms >= a->links.excluded_ms + RECOVERY_MS;
    return a->links.cause != VERDICT_NONE;
}

bool links_excuses(const struct session *a)
{
    return a->controller->is_overloaded && a->links.is_short_of_cpu && a->links.cause == VERDICT_NONE && session_is_responsive(a);
}

void links_forget(struct controller *k)
{
    TOPOLOGY_FOREACH_NODE (n, k->topology)
        if (n->session != NULL)
            n->session->links = (struct server_links){.busy_until_ms = n->session->links.busy_until_ms};
    k->gateways = (struct gateway_links){0};
    memset(k->faulty_gateways, 0, sizeof k->faulty_gateways);
    k->excluded_servers[0] = '\0';
    k->is_cut_off = k->is_overloaded = false;
}
