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
#include "net/sys/cpu_shortage.h"
#include "net/sys/log.h"
#include "net/sys/loop_check.h"
#include "net/sys/own_fault.h"

/* Disks that were only busy are no longer reported as slow this long after their load has ended (net/sys/disk_speed.h). */
#define RECOVERY_MS   15000u
/* Such a server would be slow again as soon as it has caught up, so it is not excluded for this long. */
#define BUSY_MS       600000u
/* Under an overload of equal servers, the queue moves from one to another.  So one that was slow within this time is not faster. */
#define OVERLOAD_MS   30000u
/* A leader that loses large packets itself hears the reports of that with gaps. */
#define LARGE_LOSS_MS 10000u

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
static void take_evidence(struct session *session, struct session *peer, const DfsPb__PeerFault *fault)
{
    static const DfsPb__PeerFault unexplained = DFS_PB__PEER_FAULT__INIT;
    const DfsPb__PeerFault *f = fault != NULL ? fault : &unexplained;
    DfsPb__PeerFaultKind kind = evidence_kind((uint32_t)f->kind);
    char callee[ADDR_TEXT_MAX], detail[EVIDENCE_DETAIL_MAX];

    addr_join(bytes_str(peer->node->addr.host), f->port != 0 && f->port <= UINT16_MAX ? f->port : peer->node->addr.port, callee);
    label_text(bytes_str(f->detail), detail, sizeof detail);
    if (!addr_same_host(session->node->addr.host, session->controller->self->options.ip))
        peer->links.witnessed_ms = loop_now_ms(session->controller->loop);
    if (session_is_responsive(peer))
        evidence_offer(&session->links.evidence, kind, false, session->node->url, callee, detail);
    if (session_is_responsive(peer) || session->links.cause == VERDICT_NONE)
        evidence_offer(&peer->links.evidence, kind, true, session->node->url, callee, detail);
}

static bool has_valid_certificate(const struct controller *controller)
{
    TOPOLOGY_FOREACH_NODE (n, controller->topology)
        if (n->session != NULL && session_is_responsive(n->session) && !n->session->links.says_expired)
            return true;
    return false;
}

/* Certificates that were issued together expire together, and then no server is worse than another.  A former leader cannot tell
 * its own firewall from those of the servers.  It is no worse than a leader whose pings fail too. */
static void take_own_fault(struct session *session, const char *text)
{
    struct server_links *l = &session->links;

    label_text(bytes_str(text), l->own_fault, sizeof l->own_fault);
    l->says_blocked = strncmp(text, OWN_FAULT_BLOCKED, strlen(OWN_FAULT_BLOCKED)) == 0;
    l->says_expired = strcmp(text, OWN_FAULT_EXPIRED) == 0;
    if (l->says_expired && !has_valid_certificate(session->controller))
        l->own_fault[0] = '\0';
    if (!l->says_blocked)
        return;
    uint32_t others = 0, failing = 0;

    TOPOLOGY_FOREACH_NODE (n, session->controller->topology) {
        others += n->up && n != session->node;
        failing += n->up && n != session->node && n->ping_fails;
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

bool links_take_report(struct session *session, const DfsPb__SetHeartbeat *b)
{
    struct server_links *l = &session->links;
    uint32_t former_count = l->unreachable_count;
    bool had_own_fault = l->own_fault[0] != '\0';

    CHECK_NO_OTHER_LOOP(session->controller->loop);
    if (b->number <= l->number) { /* the process has restarted, and a restart is never delayed */
        l->hold_down = (struct hold_down){0};
        l->cause = VERDICT_NONE;
        l->faulty_ms = l->blamed_ms = 0;
    }
    l->disks_are_slow = b->disks_are_slow != 0;
    l->came_slow = l->disks_are_slow && (l->came_slow || l->number == 0);
    l->number = b->number;
    if (l->disks_are_slow)
        l->overloaded_until_ms = loop_now_ms(session->controller->loop) + OVERLOAD_MS;
    l->disks_are_fast = b->disks_are_fast != 0 && loop_now_ms(session->controller->loop) >= l->overloaded_until_ms;
    l->disks_recover = b->disks_recover != 0;
    l->journal_dir_keeps_up = b->journal_dir_keeps_up != 0;
    l->is_short_of_cpu = b->is_short_of_cpu != 0;
    if (l->is_short_of_cpu)
        l->busy_cpu_until_ms = loop_now_ms(session->controller->loop) + OVERLOAD_MS;
    take_own_fault(session, b->own_fault);
    l->unreachable_count = 0;
    for (size_t i = 0; i < b->n_unreachable && l->unreachable_count < ARRAY_LEN(l->unreachable); i++) {
        const struct data_node *n = topology_node_at(session->controller->topology, bytes_str(b->unreachable[i]));

        if (n == NULL || n->session == NULL || n->session == session)
            continue;
        const DfsPb__PeerFault *fault = find_fault(b, b->unreachable[i]);

        if (is_excused(session, n->session, is_lateness(fault)))
            continue;
        n->session->was_faulty = true;
        session->controller->has_had_broken_link = true;
        if (fault != NULL && fault->kind == DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_LARGE_PACKETS)
            l->large_loss_until_ms = n->session->links.large_loss_until_ms = session->controller->ticked_ms + LARGE_LOSS_MS;
        l->is_only_late[l->unreachable_count] = is_lateness(fault);
        l->unreachable[l->unreachable_count++] = n->session;
        take_evidence(session, n->session, fault);
    }
    return l->unreachable_count < former_count || had_own_fault != (l->own_fault[0] != '\0');
}

/* ---- broken links ---- */

static bool remains(const struct session *session)
{
    return session != NULL && session_is_responsive(session) && session->links.choice == NOT_CHOSEN;
}

static bool reports(const struct session *session, const struct session *peer)
{
    for (uint32_t i = 0; i < session->links.unreachable_count; i++)
        if (session->links.unreachable[i] == peer)
            return true;
    return false;
}

/* A report may be older than the overload that excuses it, and under that overload the next one is late too. */
static void count_reports_of(struct session *session)
{
    for (uint32_t i = 0; i < session->links.unreachable_count; i++) {
        struct session *peer = session->links.unreachable[i];

        if (!remains(peer) || is_excused(session, peer, session->links.is_only_late[i]))
            continue;
        session->links.broken++;
        peer->links.broken += !reports(peer, session); /* a link counts once, even if both ends report it */
        peer->links.is_reported = true;
    }
}

/* Counts the broken links between the servers that remain, and returns the number of those servers. */
static uint32_t count_links(struct controller *controller)
{
    uint32_t servers = 0;

    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
        if (!remains(n->session))
            continue;
        n->session->links.broken = 0;
        n->session->links.is_reported = false;
        servers++;
    }
    TOPOLOGY_FOREACH_NODE (n, controller->topology)
        if (remains(n->session))
            count_reports_of(n->session);
    return servers;
}

static struct candidate describe(struct session *session)
{
    struct candidate c = {.session = session};

    for (uint32_t i = 0; i < session->node->volume_count; i++) {
        struct topo_volume *v = session->node->volumes[i];
        const struct replica *r = topo_volume_replica(v, session->node);
        uint32_t wanted = replica_placement_copies(v->layout->placement);

        c.has_peers |= wanted > 1;
        c.stale_replicas += r != NULL && r->outside;
        c.required = (uint32_t)max_u64(c.required, min_replicas_required(session->controller->fsm->min_replicas, wanted));
    }
    return c;
}

static bool has_failed_lately(const struct session *session)
{
    return session->links.own_fault[0] != '\0' || hold_down_may_relapse(&session->links.hold_down, session->controller->ticked_ms);
}

static bool was_blamed(const struct session *session)
{
    return session->links.cause == VERDICT_FAILED_WORK && session->links.blamed_ms != 0;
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

static uint32_t count_as_broken(const struct controller *controller, const struct session *session)
{
    uint32_t count = 0;

    TOPOLOGY_FOREACH_NODE (n, controller->topology)
        count += remains(n->session) && n->session->links.broken == session->links.broken;
    return count;
}

/* Returns false if no broken link carries replicated writes, if no server is better than the worst, or if too few would remain for
 * puts.  In the last case a server is still blamed, and gives up its other roles, if it has more broken links than any other, or
 * if it was blamed before a second server failed. */
static bool choose_one(struct controller *controller, uint32_t chosen)
{
    uint32_t servers = count_links(controller);
    struct candidate best = {.session = NULL};
    bool has_peers = false;

    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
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
    uint32_t equals = count_as_broken(controller, best.session);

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
        const struct session *session = r->node->session;

        if (!r->outside && remains(session))
            count += slow->exclusion == EXCLUSION_SLOW ? !session->links.disks_are_slow : session->links.disks_are_fast;
    }
    return count;
}

/* As the source or the target.  Only the sets show this, because heartbeats do not list a partly backfilled replica. */
static bool takes_part_in_backfill(const struct session *session)
{
    for (uint32_t dir = 0; dir < session->location_count; dir++) {
        const struct id_list *volumes = &soft_state_location(session->controller, session->locations[dir])->volumes;
        struct set_record set;

        for (uint32_t i = 0; i < volumes->count; i++)
            if (fsm_sets_find(&session->controller->fsm->sets, volumes->ids[i], &set) &&
                set_record_count(&set, ROLE_BACKFILLING) > 0)
                return true;
    }
    return false;
}

/* A backfill may be what makes a server slow, and must be able to finish.  A faulty disk stays slow without any writes. */
static void note_load(struct session *session)
{
    struct server_links *l = &session->links;
    uint64_t now_ms = loop_now_ms(session->controller->loop);

    if (session->exclusion == EXCLUSION_SLOW) {
        if (!l->disks_are_slow && now_ms < l->excluded_ms + RECOVERY_MS)
            l->busy_until_ms = now_ms + BUSY_MS;
    } else if (l->disks_are_slow && !l->came_slow && takes_part_in_backfill(session)) {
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

static void choose_slow(struct controller *controller)
{
    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
        struct session *session = n->session;

        if (!remains(session))
            continue;
        note_load(session);
        if (session->links.disks_are_slow && loop_now_ms(controller->loop) >= session->links.busy_until_ms &&
            !links_excuses(session) && can_do_without(session))
            session->links.choice = CHOSEN_AS_SLOW;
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

static bool is_known_as_faulty(const struct session *session)
{
    return session->links.own_fault[0] != '\0' ||
           hold_down_is_on(&session->links.hold_down, loop_now_ms(session->controller->loop));
}

static enum choice reason_to_spare(const struct session *session)
{
    if (is_known_as_faulty(session))
        return CHOSEN_AS_FAULTY;
    if (session->has_wrong_clock && !session->node->draining)
        return CHOSEN_FOR_CLOCK;
    return node_roles_faulty_gateway(session) != NULL ? CHOSEN_FOR_GATEWAY : NOT_CHOSEN;
}

static void choose_spared(struct controller *controller)
{
    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
        struct session *session = n->session;
        enum choice reason = remains(session) ? reason_to_spare(session) : NOT_CHOSEN;

        if (reason == NOT_CHOSEN)
            continue;
        bool is_registering = !n->named_all && hold_down_is_on(&session->links.hold_down, loop_now_ms(controller->loop));

        if (is_registering || puts_work_without(n, controller->fsm))
            session->links.choice = reason;
        else
            hold_down_end(&session->links.hold_down, loop_now_ms(controller->loop));
    }
}

/* ---- lost servers, and relapses ---- */

/* Whether the server has been unresponsive for so long without having announced a stop.  A new leader waits in any case until the
 * servers have had time to reach it. */
static bool is_unheard_for(const struct session *session, uint32_t time_ms)
{
    const struct controller *controller = session->controller;

    if (!session->node->keeps_sets || session->leaving || session_is_responsive(session))
        return false;
    if (session->heartbeat_ms < controller->since_ms)
        return controller->ticked_ms >= controller->since_ms + time_ms && controller->registration_queue->bytes == 0;
    return controller->ticked_ms >= session->heartbeat_ms + time_ms ||
           (session->silent && controller->ticked_ms + SESSION_SUSPECT_MS >= session->silent_ms + time_ms);
}

static bool is_failing(const struct session *session)
{
    if (session_is_responsive(session))
        return session->links.cause == VERDICT_OWN_FAULT || was_blamed(session);
    return session->links.hold_down.is_failing || (session->silent && !session->leaving) ||
           is_unheard_for(session, SESSION_SUSPECT_MS);
}

/* Only the leader's own host has failed to reach the server. */
static bool is_silent_without_witness(const struct session *session)
{
    return session->silent && session->controller->ticked_ms >= session->links.witnessed_ms + SESSION_SUSPECT_MS &&
           session->controller->ticked_ms < session->heartbeat_ms + SESSION_SUSPECT_MS;
}

/* What most servers have at once is the fault of none of them. */
static void note_failures(struct controller *controller)
{
    uint32_t working = 0, failing = 0, running = 0, unheard = 0, unwitnessed = 0, overloaded = 0;

    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
        const struct session *session = n->session;

        if (session == NULL || !node_roles_is_running(session))
            continue;
        running++;
        unheard += is_unheard_for(session, SESSION_SUSPECT_MS);
        unwitnessed += is_silent_without_witness(session);
        overloaded += controller->ticked_ms < session->links.busy_cpu_until_ms;
        failing += is_failing(session);
        working += !is_failing(session) && session_is_responsive(session);
    }
    controller->is_overloaded = 2 * overloaded > running;
    controller->is_cut_off = (2 * unheard > running && unheard > 1) || unwitnessed > 1;
    TOPOLOGY_FOREACH_NODE (n, controller->topology) {
        struct session *session = n->session;

        if (session == NULL)
            continue;
        if (failing >= working)
            session->links.hold_down = (struct hold_down){0};
        else
            hold_down_note(&session->links.hold_down, is_failing(session), loop_now_ms(controller->loop));
        session->was_faulty |= session->links.hold_down.is_failing;
    }
}

/* ---- the result ---- */

/* One review never suffices, unless the server has a verdict already, which must not lapse when it is heard again after a gap.  A
 * leader that is short of CPU time waits longer if the server is only late, because the reports that excuse it may be late too. */
static bool is_blame_confirmed(const struct session *session)
{
    const struct server_links *l = &session->links;
    uint32_t grace_ms = links_is_lateness(l->evidence.kind, l->evidence.detail) ? cpu_shortage_grace_ms() / 2 : 0;

    if (!l->is_blamed)
        return false;
    return l->cause != VERDICT_NONE || is_known_as_faulty(session) ||
           loop_now_ms(session->controller->loop) >= l->blamed_ms + PEER_CONFIRM_MS + grace_ms;
}

static enum exclusion next_exclusion(const struct session *session)
{
    static const enum exclusion of_choice[] = {[CHOSEN_AS_FAULTY] = EXCLUSION_FAULTY,
                                               [CHOSEN_FOR_GATEWAY] = EXCLUSION_CONFIRMED,
                                               [CHOSEN_FOR_CLOCK] = EXCLUSION_CLOCK,
                                               [CHOSEN_AS_SLOW] = EXCLUSION_SLOW};

    if (session->links.choice != CHOSEN_FOR_LINKS)
        return of_choice[session->links.choice];
    if (!is_blame_confirmed(session))
        return EXCLUSION_TENTATIVE;
    bool responds = session->links.evidence.kind != DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_NO_RESPONSE;

    return responds || is_known_as_faulty(session) ? EXCLUSION_FAULTY : EXCLUSION_CONFIRMED;
}

static enum verdict_cause next_cause(const struct session *session)
{
    const struct server_links *l = &session->links;

    if (!session_is_responsive(session))
        return is_unheard_for(session, SESSION_LOST_MS) ? VERDICT_LOST : session->leaving ? VERDICT_NONE : l->cause;
    if (l->own_fault[0] != '\0')
        return VERDICT_OWN_FAULT;
    if (is_blame_confirmed(session))
        return VERDICT_FAILED_WORK;
    if (l->choice == CHOSEN_FOR_CLOCK || l->choice == CHOSEN_AS_SLOW)
        return l->choice == CHOSEN_FOR_CLOCK ? VERDICT_CLOCK : VERDICT_SLOW;
    if (node_roles_faulty_gateway(session) != NULL)
        return VERDICT_FAILED_WORK;
    return l->choice == CHOSEN_AS_FAULTY ? VERDICT_HELD_DOWN : VERDICT_NONE;
}

static void set_exclusion(struct session *session, enum exclusion next)
{
    bool was_excluded = session->exclusion > EXCLUSION_TENTATIVE;
    struct verdict v;

    CHECK(next != session->exclusion);
    if (next == EXCLUSION_SLOW || next == EXCLUSION_CLOCK)
        CHECK(!session->node->draining);
    if (next == EXCLUSION_SLOW)
        session->links.excluded_ms = loop_now_ms(session->controller->loop);
    session->exclusion = next;
    if (next > EXCLUSION_TENTATIVE && session->links.cause != session->links.logged_cause &&
        verdict_on_server(session->controller, session->node, &v)) {
        log_warning("volume server %s is excluded from writes, because %s", session->node->url, v.evidence);
        session->links.logged_cause = session->links.cause;
    } else if (next == EXCLUSION_NONE && was_excluded && session_is_responsive(session)) {
        log_info("volume server %s is no longer excluded from writes", session->node->url);
        session->links.logged_cause = VERDICT_NONE;
    }
}

/* Returns whether its exclusion has changed. */
static bool conclude(struct session *session)
{
    struct server_links *l = &session->links;

    if (!l->is_blamed || l->blamed_ms == 0)
        l->blamed_ms = l->is_blamed ? loop_now_ms(session->controller->loop) : 0;
    enum exclusion next = INJECTED(MASTER_BUG_NO_VERDICTS) ? EXCLUSION_NONE : next_exclusion(session);
    bool is_exempt = next == EXCLUSION_SLOW && l->journal_dir_keeps_up;
    bool has_changed = next != session->exclusion || is_exempt != session->is_journal_dir_exempt;

    l->cause = INJECTED(MASTER_BUG_NO_VERDICTS) ? VERDICT_NONE : next_cause(session);
    if (l->cause == VERDICT_NONE)
        l->logged_cause = VERDICT_NONE;
    if (links_takes_all_roles(session) && node_roles_is_running(session))
        l->faulty_ms = loop_now_ms(session->controller->loop);
    l->evidence.is_current &= l->cause != VERDICT_NONE || !remains(session) || l->broken > 0;
    l->choice = NOT_CHOSEN;
    l->is_blamed = false;
    if (next != session->exclusion)
        set_exclusion(session, next);
    session->is_journal_dir_exempt = is_exempt;
    return has_changed;
}

void links_review(struct controller *controller, void (*changed)(struct session *session))
{
    uint32_t chosen = 0;

    if (!controller->rules)
        return;
    note_failures(controller);
    while (choose_one(controller, chosen))
        chosen++;
    choose_spared(controller);
    choose_slow(controller);
    TOPOLOGY_FOREACH_NODE (n, controller->topology)
        if (n->session != NULL && conclude(n->session))
            changed(n->session);
}

bool links_takes_all_roles(const struct session *session)
{
    if (session->links.cause == VERDICT_SLOW)
        return session->controller->ticked_ms >= session->links.excluded_ms + RECOVERY_MS;
    return session->links.cause != VERDICT_NONE;
}

bool links_excuses(const struct session *session)
{
    return session->controller->is_overloaded && session->links.is_short_of_cpu && session->links.cause == VERDICT_NONE &&
           session_is_responsive(session);
}

void links_forget(struct controller *controller)
{
    TOPOLOGY_FOREACH_NODE (n, controller->topology)
        if (n->session != NULL)
            n->session->links = (struct server_links){.busy_until_ms = n->session->links.busy_until_ms};
    controller->gateways = (struct gateway_links){0};
    memset(controller->faulty_gateways, 0, sizeof controller->faulty_gateways);
    controller->excluded_servers[0] = '\0';
    controller->is_cut_off = controller->is_overloaded = false;
}
