/* Chooses the next step of a volume's conversion.  The planner takes that step on a copy of the volume's condition, in which the
 * policy stands for the volume's settings.  Invariant:
 *   a volume's replication changes only when its in-sync members already contain an exact placement for the new one. */
#include "master/repair/conversion.h"

#include <stdio.h>

#include "master/repair/cold.h"
#include "master/repair/step.h"
#include "needle/check.h"

/* With one of these, a volume that matches its policy still has replicas to retire. */
#define UNFINISHED (TRAIT(OVER_REPLICATED) | TRAIT(BACKFILLING) | TRAIT(CHANGING))

static const struct collection_policy *policy_of(const struct repair *r, const struct condition *condition)
{
    return fsm_policies_find(&raft_cluster_fsm(r->deps.raft)->policies, condition->set_view.collection);
}

/* DISK_TYPE_ANY if the policy names no type, or one that no server has reported. */
static uint8_t type_of(const struct collection_policy *p, const struct disk_types *types, const struct condition *condition)
{
    uint8_t type;

    if (condition->is_cold && cold_disk_type(p, types, &type))
        return type;
    return policy_sets(p, POLICY_DISK) && disk_types_find(types, bytes_str(p->disk), &type) ? type : DISK_TYPE_ANY;
}

bool conversion_disk_type(const struct repair *r, const struct condition *condition, uint8_t *out)
{
    uint8_t type = type_of(policy_of(r, condition), &r->deps.topology->disk_types, condition);

    if (type != DISK_TYPE_ANY)
        *out = type;
    return type != DISK_TYPE_ANY;
}

/* ---- what a volume wants ---- */

static bool is_placed(const struct condition *condition, struct replica_placement rp)
{
    struct data_node *nodes[VIEW_REPLICAS_MAX];
    uint32_t count = 0;

    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica) && !replica->draining)
            nodes[count++] = replica->node;
    if (condition->set_view.set.coding.replicas != 0) /* its code decides where they are */
        return count >= replica_placement_copies(rp);
    return placement_best(rp, nodes, count, count).count == replica_placement_copies(rp);
}

enum converting conversion_stage(const struct collection_policy *p, const struct disk_types *types,
                                 const struct condition *condition)
{
    uint8_t type = type_of(p, types, condition);

    if (policy_sets(p, POLICY_REPLICATION)) {
        uint8_t replication = replica_placement_to_byte(p->replication);

        if (condition->set_view.set.replication != replication)
            return is_placed(condition, p->replication) ? CONVERTING_SETTING : CONVERTING_PLACEMENT;
        if (!condition_members_have(condition,
                                    replication)) /* one was offline, or still being backfilled, when the others changed */
            return CONVERTING_SETTING;
    }
    FOREACH_REPLICA (replica, &condition->set_view)
        if (policy_sets(p, POLICY_DISK) && replica_serves(replica) && replica->replica->disk_type != type)
            return CONVERTING_DISK_TYPE;
    return CONVERTING_NOTHING;
}

void conversion_aim(const struct collection_policy *p, const struct disk_types *types, const struct condition *condition,
                    struct condition *out)
{
    enum converting stage = conversion_stage(p, types, condition);
    struct set_view *s = &out->set_view;
    uint8_t type = type_of(p, types, condition);

    *s = condition->set_view;
    out->policy = p;
    out->is_cold = condition->is_cold;
    out->claim = condition->claim;
    if (policy_sets(p, POLICY_REPLICATION)) {
        s->set.replication = s->replication = replica_placement_to_byte(p->replication);
        s->wanted =
            (uint32_t)max_u64(replica_placement_copies(p->replication), set_coding_replicas(&s->set.coding, s->replication));
    }
    for (struct replica_view *replica = s->replicas; stage == CONVERTING_DISK_TYPE && replica < s->replicas + s->count; replica++)
        replica->draining |= replica_serves(replica) && replica->replica->disk_type != type;
    condition_judge(out);
    out->converting = stage;
    out->wanted_disk_type = type;
}

void conversion_mark_leaving(const struct condition *condition, const struct condition *aim, struct condition *out)
{
    *out = *condition;
    for (uint32_t i = 0; i < condition->set_view.count; i++)
        out->set_view.replicas[i].leaving |= aim->set_view.replicas[i].draining && !condition->set_view.replicas[i].draining;
}

/* ---- counting ---- */

static void note_wait(struct repair *r, struct work_item *item, const struct condition *condition, enum conversion_wait wait,
                      const char *why)
{
    const struct collection_policy *p = policy_of(r, condition);
    bool fewer = policy_sets(p, POLICY_REPLICATION) && condition->full <= replica_placement_copies(p->replication) &&
                 !is_placed(condition, p->replication);

    item->conversion_waits = true;
    conversions_note_wait(&r->conversions, condition->set_view.collection, wait, fewer, why);
}

static void note_obstacle(struct repair *r, struct work_item *item, const struct condition *condition, enum conversion_wait wait,
                          const char *before, const char *name, const char *after)
{
    char why[STATS_EXAMPLE_BYTES];

    snprintf(why, sizeof why, "Volume %u %s%s%s.", item->volume_id, before, name, after);
    note_wait(r, item, condition, wait, why);
}

static void note_repair(struct repair *r, struct work_item *item, const struct condition *condition)
{
    FOREACH_REPLICA (copy, &condition->set_view) {
        if (replica_is_absent(copy) && copy->away_ms != 0) {
            note_obstacle(r, item, condition, CONVERSION_SERVER_DOWN, "has a replica on ", copy->url, ", which is offline");
            return;
        }
    }
    note_obstacle(r, item, condition, CONVERSION_REPAIR, "must be repaired first", "", "");
}

/* A volume that the scan can find again (conversions_begin_round()) stays queued only while it has its turn. */
static bool stays_converting(const struct repair *r, const struct work_item *item, const struct condition *condition,
                             bool found_by_scan)
{
    const struct collection_policy *p = policy_of(r, condition);

    if (reconfigure_is_pending(r, &item->reconfiguration, condition))
        return true;
    if (conversion_stage(p, &r->deps.topology->disk_types, condition) != CONVERTING_NOTHING)
        return item->traits != 0 || !found_by_scan ||
               (item->converting && (item->conversion_waits || r->conversions.active < CONVERSIONS_ACTIVE_MAX));
    if ((item->traits & NEEDS_REPAIR) != 0) /* its layout may differ until it is repaired, and the progress must say why */
        return found_by_scan;
    if (!policy_sets(p, POLICY_REPLICATION | POLICY_DISK) || (item->traits & TRAIT(MOVING)) != 0)
        return false;
    /* An excess replica that a new leader finds may be the rest of a conversion. */
    return (item->converting && (item->traits & UNFINISHED) != 0) || (!r->counted && (item->traits & TRAIT(OVER_REPLICATED)) != 0);
}

void conversion_count(struct repair *r, struct work_item *item, const struct condition *condition)
{
    const struct topo_volume *volume = condition->set_view.volume;
    bool in_layout = volume != NULL && conversions_volume_differs(r, policy_of(r, condition), volume);

    item->converting = !set_view_has_expired(&condition->set_view) && stays_converting(r, item, condition, in_layout);
    if (!item->converting) {
        item->conversion_waits = false;
        item->reconfiguration = (struct reconfiguration){0};
        return;
    }
    if (!in_layout)
        conversions_add(&r->conversions, condition->set_view.collection, 1, condition->bytes);
    if (condition->full == 0)
        note_repair(r, item, condition);
    r->conversions.active += !item->conversion_waits && (item->traits & NEEDS_REPAIR) == 0;
    if ((item->traits & (NEEDS_REPAIR | TRAIT(MOVING))) == 0)
        item->urgency = URGENCY_CONVERSION;
    item->traits = (uint16_t)((item->traits & ~TRAIT(OVER_REPLICATED)) | TRAIT(CONVERTING));
}

/* ---- a step ---- */

/* Records why the volume cannot be converted as it is, if that is so. */
static bool is_hindered(struct repair *r, struct work_item *item, const struct condition *condition, const struct condition *aim)
{
    const struct set_view *s = &condition->set_view;

    /* A legacy replica takes no part in a backfill, so it could not be joined or left without rejecting or missing writes. */
    FOREACH_REPLICA (copy, s) {
        if (copy->role == ROLE_FULL && copy->legacy) {
            note_obstacle(r, item, condition, CONVERSION_OLD_SERVER, "has a replica on ", copy->url,
                          ", which runs SeaweedFS or lacks the cluster key. Upgrade or join that server");
            return true;
        }
    }
    if (aim->converting == CONVERTING_DISK_TYPE && aim->wanted_disk_type == DISK_TYPE_ANY) {
        note_obstacle(r, item, condition, CONVERSION_NO_ROOM, "needs a disk of type '",
                      disk_type_shown(policy_of(r, condition)->disk), "', which no server has");
        return true;
    }
    /* The members of an unmanaged set were never compared.  A set of one replica would stop expecting one that may know more. */
    if ((condition->unmanaged && s->set.count > 1) || (s->set.flags & SET_IS_UNCONFIRMED) != 0 ||
        (aim->set_view.wanted == 1 && s->unverified && condition->full + condition->backfilling < s->set.count)) {
        note_repair(r, item, condition);
        return true;
    }
    return false;
}

static bool has_failed(const struct work_item *item)
{
    return item->failures > 0 || item->local.failures > 0 || item->reconfiguration.failures > 0;
}

/* Why the step toward the policy was not taken.  `said` is the planner's sentence, if it has one. */
static void note_outcome(struct repair *r, struct work_item *item, const struct condition *condition,
                         const struct stats_examples *said)
{
    bool failing = has_failed(item);
    enum conversion_wait wait = r->deps.topology->nodes_away > 0 ? CONVERSION_SERVER_DOWN : CONVERSION_NO_ROOM;

    if (said->count == 0)
        note_repair(r, item, condition);
    else
        note_wait(r, item, condition, failing ? CONVERSION_FAILING : wait, said->first[0]);
}

static unsigned repair_step(struct repair *r, struct work_item *item, const struct condition *condition)
{
    return step_take(r, item, condition, &r->round.repair_stats.blocked);
}

static unsigned step_toward(struct repair *r, struct work_item *item, const struct condition *condition,
                            const struct condition *aim)
{
    struct stats_examples said = {.count = 0};
    struct condition marked;
    bool has_begun =
        aim->converting != CONVERTING_DISK_TYPE && condition->full + condition->backfilling > condition->set_view.wanted;

    if (aim->converting == CONVERTING_SETTING && aim->set_view.set.replication != condition->set_view.set.replication)
        CHECK(is_placed(condition, aim->policy->replication));
    unsigned outcome = step_take(r, item, aim, &said);

    if ((outcome & (TRAIT(BLOCKED) | TRAIT(WAITING))) == 0)
        return outcome & (TRAIT(BACKFILLING) | TRAIT(CHANGING));
    note_outcome(r, item, condition, &said);
    /* The replicas that it has gained are kept, unless a drain would have to wait for the conversion. */
    if ((condition->traits & NEEDS_REPAIR) != 0 || (has_begun && (condition->traits & TRAIT(MOVING)) == 0))
        return 0;
    conversion_mark_leaving(condition, aim, &marked);
    return repair_step(r, item, &marked);
}

static unsigned choose_step(struct repair *r, struct work_item *item, const struct condition *condition,
                            const struct condition *aim)
{
    unsigned outcome;

    if (aim->converting == CONVERTING_NOTHING || item->move.to != NULL || is_hindered(r, item, condition, aim))
        return repair_step(r, item, condition);
    if ((condition->traits & NEEDS_REPAIR) == 0 || aim->converting == CONVERTING_SETTING ||
        condition_is_half_reconfigured(condition))
        return step_toward(r, item, condition, aim);
    outcome = repair_step(r, item, condition);
    if ((outcome & TRAIT(BLOCKED)) != 0) /* the new replication may be possible where the old one is not */
        return outcome | step_toward(r, item, condition, aim);
    note_repair(r, item, condition);
    return outcome;
}

unsigned conversion_step(struct repair *r, struct work_item *item, const struct condition *condition)
{
    struct condition aim;
    unsigned outcome;

    conversion_aim(policy_of(r, condition), &r->deps.topology->disk_types, condition, &aim);
    if (!condition->brought &&
        (condition->traits & NEEDS_REPAIR) == 0) /* no replica is missing that the repair delay could wait for */
        item->held_ms = 0;
    if (aim.converting != CONVERTING_SETTING)
        item->reconfiguration.failures = 0;
    item->conversion_waits = false;
    outcome = choose_step(r, item, condition, &aim);
    if (r->round.repair_stats.locked && planner_lock_covers(r, item->volume_id))
        note_obstacle(r, item, condition, CONVERSION_LOCKED, "is left alone while ", r->round.repair_stats.locked_by,
                      " holds the lock of `weed shell`");
    else if (!item->conversion_waits && (outcome & (TRAIT(BLOCKED) | TRAIT(WAITING))) != 0)
        note_repair(r, item, condition);
    if (!item->conversion_waits)
        conversions_note_progress(&r->conversions, condition->set_view.collection);
    else if (condition->traits == 0 && !has_failed(item)) /* the next volume gets its turn */
        item->converting = false;
    return outcome;
}
