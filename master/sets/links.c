/* Covers the broken links greedily: it chooses the server that has most of them, and repeats that for the links that remain. */
#include "master/sets/links.h"

#include "master/topology/volume_layout.h"
#include "needle/check.h"
#include "net/health/peer_timing.h"
#include "net/sys/log.h"
#include "net/sys/loop_check.h"

/* Disks that were only busy are no longer reported as slow this long after their load has ended (net/sys/disk_speed.h). */
#define RECOVERY_MS 15000u
/* Such a server would be slow again as soon as it has caught up, so it is not excluded for this long. */
#define BUSY_MS     600000u

struct candidate {
    struct session *session;
    uint32_t stale_replicas;
    bool has_peers;    /* one of its volumes is replicated */
    uint32_t required; /* the most replicas that a put to one of its volumes needs */
};

bool links_take_report(struct session *a, const DfsPb__SetHeartbeat *b)
{
    struct server_links *l = &a->links;
    uint32_t former_count = l->unreachable_count;

    CHECK_NO_OTHER_LOOP(a->controller->loop);
    l->disks_are_slow = b->disks_are_slow != 0;
    l->disks_are_fast = b->disks_are_fast != 0;
    l->journal_dir_keeps_up = b->journal_dir_keeps_up != 0;
    l->unreachable_count = 0;
    for (size_t i = 0; i < b->n_unreachable && l->unreachable_count < ARRAY_LEN(l->unreachable); i++) {
        const struct data_node *n = topology_node_at(a->controller->topology, bytes_str(b->unreachable[i]));

        if (n == NULL || n->session == NULL || n->session == a)
            continue;
        n->session->was_unreachable = true;
        a->controller->has_had_broken_link = true;
        l->unreachable[l->unreachable_count++] = n->session;
    }
    return l->unreachable_count < former_count;
}

static bool remains(const struct session *a)
{
    return a != NULL && session_is_responsive(a) && !a->links.is_chosen;
}

static bool reports(const struct session *a, const struct session *peer)
{
    for (uint32_t i = 0; i < a->links.unreachable_count; i++)
        if (a->links.unreachable[i] == peer)
            return true;
    return false;
}

static void count_reports_of(struct session *a)
{
    for (uint32_t i = 0; i < a->links.unreachable_count; i++) {
        struct session *peer = a->links.unreachable[i];

        if (!remains(peer))
            continue;
        a->links.other_end = peer;
        a->links.broken++;
        peer->links.other_end = a;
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

/* The stale replicas lead a new leader to the choice of its predecessor. */
static bool goes_before(const struct candidate *a, const struct candidate *b)
{
    const struct session *x = a->session, *y = b->session;

    if (x->links.broken != y->links.broken)
        return x->links.broken > y->links.broken;
    if (x->exclusion != y->exclusion)
        return x->exclusion > y->exclusion;
    if (a->stale_replicas != b->stale_replicas)
        return a->stale_replicas > b->stale_replicas;
    return x->links.is_reported && !y->links.is_reported;
}

/* Returns false if no broken link carries replicated writes, or if too few servers would remain for puts.  At least half of
 * them remain, because an overloaded network makes every link seem broken. */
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
    if (!has_peers || servers <= best.required || servers - 1 < chosen + 1)
        return false;
    CHECK(!best.session->links.is_chosen && best.session->links.broken > 0);
    best.session->links.is_chosen = true;
    return true;
}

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
    } else if (l->disks_are_slow && takes_part_in_backfill(a)) {
        l->busy_until_ms = max_u64(l->busy_until_ms, now_ms + RECOVERY_MS);
    }
}

/* Slow writes are better than none, so all its replicated volumes must accept puts without it.  A drain must be able to finish, and
 * stale replicas to catch up. */
static bool can_do_without(struct session *slow)
{
    struct candidate c = describe(slow);

    if (!c.has_peers || slow->node->draining || (c.stale_replicas > 0 && slow->exclusion != EXCLUSION_SLOW))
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
        if (a->links.disks_are_slow && loop_now_ms(k->loop) >= a->links.busy_until_ms && can_do_without(a))
            a->links.is_chosen = a->links.is_chosen_as_slow = true;
    }
}

static uint32_t count_in_sync_with_right_clock(const struct topo_volume *v)
{
    uint32_t count = 0;

    for (const struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++)
        count += !r->outside && remains(r->node->session) && !r->node->session->has_wrong_clock;
    return count;
}

/* A wrong clock must not stop writes, so a server that they need stays, and works with the cluster's time. */
static bool puts_work_without(const struct data_node *n, enum min_replicas setting)
{
    bool has_peers = false;

    for (uint32_t i = 0; i < n->volume_count; i++) {
        uint32_t wanted = replica_placement_copies(n->volumes[i]->layout->placement);

        if (wanted > 1 && count_in_sync_with_right_clock(n->volumes[i]) < min_replicas_required(setting, wanted))
            return false;
        has_peers |= wanted > 1;
    }
    return has_peers;
}

static void choose_wrong_clocks(struct controller *k)
{
    TOPOLOGY_FOREACH_NODE (n, k->topology)
        if (remains(n->session) && n->session->has_wrong_clock && !n->draining && puts_work_without(n, k->fsm->min_replicas))
            n->session->links.is_chosen = n->session->links.is_chosen_for_clock = true;
}

static enum exclusion next_exclusion(const struct session *a)
{
    CHECK(!a->links.is_chosen_for_clock || !a->links.is_chosen_as_slow);
    CHECK(a->links.is_chosen || (!a->links.is_chosen_for_clock && !a->links.is_chosen_as_slow));
    if (a->links.is_chosen_for_clock)
        return EXCLUSION_CLOCK;
    if (a->links.is_chosen_as_slow)
        return EXCLUSION_SLOW;
    if (!a->links.is_chosen)
        return EXCLUSION_NONE;
    if (a->exclusion == EXCLUSION_NONE || loop_now_ms(a->controller->loop) < a->links.excluded_ms + PEER_CONFIRM_MS)
        return EXCLUSION_TENTATIVE;
    return EXCLUSION_CONFIRMED;
}

static void set_exclusion(struct session *a, enum exclusion next)
{
    CHECK(next != a->exclusion);
    if (next == EXCLUSION_CONFIRMED) {
        CHECK(a->exclusion != EXCLUSION_NONE); /* one review never suffices */
        CHECK(a->links.other_end != NULL && a->links.other_end != a);
    }
    if (next == EXCLUSION_SLOW || next == EXCLUSION_CLOCK)
        CHECK(!a->node->draining);
    if (next == EXCLUSION_TENTATIVE || next == EXCLUSION_SLOW)
        a->links.excluded_ms = loop_now_ms(a->controller->loop);
    if (next == EXCLUSION_CONFIRMED)
        log_warning("volume server %s is excluded from writes, because the network between it and %s has failed", a->node->url,
                    a->links.other_end->node->url);
    else if (next == EXCLUSION_SLOW)
        log_warning("volume server %s is excluded from writes, because its disks are much slower than its peers'", a->node->url);
    else if (next == EXCLUSION_CLOCK)
        log_warning("volume server %s is excluded from writes, because its clock is wrong", a->node->url);
    else if (next == EXCLUSION_NONE && a->exclusion != EXCLUSION_TENTATIVE && session_is_responsive(a))
        log_info("volume server %s is no longer excluded from writes", a->node->url);
    a->exclusion = next;
}

void links_review(struct controller *k, void (*changed)(struct session *a))
{
    uint32_t chosen = 0;

    if (!k->rules)
        return;
    while (choose_one(k, chosen))
        chosen++;
    choose_wrong_clocks(k);
    choose_slow(k);
    TOPOLOGY_FOREACH_NODE (n, k->topology) {
        struct session *a = n->session;

        if (a == NULL)
            continue;
        enum exclusion next = next_exclusion(a);
        bool is_exempt = next == EXCLUSION_SLOW && a->links.journal_dir_keeps_up;

        a->links.is_chosen = a->links.is_chosen_as_slow = a->links.is_chosen_for_clock = false;
        if (next == a->exclusion && is_exempt == a->is_journal_dir_exempt)
            continue;
        if (next != a->exclusion)
            set_exclusion(a, next);
        a->is_journal_dir_exempt = is_exempt;
        changed(a);
    }
}
