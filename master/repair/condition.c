/* Derives a volume's traits, and whether a replica may be retired, from its set_view. */
#include "master/repair/condition.h"

#include "master/raft/fsm_policies.h"
#include "master/repair/repair_stats.h"
#include "master/topology/volume_layout.h"

/* The largest volume there can be; so sums of what servers report do not overflow. */
#define BYTES_BELIEVED_MAX (8ull << 40)

static const char may_be_healthier[] = "it may have records that are corrupt in the others";

bool replica_is_lost(const struct replica_view *replica)
{
    return replica->dir_gone || replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_BROKEN;
}

bool replica_serves(const struct replica_view *replica)
{
    return replica->role == ROLE_FULL && replica->node != NULL && replica->replica != NULL && (replica->heard || replica->legacy) &&
           !replica_is_lost(replica) && !replica->restored;
}

bool replica_is_backfilling(const struct replica_view *replica)
{
    return replica->role == ROLE_BACKFILLING && replica->node != NULL && replica->heard;
}

bool replica_waits_for_space(const struct replica_view *replica)
{
    return replica_is_backfilling(replica) && replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_STUCK &&
           replica->report->low_space;
}

bool replica_is_stray(const struct replica_view *replica)
{
    DfsPb__ReplicaState state = replica->report->state;

    return replica->role == ROLE_OUTSIDE && replica->node != NULL &&
           (replica->replica != NULL ||
            (state != DFS_PB__REPLICA_STATE__REPLICA_ABSENT && state != DFS_PB__REPLICA_STATE__REPLICA_DELETED));
}

bool replica_waits_for_disk(const struct replica_view *replica)
{
    return replica->report->disk_failed && !replica->disk_draining;
}

bool replica_is_in_the_way(const struct replica_view *replica)
{
    return replica->disk_draining && replica->role > ROLE_BACKFILLING &&
           (replica->replica != NULL || (replica->reported && !replica_report_says_gone(replica->report)));
}

bool replica_has_just_moved(const struct replica_view *replica)
{
    return !replica->legacy && replica_serves(replica) && replica->replica->located && replica->replica->disk_id != replica->dir;
}

bool replica_is_absent(const struct replica_view *replica)
{
    return replica->role != ROLE_OUTSIDE && !replica_serves(replica) && !replica_is_backfilling(replica);
}

bool condition_awaits_dir(const struct condition *condition, const struct replica_view *replica)
{
    uint32_t absent = 0;

    if (!replica->dir_may_return || replica->draining || !replica_is_absent(replica) || !condition->set_view.unverified)
        return false;
    FOREACH_REPLICA (o, &condition->set_view)
        absent += replica_is_absent(o);
    return condition->full == 1 || absent + 1 >= condition->set_view.wanted;
}

uint8_t condition_disk_type(const struct condition *condition)
{
    if (condition->wanted_disk_type != DISK_TYPE_ANY)
        return condition->wanted_disk_type;
    return condition->set_view.volume != NULL ? condition->set_view.volume->layout->disk_type : DISK_TYPE_ANY;
}

const struct replica_view *condition_replica_at(const struct condition *condition, const struct data_node *n)
{
    const struct replica_view *found = NULL;

    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica->node == n &&
            (found == NULL || replica->role < found->role || (found->role == ROLE_EXPECTED && found->elsewhere)))
            found = replica;
    return found;
}

static unsigned traits_of_replica(const struct condition *condition, const struct replica_view *replica)
{
    unsigned traits = replica->retiring ? TRAIT(CHANGING) : 0;

    if (replica_is_stray(replica) && replica_waits_for_disk(replica)) /* its retirement must not hold up repairs */
        return 0;
    if (replica_is_stray(replica))
        return traits | (condition->full >= condition->set_view.wanted ? TRAIT(OVER_REPLICATED) : 0);
    if (replica->role == ROLE_BACKFILLING)
        return traits | TRAIT(BACKFILLING);
    if (!replica_serves(replica))
        return traits | (replica->role == ROLE_FULL && condition->full >= condition->set_view.wanted ? TRAIT(OVER_REPLICATED) : 0);
    if (replica->draining || replica->move != MOVE_NONE || replica_has_just_moved(replica) ||
        (replica->leaving && condition->full + condition->backfilling > condition->set_view.wanted))
        traits |= TRAIT(MOVING);
    if (replica->report->corrupt > 0)
        traits |= TRAIT(CORRUPT);
    if (replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_INCONSISTENT)
        traits |= TRAIT(INCONSISTENT);
    else if (!condition->unmanaged && (replica->report->state != DFS_PB__REPLICA_STATE__REPLICA_HEALTHY ||
                                       replica->report->generation != condition->set_view.set.generation))
        traits |= TRAIT(UNVERIFIED);
    return traits;
}

struct placement condition_place(const struct condition *condition, struct data_node *const *nodes, uint32_t count,
                                 uint32_t members)
{
    return condition->spread.count != 0 ? placement_best_spread(condition->spread, nodes, count, members)
                                : placement_best(condition->rp, nodes, count, members);
}

/* A replication cannot say "any three hosts", so the replicas that a code asks for follow the code's failure domain. */
static struct spread spread_of(const struct condition *condition)
{
    const struct set_coding *coding = &condition->set_view.set.coding;
    struct spread spread = {.count = (uint8_t)min_u64(condition->set_view.wanted, PLACEMENT_REPLICAS_MAX), .domains = 1};

    if (coding->replicas == 0 &&
        (!set_record_is_coded(&condition->set_view.set) || condition->set_view.wanted == replica_placement_copies(condition->rp)))
        return (struct spread){0};
    if (coding->replicas != 0 && policy_sets(condition->policy, POLICY_CODE) && condition->policy->code.k != 0) {
        spread.domain = condition->policy->code.domain;
        spread.domains = (uint8_t)min_u64(condition->policy->code.survive + 1u, spread.count);
    }
    return spread;
}

/* Whether it has lost no replica, and lacks only those that its code adds. */
static bool is_growing(const struct condition *condition)
{
    const struct set_view *s = &condition->set_view;

    return s->set.coding.replicas != 0 && s->count == condition->full + condition->backfilling &&
           condition->full >= replica_placement_copies(condition->rp) &&
           condition->full >= (set_record_is_coded(&s->set) ? 2u : 1u);
}

static unsigned traits_of_placement(struct condition *condition, struct data_node *const *nodes)
{
    uint32_t wanted = condition->set_view.wanted;
    struct placement p;

    if (condition->full < wanted)
        return condition->full == 0 ? TRAIT(UNAVAILABLE) : is_growing(condition) ? TRAIT(CONVERTING) : TRAIT(UNDER_REPLICATED);
    p = condition_place(condition, nodes, condition->full, condition->full);
    condition->shares_host = p.count == wanted && p.hosts < wanted;
    return (p.count < wanted ? TRAIT(MISPLACED) : 0) | (condition->full > wanted ? TRAIT(OVER_REPLICATED) : 0);
}

static bool is_writable_degraded(const struct condition *condition)
{
    const struct set_view *s = &condition->set_view;
    uint32_t targets[LAYOUT_TARGETS_MAX];

    return condition->full >= s->required && s->volume != NULL && volume_layout_write_targets(s->volume, targets) > 0;
}

void condition_judge(struct condition *condition)
{
    const struct set_view *s = &condition->set_view;
    struct data_node *nodes[VIEW_REPLICAS_MAX];

    condition->full = condition->backfilling = 0;
    condition->bytes = condition->file_bytes = 0;
    condition->converting = CONVERTING_NOTHING;
    condition->wanted_disk_type = DISK_TYPE_ANY;
    condition->shares_host = condition->legacy = condition->brought = false;
    condition->unmanaged = (s->set.flags & SET_IS_UNMANAGED) != 0;
    replica_placement_from_byte(s->replication, &condition->rp);
    condition->spread = spread_of(condition);
    FOREACH_REPLICA (replica, s) {
        condition->brought |= replica->brought;
        condition->backfilling += replica_is_backfilling(replica);
        if (!replica_serves(replica))
            continue;
        nodes[condition->full++] = replica->node;
        condition->legacy |= replica->legacy;
        condition->bytes = max_u64(condition->bytes, min_u64(replica_weight(replica->replica), BYTES_BELIEVED_MAX));
        condition->file_bytes = max_u64(condition->file_bytes, min_u64(replica_disk_bytes(replica->replica), BYTES_BELIEVED_MAX));
    }
    condition->traits = traits_of_placement(condition, nodes) | (s->changing || s->partial ? TRAIT(CHANGING) : 0);
    FOREACH_REPLICA (view, s)
        condition->traits |= traits_of_replica(condition, view);
    if ((condition->traits & TRAIT(UNDER_REPLICATED)) != 0 && is_writable_degraded(condition))
        condition->traits |= TRAIT(DEGRADED);
    if (set_view_has_expired(s))
        condition->traits = 0;
}

struct room_claim condition_file_claim(const struct condition *condition)
{
    struct room_claim claim = condition->claim;

    claim.bytes = condition->file_bytes;
    return claim;
}

bool condition_is_draining(const struct condition *condition)
{
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica->draining)
            return true;
    return false;
}

bool condition_members_have(const struct condition *condition, uint8_t replication)
{
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica) && replica_placement_to_byte(replica->replica->placement) != replication)
            return false;
    return true;
}

bool condition_is_half_reconfigured(const struct condition *condition)
{
    return condition->full >= condition->set_view.wanted && !condition_members_have(condition, condition->set_view.set.replication);
}

bool condition_has_replica_in_the_way(const struct condition *condition)
{
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_is_in_the_way(replica))
            return true;
    return false;
}

bool condition_is_checked(const struct condition *condition)
{
    return condition->full == set_record_count(&condition->set_view.set, ROLE_FULL) &&
           (condition->traits & (TRAIT(UNVERIFIED) | TRAIT(INCONSISTENT))) == 0;
}

/* A disk that is being drained may be failing too.  A peer with corrupt records may need those of the unreadable member. */
bool condition_has_sound_source(const struct condition *condition)
{
    bool found = false;

    FOREACH_REPLICA (replica, &condition->set_view) {
        if (!replica_serves(replica) || replica_view_is_unmovable(replica))
            continue;
        if (replica->report->corrupt > 0)
            return false;
        found |= !replica->disk_draining;
    }
    return found;
}

bool condition_will_join(const struct condition *condition, const struct replica_view *replica)
{
    const struct set_view *s = &condition->set_view;

    return (s->set.flags & (SET_IS_UNMANAGED | SET_WAS_MANAGED)) == SET_IS_UNMANAGED && !s->partial &&
           s->set.count < FSM_MEMBERS_MAX && replica->role == ROLE_OUTSIDE && replica->replica != NULL && !replica->retiring &&
           !replica_is_lost(replica) && !replica_report_says_gone(replica->report);
}

bool condition_is_unlisted(const struct condition *condition, const struct replica_view *replica)
{
    const struct set_view *s = &condition->set_view;

    return s->wanted > 1 && (s->set.flags & (SET_WAS_MANAGED | SET_IS_UNCONFIRMED)) == SET_WAS_MANAGED &&
           replica->replica != NULL && (replica_serves(replica) || replica_is_stray(replica)) &&
           !topo_volume_names(s->volume, replica->node);
}

bool replica_has_more_files(const struct replica *a, const struct replica *b)
{
    if (a->compact_revision == b->compact_revision)
        return a->file_count > b->file_count;
    return replica_live_files(a) > replica_live_files(b);
}

const char *condition_why_keep(const struct condition *condition, const struct replica_view *replica)
{
    /* The members of other sets have every write that was acknowledged. */
    bool larger = condition->legacy && replica->replica != NULL, healthier = true;
    bool later = replica->role == ROLE_OUTSIDE && !condition->unmanaged && !replica_is_lost(replica);

    if (replica->legacy && !condition_is_unlisted(condition, replica))
        return "its server runs SeaweedFS or lacks the cluster key";
    if (replica->role == ROLE_FULL && condition->unmanaged && !condition_is_unlisted(condition, replica))
        return "it was never compared with the others";
    if (replica->report->generation > condition->set_view.set.generation)
        return "it is newer than what the masters know";
    FOREACH_REPLICA (other, &condition->set_view) {
        if (other == replica || !replica_serves(other))
            continue;
        later &= replica->report->agreed_ns > other->report->agreed_ns;
        healthier &= replica->report->corrupt < other->report->corrupt;
        larger = larger && replica_has_more_files(replica->replica, other->replica);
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
bool condition_is_needed_by_scrub(const struct condition *condition, const struct replica_view *replica)
{
    if (condition->unmanaged || replica->legacy || replica_is_lost(replica))
        return false;
    FOREACH_REPLICA (other, &condition->set_view)
        if (replica_serves(other) && may_repair(replica->report, other->report))
            return true;
    return false;
}

bool condition_may_heal(const struct condition *condition, const struct replica_view *replica)
{
    if (!replica_is_stray(replica) || replica_is_lost(replica) || !replica->heard || replica->legacy || condition->unmanaged)
        return false;
    const char *why = condition_why_keep(condition, replica);

    return why == may_be_healthier || (why == NULL && condition_is_needed_by_scrub(condition, replica));
}
