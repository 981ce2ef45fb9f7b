/* Derives a volume's traits, and whether a replica may be retired, from its set_view. */
#include "master/repair/condition.h"

#include "master/raft/fsm_policies.h"
#include "master/repair/repair_stats.h"
#include "master/topology/volume_layout.h"

/* The largest volume there can be; so sums of what servers report do not overflow. */
#define BYTES_BELIEVED_MAX (8ull << 40)

static const char may_be_healthier[] = "it may have records that are corrupt in the others";

bool replica_is_lost(const struct replica_view *c)
{
    return c->dir_gone || c->report->state == DFS_PB__REPLICA_STATE__REPLICA_BROKEN;
}

bool replica_serves(const struct replica_view *c)
{
    return c->role == ROLE_FULL && c->node != NULL && c->replica != NULL && (c->heard || c->legacy) && !replica_is_lost(c) &&
           !c->restored;
}

bool replica_is_backfilling(const struct replica_view *c)
{
    return c->role == ROLE_BACKFILLING && c->node != NULL && c->heard;
}

bool replica_waits_for_space(const struct replica_view *c)
{
    return replica_is_backfilling(c) && c->report->state == DFS_PB__REPLICA_STATE__REPLICA_STUCK && c->report->low_space;
}

bool replica_is_stray(const struct replica_view *c)
{
    DfsPb__ReplicaState state = c->report->state;

    return c->role == ROLE_OUTSIDE && c->node != NULL &&
           (c->replica != NULL ||
            (state != DFS_PB__REPLICA_STATE__REPLICA_ABSENT && state != DFS_PB__REPLICA_STATE__REPLICA_DELETED));
}

bool replica_waits_for_disk(const struct replica_view *c)
{
    return c->report->disk_failed && !c->disk_draining;
}

bool replica_is_in_the_way(const struct replica_view *c)
{
    return c->disk_draining && c->role > ROLE_BACKFILLING &&
           (c->replica != NULL || (c->reported && !replica_report_says_gone(c->report)));
}

bool replica_has_just_moved(const struct replica_view *c)
{
    return !c->legacy && replica_serves(c) && c->replica->located && c->replica->disk_id != c->dir;
}

bool replica_is_absent(const struct replica_view *c)
{
    return c->role != ROLE_OUTSIDE && !replica_serves(c) && !replica_is_backfilling(c);
}

bool condition_awaits_dir(const struct condition *v, const struct replica_view *c)
{
    uint32_t absent = 0;

    if (!c->dir_may_return || c->draining || !replica_is_absent(c) || !v->set_view.unverified)
        return false;
    FOREACH_REPLICA (o, &v->set_view)
        absent += replica_is_absent(o);
    return v->full == 1 || absent + 1 >= v->set_view.wanted;
}

uint8_t condition_disk_type(const struct condition *v)
{
    if (v->wanted_disk_type != DISK_TYPE_ANY)
        return v->wanted_disk_type;
    return v->set_view.volume != NULL ? v->set_view.volume->layout->disk_type : DISK_TYPE_ANY;
}

const struct replica_view *condition_replica_at(const struct condition *v, const struct data_node *n)
{
    const struct replica_view *found = NULL;

    FOREACH_REPLICA (c, &v->set_view)
        if (c->node == n && (found == NULL || c->role < found->role || (found->role == ROLE_EXPECTED && found->elsewhere)))
            found = c;
    return found;
}

static unsigned traits_of_replica(const struct condition *v, const struct replica_view *c)
{
    unsigned traits = c->retiring ? TRAIT(CHANGING) : 0;

    if (replica_is_stray(c) && replica_waits_for_disk(c)) /* its retirement must not hold up repairs */
        return 0;
    if (replica_is_stray(c))
        return traits | (v->full >= v->set_view.wanted ? TRAIT(OVER_REPLICATED) : 0);
    if (c->role == ROLE_BACKFILLING)
        return traits | TRAIT(BACKFILLING);
    if (!replica_serves(c))
        return traits | (c->role == ROLE_FULL && v->full >= v->set_view.wanted ? TRAIT(OVER_REPLICATED) : 0);
    if (c->draining || c->move != MOVE_NONE || replica_has_just_moved(c) ||
        (c->leaving && v->full + v->backfilling > v->set_view.wanted))
        traits |= TRAIT(MOVING);
    if (c->report->corrupt > 0)
        traits |= TRAIT(CORRUPT);
    if (c->report->state == DFS_PB__REPLICA_STATE__REPLICA_INCONSISTENT)
        traits |= TRAIT(INCONSISTENT);
    else if (!v->unmanaged &&
             (c->report->state != DFS_PB__REPLICA_STATE__REPLICA_HEALTHY || c->report->generation != v->set_view.set.generation))
        traits |= TRAIT(UNVERIFIED);
    return traits;
}

struct placement condition_place(const struct condition *v, struct data_node *const *nodes, uint32_t count, uint32_t members)
{
    return v->spread.count != 0 ? placement_best_spread(v->spread, nodes, count, members)
                                : placement_best(v->rp, nodes, count, members);
}

/* A replication cannot say "any three hosts", so the replicas that a code asks for follow the code's failure domain. */
static struct spread spread_of(const struct condition *v)
{
    const struct set_coding *coding = &v->set_view.set.coding;
    struct spread spread = {.count = (uint8_t)min_u64(v->set_view.wanted, PLACEMENT_REPLICAS_MAX), .domains = 1};

    if (coding->replicas == 0 && (!set_record_is_coded(&v->set_view.set) || v->set_view.wanted == replica_placement_copies(v->rp)))
        return (struct spread){0};
    if (coding->replicas != 0 && policy_sets(v->policy, POLICY_CODE) && v->policy->code.k != 0) {
        spread.domain = v->policy->code.domain;
        spread.domains = (uint8_t)min_u64(v->policy->code.survive + 1u, spread.count);
    }
    return spread;
}

/* Whether it has lost no replica, and lacks only those that its code adds. */
static bool is_growing(const struct condition *v)
{
    const struct set_view *s = &v->set_view;

    return s->set.coding.replicas != 0 && s->count == v->full + v->backfilling && v->full >= replica_placement_copies(v->rp) &&
           v->full >= (set_record_is_coded(&s->set) ? 2u : 1u);
}

static unsigned traits_of_placement(struct condition *v, struct data_node *const *nodes)
{
    uint32_t wanted = v->set_view.wanted;
    struct placement p;

    if (v->full < wanted)
        return v->full == 0 ? TRAIT(UNAVAILABLE) : is_growing(v) ? TRAIT(CONVERTING) : TRAIT(UNDER_REPLICATED);
    p = condition_place(v, nodes, v->full, v->full);
    v->shares_host = p.count == wanted && p.hosts < wanted;
    return (p.count < wanted ? TRAIT(MISPLACED) : 0) | (v->full > wanted ? TRAIT(OVER_REPLICATED) : 0);
}

static bool is_writable_degraded(const struct condition *v)
{
    const struct set_view *s = &v->set_view;
    uint32_t targets[LAYOUT_TARGETS_MAX];

    return v->full >= s->required && s->volume != NULL && volume_layout_write_targets(s->volume, targets) > 0;
}

void condition_judge(struct condition *v)
{
    const struct set_view *s = &v->set_view;
    struct data_node *nodes[VIEW_REPLICAS_MAX];

    v->full = v->backfilling = 0;
    v->bytes = v->file_bytes = 0;
    v->converting = CONVERTING_NOTHING;
    v->wanted_disk_type = DISK_TYPE_ANY;
    v->shares_host = v->legacy = v->brought = false;
    v->unmanaged = (s->set.flags & SET_IS_UNMANAGED) != 0;
    replica_placement_from_byte(s->replication, &v->rp);
    v->spread = spread_of(v);
    FOREACH_REPLICA (c, s) {
        v->brought |= c->brought;
        v->backfilling += replica_is_backfilling(c);
        if (!replica_serves(c))
            continue;
        nodes[v->full++] = c->node;
        v->legacy |= c->legacy;
        v->bytes = max_u64(v->bytes, min_u64(replica_weight(c->replica), BYTES_BELIEVED_MAX));
        v->file_bytes = max_u64(v->file_bytes, min_u64(replica_disk_bytes(c->replica), BYTES_BELIEVED_MAX));
    }
    v->traits = traits_of_placement(v, nodes) | (s->changing || s->partial ? TRAIT(CHANGING) : 0);
    FOREACH_REPLICA (c, s)
        v->traits |= traits_of_replica(v, c);
    if ((v->traits & TRAIT(UNDER_REPLICATED)) != 0 && is_writable_degraded(v))
        v->traits |= TRAIT(DEGRADED);
    if (set_view_has_expired(s))
        v->traits = 0;
}

struct room_claim condition_file_claim(const struct condition *v)
{
    struct room_claim claim = v->claim;

    claim.bytes = v->file_bytes;
    return claim;
}

bool condition_is_draining(const struct condition *v)
{
    FOREACH_REPLICA (c, &v->set_view)
        if (c->draining)
            return true;
    return false;
}

bool condition_members_have(const struct condition *v, uint8_t replication)
{
    FOREACH_REPLICA (c, &v->set_view)
        if (replica_serves(c) && replica_placement_to_byte(c->replica->placement) != replication)
            return false;
    return true;
}

bool condition_is_half_reconfigured(const struct condition *v)
{
    return v->full >= v->set_view.wanted && !condition_members_have(v, v->set_view.set.replication);
}

bool condition_has_replica_in_the_way(const struct condition *v)
{
    FOREACH_REPLICA (c, &v->set_view)
        if (replica_is_in_the_way(c))
            return true;
    return false;
}

bool condition_is_checked(const struct condition *v)
{
    return v->full == set_record_count(&v->set_view.set, ROLE_FULL) && (v->traits & (TRAIT(UNVERIFIED) | TRAIT(INCONSISTENT))) == 0;
}

/* A disk that is being drained may be failing too.  A peer with corrupt records may need those of the unreadable member. */
bool condition_has_sound_source(const struct condition *v)
{
    bool found = false;

    FOREACH_REPLICA (c, &v->set_view) {
        if (!replica_serves(c) || replica_view_is_unmovable(c))
            continue;
        if (c->report->corrupt > 0)
            return false;
        found |= !c->disk_draining;
    }
    return found;
}

bool condition_will_join(const struct condition *v, const struct replica_view *c)
{
    const struct set_view *s = &v->set_view;

    return (s->set.flags & (SET_IS_UNMANAGED | SET_WAS_MANAGED)) == SET_IS_UNMANAGED && !s->partial &&
           s->set.count < FSM_MEMBERS_MAX && c->role == ROLE_OUTSIDE && c->replica != NULL && !c->retiring && !replica_is_lost(c) &&
           !replica_report_says_gone(c->report);
}

bool condition_is_unlisted(const struct condition *v, const struct replica_view *c)
{
    const struct set_view *s = &v->set_view;

    return s->wanted > 1 && (s->set.flags & (SET_WAS_MANAGED | SET_IS_UNCONFIRMED)) == SET_WAS_MANAGED && c->replica != NULL &&
           (replica_serves(c) || replica_is_stray(c)) && !topo_volume_names(s->volume, c->node);
}

bool replica_has_more_files(const struct replica *a, const struct replica *b)
{
    if (a->compact_revision == b->compact_revision)
        return a->file_count > b->file_count;
    return replica_live_files(a) > replica_live_files(b);
}

const char *condition_why_keep(const struct condition *v, const struct replica_view *c)
{
    /* The members of other sets have every write that was acknowledged. */
    bool larger = v->legacy && c->replica != NULL, healthier = true;
    bool later = c->role == ROLE_OUTSIDE && !v->unmanaged && !replica_is_lost(c);

    if (c->legacy && !condition_is_unlisted(v, c))
        return "its server runs SeaweedFS or lacks the cluster key";
    if (c->role == ROLE_FULL && v->unmanaged && !condition_is_unlisted(v, c))
        return "it was never compared with the others";
    if (c->report->generation > v->set_view.set.generation)
        return "it is newer than what the masters know";
    FOREACH_REPLICA (other, &v->set_view) {
        if (other == c || !replica_serves(other))
            continue;
        later &= c->report->agreed_ns > other->report->agreed_ns;
        healthier &= c->report->corrupt < other->report->corrupt;
        larger = larger && replica_has_more_files(c->replica, other->replica);
    }
    if (later)
        return "it was compared later than the others, which may come from a backup";
    if (healthier)
        return may_be_healthier;
    return larger ? "it has more files than the others, which have lost or deleted them" : NULL;
}

static bool names_corrupt_key(const struct replica_report *r, uint64_t key)
{
    for (uint32_t i = 0; r->corrupt_keys != NULL && i < REPORT_KEYS_MAX; i++)
        if (r->corrupt_keys[i] == key)
            return true;
    return false;
}

static bool may_repair(const struct replica_report *source, const struct replica_report *damaged)
{
    /* Neither list of keys is complete. If only that of the source is not, scrub can shorten it with the other's records. */
    if (source->corrupt > REPORT_KEYS_MAX && damaged->corrupt > REPORT_KEYS_MAX)
        return source->corrupt < damaged->corrupt;
    for (uint32_t i = 0; damaged->corrupt_keys != NULL && i < REPORT_KEYS_MAX; i++)
        if (damaged->corrupt_keys[i] != 0 && !names_corrupt_key(source, damaged->corrupt_keys[i]))
            return true;
    return false;
}

/* One member's report is enough, because the others may not have found the same corruption yet. */
bool condition_is_needed_by_scrub(const struct condition *v, const struct replica_view *c)
{
    if (v->unmanaged || c->legacy || replica_is_lost(c))
        return false;
    FOREACH_REPLICA (other, &v->set_view)
        if (replica_serves(other) && may_repair(c->report, other->report))
            return true;
    return false;
}

bool condition_may_heal(const struct condition *v, const struct replica_view *c)
{
    if (!replica_is_stray(c) || replica_is_lost(c) || !c->heard || c->legacy || v->unmanaged)
        return false;
    const char *why = condition_why_keep(v, c);

    return why == may_be_healthier || (why == NULL && condition_is_needed_by_scrub(v, c));
}
