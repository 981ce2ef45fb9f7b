/* The rules that derive a volume's next replica set.  Invariants, checked in conclude():
 * - A set that is not deleted has a full member.
 * - A full member leaves a managed set only when it has stepped down or no lease covers it.
 * - A replica becomes a full member of a managed set only when it was backfilled in this generation, or an operator accepts it.
 * - A local move is the exception to both: it replaces the location of a full member, and changes nothing else. */
#include "master/sets/rules.h"

#include <string.h>

#include "master/sets/lost_writes.h"
#include "needle/check.h"
#include "needle/err.h"

#define STATE(name) DFS_PB__REPLICA_STATE__REPLICA_##name
#define ORDER(name) DFS_PB__ORDER_KIND__ORDER_##name

/* ---- what a replica is ---- */

static bool says(const struct set_view *s, const struct replica_view *replica, DfsPb__ReplicaState state)
{
    return replica->report->state == state && replica->report->generation == s->set.generation;
}

/* In any generation: its server forgets the set with the volume. */
static bool is_deleted(const struct replica_view *replica)
{
    return replica->report->state == STATE(DELETED);
}

/* A backfilling member's report from an earlier generation is about its previous replica.  The set makes it create a new one. */
static bool member_is_deleted(const struct set_view *s, const struct replica_view *replica)
{
    return replica->role == ROLE_BACKFILLING ? says(s, replica, STATE(DELETED)) : is_deleted(replica);
}

static bool is_broken(const struct replica_view *replica)
{
    return replica->report->state == STATE(BROKEN);
}

/* A heartbeat may show the replica in another directory before its server has reported that this is a local move. */
static bool has_stepped_down(const struct set_view *s, const struct replica_view *replica)
{
    return member_is_deleted(s, replica) || (replica->elsewhere && replica->heard) || says(s, replica, STATE(STEPPED_DOWN)) ||
           says(s, replica, STATE(BROKEN)) || says(s, replica, STATE(ABSENT));
}

static bool is_of_use(const struct replica_view *replica)
{
    return replica->heard && !replica_report_says_gone(replica->report) && !is_broken(replica);
}

static bool holds(const struct replica_view *replica)
{
    return replica->replica != NULL && is_of_use(replica);
}

/* A heartbeat may list a replica before its server has reported that opening it has revealed a loss. */
static bool stays(const struct set_view *s, const struct replica_view *replica)
{
    bool may_report_loss = replica->report->loading && !(s->set.flags & SET_IS_UNMANAGED);

    return replica->role == ROLE_FULL && holds(replica) && !has_stepped_down(s, replica) && !replica->restored && !may_report_loss;
}

static uint32_t count_staying(const struct set_view *s)
{
    uint32_t count = 0;

    FOREACH_REPLICA (replica, s)
        count += stays(s, replica);
    return count;
}

/* After a lost log, a coded volume has more replicas than its replication asks for, and none of them has missed a write. */
static bool is_named(const struct set_view *s, const struct replica_view *replica)
{
    bool is_rediscovered = set_record_is_coded(&s->set) && !(s->set.flags & SET_WAS_MANAGED);

    return replica->replica != NULL && (is_rediscovered || topo_volume_names(s->volume, replica->node));
}

/* For a replica that cannot be backfilled.  Every put, overwrite and delete that it has missed shows in one of these counts until
 * the next vacuum.  With -minReplicas, the members may have been overwritten and vacuumed without it. */
static bool is_even(const struct set_view *s, const struct replica_view *replica)
{
    FOREACH_REPLICA (o, s)
        if (holds(replica) && stays(s, o))
            return o->replica->file_count == replica->replica->file_count &&
                   o->replica->delete_count == replica->replica->delete_count &&
                   o->replica->compact_revision == replica->replica->compact_revision;
    return false;
}

static bool may_retire(const struct set_view *s, const struct replica_view *replica)
{
    uint32_t others = 0;

    FOREACH_REPLICA (o, s)
        others += o != replica && stays(s, o) && !o->retiring;
    if (replica->legacy || (s->set.flags & SET_IS_UNCONFIRMED) || ((s->set.flags & SET_IS_UNMANAGED) && is_named(s, replica)))
        return false;
    if (s->undecodable && !is_broken(replica)) /* it may have records in another form */
        return false;
    if (replica->role == ROLE_FULL && replica_view_is_unmovable(replica) && s->wanted > 1) /* it is rebuilt like a broken one */
        return others >= s->wanted - 1;
    return others >= (replica->role == ROLE_FULL ? s->wanted : 1);
}

/* ---- decisions ---- */

static void begin(const struct set_view *s, struct decision *decision)
{
    *decision = (struct decision){.set = s->set};
    decision->set.collection = s->collection;
    decision->set.replication = s->replication;
    if (s->set.flags & SET_IS_DELETED)
        decision->set.coding = (struct set_coding){0};
}

static void set_flag(struct decision *decision, unsigned flags, bool on)
{
    decision->set.flags = (uint8_t)(on ? decision->set.flags | flags : decision->set.flags & ~flags);
}

static enum replica_role role_now(const struct decision *decision, const struct replica_view *replica)
{
    return set_record_role(&decision->set, replica->location);
}

static void put(const struct set_view *s, struct decision *decision, const struct replica_view *replica, enum replica_role role,
                enum set_cause cause)
{
    if (role_now(decision, replica) == replica->role)
        decision->causes[replica - s->replicas] = (uint8_t)cause;
    set_record_put(&decision->set, replica->location, role);
}

static void check_managed(const struct set_view *s, const struct decision *decision)
{
    FOREACH_REPLICA (replica, s) {
        if (replica->role == ROLE_FULL && role_now(decision, replica) != ROLE_FULL)
            CHECK(replica->fenced || replica->legacy || has_stepped_down(s, replica));
        if (replica->role != ROLE_FULL && role_now(decision, replica) == ROLE_FULL)
            CHECK((replica->role == ROLE_BACKFILLING && says(s, replica, STATE(BACKFILLED))) ||
                  decision->causes[replica - s->replicas] == CAUSE_ACCEPTED);
    }
}

static void check_move(const struct set_record *before, const struct set_record *after)
{
    uint32_t replaced = 0;

    for (const struct set_member *m = after->members; m < after->members + after->count; m++) {
        bool is_new = set_record_role(before, m->location) != m->role;

        CHECK(!is_new || m->role == ROLE_FULL);
        replaced += is_new;
    }
    CHECK(replaced == 1 && set_coding_equal(&before->coding, &after->coding));
    CHECK(set_record_count(before, ROLE_FULL) == set_record_count(after, ROLE_FULL));
    CHECK(set_record_count(before, ROLE_BACKFILLING) == set_record_count(after, ROLE_BACKFILLING));
}

static bool differ(const struct set_record *a, const struct set_record *b)
{
    return a->collection != b->collection || a->replication != b->replication || a->flags != b->flags || a->count != b->count ||
           memcmp(a->members, b->members, a->count * sizeof *a->members) != 0 || !set_coding_equal(&a->coding, &b->coding);
}

/* The flag is granted only while all members are heard, expected ones included.  It then records in the log what they supported,
 * for the time when one of them is offline.  It is withdrawn as soon as a member is heard without that support. */
static bool may_degrade(const struct set_view *s, const struct decision *decision)
{
    FOREACH_REPLICA (replica, s)
        if (role_now(decision, replica) != ROLE_OUTSIDE &&
            !(replica->heard || replica->is_omitted ? replica->attends : s->set.flags & SET_MAY_DEGRADE))
            return false;
    return !(decision->set.flags & (SET_IS_UNMANAGED | SET_IS_DELETED));
}

/* Location 0 marks no member. */
static void mark_leaving(struct decision *decision, uint32_t location)
{
    for (struct set_member *m = decision->set.members; m < decision->set.members + decision->set.count; m++)
        m->leaving = m->location == location;
}

static void conclude(const struct set_view *s, struct decision *decision)
{
    bool records_deletion = s->log_may_lack_sets && s->set.generation != 0 && (decision->set.flags & SET_IS_DELETED);
    bool erased = decision->set.count == 0 && !(decision->set.flags & SET_IS_PUBLISHED) && !records_deletion;

    if (erased || (decision->set.flags & SET_IS_DELETED))
        decision->set.coding = (struct set_coding){0};
    set_flag(decision, SET_EXPIRES, s->expires);
    /* Without a live member the flag alone must not cause a new generation, which would reinstate those that stepped down. */
    if (decision->changes || differ(&s->set, &decision->set) || count_staying(s) > 0)
        set_flag(decision, SET_MAY_DEGRADE, may_degrade(s, decision));
    decision->changes = erased ? s->set.generation != 0 : decision->changes || differ(&s->set, &decision->set);
    decision->changes &= s->set.generation < UINT32_MAX - RULES_LEAP;
    if (!decision->changes)
        return;
    if (set_record_count(&decision->set, ROLE_BACKFILLING) == 0 && set_record_count(&decision->set, ROLE_FULL) <= s->wanted)
        mark_leaving(decision, 0); /* the move has ended */
    decision->set.generation = erased ? 0 : s->set.generation + (s->set.flags & SET_IS_UNCONFIRMED ? RULES_LEAP : 1);
    CHECK(set_record_is_valid(&decision->set));
    if (decision->follows_move)
        check_move(&s->set, &decision->set);
    else if (s->set.generation != 0 && !((s->set.flags | decision->set.flags) & (SET_IS_UNMANAGED | SET_IS_DELETED)))
        check_managed(s, decision);
}

/* A server has one replica of a volume, so it quarantines the returning one if that was rebuilt on another of its disks. */
static bool may_return_with_dir(const struct set_view *s, const struct replica_view *replica)
{
    FOREACH_REPLICA (o, s)
        if (o != replica && o->role <= ROLE_BACKFILLING && strcmp(o->url, replica->url) == 0)
            return false;
    return replica->dir_may_return;
}

/* The replica may be the only one with files that a backup lacks.  While it is expected, the members keep their tombstones, so
 * its backfill can tell those files from deleted ones.  The set must keep room for a backfilling replica. */
static bool may_know_more(const struct set_view *s, const struct replica_view *replica)
{
    if (!s->unverified || replica->retiring || replica->draining || s->set.count == FSM_MEMBERS_MAX)
        return false;
    if (replica->dir_gone)
        return may_return_with_dir(s, replica);
    return !replica->heard ||
           (is_of_use(replica) && !replica->legacy && !replica->elsewhere && (replica->reported || !replica->missing));
}

static void stop_expecting(const struct set_view *s, struct decision *decision)
{
    FOREACH_REPLICA (replica, s)
        if (role_now(decision, replica) == ROLE_EXPECTED && !may_know_more(s, replica))
            put(s, decision, replica, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
}

/* ---- unmanaged sets ---- */

/* Makes the set managed.  Unlisted replicas have missed writes, so they leave it. */
static void make_managed(const struct set_view *s, struct decision *decision)
{
    FOREACH_REPLICA (replica, s)
        if (role_now(decision, replica) == ROLE_FULL && !(holds(replica) && is_named(s, replica)))
            put(s, decision, replica, holds(replica) ? ROLE_OUTSIDE : ROLE_EXPECTED,
                holds(replica) ? CAUSE_DISCOVERED : CAUSE_LOST);
    set_flag(decision, SET_IS_UNMANAGED, false);
    set_flag(decision, SET_IS_PUBLISHED | SET_WAS_MANAGED, true);
}

bool rules_forbid_backfill(const struct set_view *s)
{
    uint32_t sources = 0;
    bool unknown = false;

    FOREACH_REPLICA (replica, s) {
        if (replica->role == ROLE_FULL && replica->legacy)
            return true;
        unknown |= replica->role == ROLE_FULL && replica->node == NULL && !replica->draining;
        sources += stays(s, replica) && is_named(s, replica);
    }
    return (s->set.flags & SET_IS_UNMANAGED) && unknown && sources + 1 < s->wanted;
}

/* Whether the set has a source for a backfill, and can become managed. */
static bool accepts_backfill(const struct set_view *s)
{
    uint32_t sources = 0;

    FOREACH_REPLICA (replica, s) {
        if (rules_is_ahead(s, replica->report->generation))
            return false;
        /* Of two replicas that were never compared, the one that is away may be the newer. */
        if (replica->role == ROLE_FULL && !holds(replica) && s->wanted == 1 && (s->set.flags & SET_IS_UNMANAGED))
            return false;
        sources += stays(s, replica) && is_named(s, replica);
    }
    return sources > 0 && !(s->set.flags & SET_IS_UNCONFIRMED) && !rules_forbid_backfill(s);
}

static bool manage_for_brought(const struct set_view *s, struct decision *decision)
{
    FOREACH_REPLICA (replica, s) {
        if (replica->report->state != STATE(BROUGHT) || !holds(replica) || replica->retiring || is_named(s, replica) ||
            !accepts_backfill(s))
            continue;
        put(s, decision, replica, ROLE_BACKFILLING, CAUSE_BROUGHT);
        make_managed(s, decision);
        return true;
    }
    return false;
}

static bool may_manage(const struct set_view *s, const struct decision *decision)
{
    uint32_t named = 0;

    /* If the set determines which replicas are listed, the listing has to catch up with it first. */
    if (s->wanted == 1 || decision->again || s->volume == NULL || (s->volume->by_set && differ(&s->set, &decision->set)))
        return false;
    FOREACH_REPLICA (replica, s) {
        if (role_now(decision, replica) != ROLE_FULL)
            continue;
        if (replica->legacy || !holds(replica))
            return false;
        named += is_named(s, replica);
    }
    return named >= ((decision->set.flags & SET_WAS_MANAGED) || s->is_restored_alone ? 1 : s->wanted);
}

/* A replica that has been out of a managed set may have missed deletes.  An under-replicated unmanaged set accepts no deletes,
 * so once its peer's counts are fresh, comparing them settles that. */
static bool may_join(const struct set_view *s, struct decision *decision, const struct replica_view *replica)
{
    if (!(decision->set.flags & SET_WAS_MANAGED) || (replica->role == ROLE_OUTSIDE && replica->brought))
        return true;
    if (s->wanted == 1) /* moved there manually, and not left by a local move */
        return replica->report->generation == 0 && !replica->draining && !replica_report_says_switched(replica->report) &&
               s->set.count == 1 && (s->replicas[0].missing || s->replicas[0].dir_gone);
    if (count_staying(s) >= s->wanted || !is_even(s, replica))
        return false;
    decision->again |= !replica->settled;
    return replica->settled;
}

/* A legacy server does not say why a volume is gone, and nobody reports one that expired while there was no leader. */
static bool went_on_purpose(const struct set_view *s, const struct replica_view *replica)
{
    if (set_record_count(&s->set, ROLE_EXPECTED) > 0) /* a guess must not cost that replica */
        return is_deleted(replica);
    return is_deleted(replica) || (replica->missing && (replica->legacy || (s->expires && !(s->set.flags & SET_IS_PUBLISHED))));
}

/* An offline member may be the newest, unless every write needed a peer that is up.  An extra replica has missed writes, so it
 * does not replace that member.  Nor may it stay to take a position that becomes free, unless an operator is moving a replica to
 * it. */
static bool is_replaced(const struct set_view *s, const struct replica_view *replica, uint32_t holding)
{
    bool passed_over = replica->replica != NULL && !is_named(s, replica) && !replica->brought;

    if (replica->missing || replica->dir_gone)
        return holding >= s->wanted;
    FOREACH_REPLICA (o, s)
        holding -= o->role == ROLE_FULL && holds(o) && !is_named(s, o);
    return holding >= s->wanted && (replica->node == NULL || is_broken(replica) || passed_over) && s->wanted > 1 &&
           (s->set.flags & SET_WAS_MANAGED);
}

static void put_last(struct decision *decision, const struct replica_view *replica)
{
    set_record_put(&decision->set, replica->location, ROLE_OUTSIDE);
    set_record_put(&decision->set, replica->location, ROLE_FULL);
}

static bool has_one_too_many(const struct set_view *s, const struct decision *decision)
{
    uint32_t count = set_record_count(&decision->set, ROLE_FULL);

    FOREACH_REPLICA (replica, s) /* one that is replaced just now may come back */
        count += replica->role == ROLE_FULL && role_now(decision, replica) != ROLE_FULL &&
                 decision->causes[replica - s->replicas] == CAUSE_DISCOVERED;
    return count > s->wanted;
}

/* With an extra member, the set must say which ones get the writes: those come first, and the servers are told of no others.
 * Otherwise each leader would pick the ones that register first. */
static void publish_unmanaged(const struct set_view *s, struct decision *decision)
{
    uint32_t named = 0;
    bool ours = false, brought = false, known = true;

    set_flag(decision, SET_IS_PUBLISHED, true);
    if ((decision->set.flags & SET_WAS_MANAGED) || !has_one_too_many(s, decision))
        return;
    FOREACH_REPLICA (replica, s) {
        if (role_now(decision, replica) != ROLE_FULL)
            continue;
        named += holds(replica) && is_named(s, replica);
        ours |= holds(replica) && !replica->legacy;
        brought |= replica->role != ROLE_FULL && holds(replica) &&
                   (replica->brought || replica->replica->came_late); /* the report may lag */
        known &= holds(replica) && !replica->replica->outdated;
    }
    /* With no member up, the manually copied replica has no known source, and may be stale. */
    if (!ours || !(named >= s->wanted ? brought || known : brought && count_staying(s) > 0))
        return;
    FOREACH_REPLICA (view, s)
        if (role_now(decision, view) == ROLE_FULL && holds(view) && !is_named(s, view))
            put_last(decision, view);
    FOREACH_REPLICA (replica_view, s)
        if (role_now(decision, replica_view) == ROLE_FULL && !holds(replica_view) &&
            (!is_named(s, replica_view) || is_broken(replica_view)))
            put_last(decision, replica_view);
    set_flag(decision, SET_WAS_MANAGED, true);
}

/* Only the first members are listed.  A replica that joins an under-replicated set has missed nothing, and may soon be the last
 * one, so it goes before the absent members.  An extra replica must not move up with it. */
static void list_the_joiners(const struct set_view *s, struct decision *decision)
{
    bool joined = false;

    FOREACH_REPLICA (replica, s) {
        if (replica->role == ROLE_FULL && holds(replica) && !is_named(s, replica))
            return;
        joined |= replica->role != ROLE_FULL && role_now(decision, replica) == ROLE_FULL;
    }
    FOREACH_REPLICA (view, s)
        if (joined && role_now(decision, view) == ROLE_FULL && !holds(view))
            put_last(decision, view);
}

static void follow_heartbeats(const struct set_view *s, struct decision *decision)
{
    uint32_t holding = 0;

    FOREACH_REPLICA (replica, s) {
        if (replica->role != ROLE_FULL && holds(replica) && !replica->retiring && may_join(s, decision, replica))
            put(s, decision, replica, ROLE_FULL, replica->brought && s->set.count > 0 ? CAUSE_BROUGHT : CAUSE_DISCOVERED);
        holding += role_now(decision, replica) == ROLE_FULL && holds(replica);
    }
    FOREACH_REPLICA (view, s) {
        if (view->role == ROLE_FULL && went_on_purpose(s, view))
            put(s, decision, view, ROLE_OUTSIDE, CAUSE_DELETED);
        else if (view->role == ROLE_FULL && is_replaced(s, view, holding))
            put(s, decision, view, ROLE_OUTSIDE, CAUSE_DISCOVERED);
    }
    if (holding >= s->wanted)
        stop_expecting(s, decision);
    else if (decision->set.flags & SET_WAS_MANAGED)
        list_the_joiners(s, decision);
}

/* Whether a growth has created the volume with fewer replicas than it wants, but with enough for puts.  A volume that has files
 * does not qualify, because it may have another replica, possibly a legacy one, on a server that is offline. */
static bool was_created_degraded(const struct set_view *s)
{
    uint32_t holding = 0;

    FOREACH_REPLICA (replica, s) {
        if (replica->is_omitted)
            continue;
        if (!holds(replica) || !replica->attends || replica->retiring || replica->replica->file_count != 0)
            return false;
        holding++;
    }
    if (s->being_made || (s->set.flags & (SET_WAS_MANAGED | SET_IS_UNCONFIRMED | SET_IS_DELETED)))
        return false;
    return holding >= s->required && holding < s->wanted;
}

static void create_degraded_set(const struct set_view *s, struct decision *decision)
{
    FOREACH_REPLICA (replica, s)
        if (replica->attends) /* an omitted one that is not known to would stop the puts */
            put(s, decision, replica, replica->is_omitted ? ROLE_EXPECTED : ROLE_FULL, CAUSE_CREATED_DEGRADED);
    decision->set.flags = SET_IS_PUBLISHED | SET_WAS_MANAGED;
}

static void judge_unmanaged(const struct set_view *s, struct decision *decision)
{
    if (s->partial || manage_for_brought(s, decision))
        return;
    if (s->set.generation != 0 && was_created_degraded(s)) { /* a replica was reported after the creation */
        create_degraded_set(s, decision);
        return;
    }
    follow_heartbeats(s, decision);
    if (set_record_count(&decision->set, ROLE_FULL) == 0)
        set_flag(decision, SET_IS_DELETED, true);
    else if (may_manage(s, decision))
        make_managed(s, decision);
    else if (s->wanted > 1)
        publish_unmanaged(s, decision);
}

static void create_set(const struct set_view *s, struct decision *decision)
{
    uint32_t holding = 0;

    FOREACH_REPLICA (replica, s) {
        if (replica->is_omitted)
            continue;
        if (replica->role == ROLE_OUTSIDE && !replica->heard && !replica->fenced) /* it may be about to report a set */
            return;
        holding += holds(replica);
    }
    if (holding == 0 || s->partial)
        return;
    decision->set.count = 0; /* after a restore, the backup was its member */
    decision->again = s->being_made && holding < s->wanted;
    if (decision->again)
        return;
    if (s->set.generation == 0 && was_created_degraded(s)) {
        create_degraded_set(s, decision);
        return;
    }
    decision->set.flags = (decision->set.flags & SET_IS_PUBLISHED) | SET_IS_UNMANAGED;
    judge_unmanaged(s, decision);
}

/* ---- deleted volumes ---- */

static bool was_put_there(const struct replica_view *replica)
{
    return replica->role == ROLE_OUTSIDE &&
           ((replica->report->generation == 0 && !replica_report_says_switched(replica->report)) || replica->brought);
}

/* A replica that neither the set nor its own server knows as a former member was added since, and revives the volume. */
static void judge_deleted(const struct set_view *s, struct decision *decision)
{
    bool remains = s->set.count > 0, is_back = false;

    FOREACH_REPLICA (replica, s)
        is_back |= was_put_there(replica) && holds(replica);
    FOREACH_REPLICA (view, s) {
        if (was_put_there(view))
            continue;
        remains = true;
        if (is_back && !view->heard && (view->draining || view->dir_gone)) /* it will never delete its files */
            put(s, decision, view, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
        if (!view->heard)
            continue;
        if (view->missing && !view->elsewhere && (!view->reported || replica_report_says_gone(view->report)))
            put(s, decision, view, ROLE_OUTSIDE, CAUSE_DELETED);
        else if (view->replica != NULL || view->missing)
            decision->orders[view - s->replicas] =
                view->role != ROLE_OUTSIDE && (s->set.flags & SET_IS_DROPPED) ? ORDER(DROP) : ORDER(QUARANTINE);
    }
    if (!remains)
        create_set(s, decision);
}

/* ---- managed sets ---- */

/* A server that is back without the member's directory has nothing to report.  One member at least must vouch for the set. */
static bool all_have_reported(const struct set_view *s)
{
    bool any_heard = false;

    FOREACH_REPLICA (replica, s)
        any_heard |= replica->role <= ROLE_BACKFILLING && replica->heard;
    FOREACH_REPLICA (view, s)
        if (view->role <= ROLE_BACKFILLING && !view->heard && !view->draining && !(view->dir_gone && any_heard))
            return false;
    return true;
}

static bool needs_unmanaged_set(const struct set_view *s, const struct replica_view *replica)
{
    if (!replica->legacy || !holds(replica))
        return false;
    if (replica->role == ROLE_FULL || (replica->role == ROLE_OUTSIDE && replica->brought))
        return true;
    return set_record_count(&s->set, ROLE_FULL) < s->wanted && set_record_count(&s->set, ROLE_BACKFILLING) == 0 &&
           is_even(s, replica);
}

static bool unmanage_for_legacy(const struct set_view *s, struct decision *decision)
{
    bool needed = false;

    FOREACH_REPLICA (replica, s)
        needed |= needs_unmanaged_set(s, replica);
    FOREACH_REPLICA (view, s)
        if (needed && view->role == ROLE_BACKFILLING)
            put(s, decision, view, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
    set_flag(decision, SET_IS_UNMANAGED, needed);
    return needed;
}

static void take_out(const struct set_view *s, struct decision *decision, const struct replica_view *replica)
{
    uint32_t expected = set_record_count(&s->set, ROLE_EXPECTED);
    bool is_surplus = expected > 0 && expected + set_record_count(&s->set, ROLE_FULL) >= s->wanted;
    bool is_stand_in = replica->role == ROLE_BACKFILLING && is_surplus && !s->unverified;
    bool is_excluded = replica->role == ROLE_BACKFILLING && replica->exclusion > EXCLUSION_TENTATIVE;

    if (member_is_deleted(s, replica))
        put(s, decision, replica, ROLE_OUTSIDE, CAUSE_DELETED);
    else if (says(s, replica, STATE(BROKEN)) && !replica->report->stalled)
        put(s, decision, replica, ROLE_OUTSIDE, CAUSE_STEPPED_DOWN);
    else if (has_stepped_down(s, replica) && replica->retiring &&
             replica_view_is_unmovable(replica)) /* it must not be backfilled in place */
        put(s, decision, replica, ROLE_OUTSIDE, CAUSE_RETIRED);
    else if (has_stepped_down(s, replica))
        put(s, decision, replica, ROLE_EXPECTED, replica->retiring ? CAUSE_RETIRED : CAUSE_STEPPED_DOWN);
    else if (replica->fenced || is_excluded || (replica->legacy && (replica->missing || replica->role == ROLE_BACKFILLING)))
        put(s, decision, replica, is_stand_in ? ROLE_OUTSIDE : ROLE_EXPECTED, CAUSE_LOST);
}

/* Whether the replica, whose server is heard, cannot go on while a full member is away.  A check, a repair and a backfill involve
 * all full members; so does the removal of a replica outside. */
static bool needs_all_members(const struct set_view *s, const struct replica_view *replica)
{
    if (replica->role != ROLE_FULL)
        return replica->role == ROLE_BACKFILLING || replica->replica != NULL ||
               (replica->reported && !replica_report_says_gone(replica->report));
    if (!stays(s, replica))
        return is_deleted(replica);
    return replica->report->state != STATE(HEALTHY) ||
           (replica->report->needs_out && replica->report->generation == s->set.generation);
}

/* A put that would still have too few replicas takes nobody OUT, so a second stopped member remains in sync. */
static bool put_needs_out(const struct set_view *s, const struct replica_view *replica)
{
    return replica->report->put_needs_out && replica->report->generation == s->set.generation && (s->set.flags & SET_MAY_DEGRADE) &&
           count_staying(s) >= s->required;
}

bool rules_defer_out(const struct set_view *s, const struct replica_view *replica)
{
    bool is_returning = replica->fenced && replica->node != NULL && !replica->settled; /* its heartbeats precede its Attend call */
    uint32_t staying;

    if (replica->role != ROLE_FULL || !(replica->stopped || is_returning) || replica->draining || replica->dir_gone ||
        has_stepped_down(s, replica) || (s->set.flags & (SET_IS_UNMANAGED | SET_IS_UNCONFIRMED | SET_IS_DELETED)))
        return false;
    FOREACH_REPLICA (o, s)
        if (o->heard && (needs_all_members(s, o) || put_needs_out(s, o)))
            return false;
    staying = count_staying(s);
    return staying > 0 && staying < s->wanted;
}

static bool is_at_a_member(const struct set_view *s, const struct replica_view *replica)
{
    FOREACH_REPLICA (o, s)
        if (o->role <= ROLE_BACKFILLING && o->node == replica->node)
            return true;
    return false;
}

/* Heartbeats do not list a partly backfilled replica. */
static bool can_be_backfilled(const struct set_view *s, const struct replica_view *replica)
{
    if (set_record_is_coded(&s->set) && !replica->attends)
        return false;
    return is_of_use(replica) && !replica->legacy && (replica->replica != NULL || (replica->reported && replica->missing)) &&
           !is_at_a_member(s, replica);
}

static bool lacks_space(const struct replica_view *replica)
{
    return replica->report->low_space || replica->report->rejected_put;
}

/* Members that lack space stay in sync until a put waits for them and the others are enough for it.  So when all servers
 * fill up, as many members as a put needs remain in sync.  A volume with a shard set keeps them all, because the steps that free
 * its space need a complete replica set, and a stale member would wait for that space. */
static void order_full_disks_out(const struct set_view *s, struct decision *decision)
{
    uint32_t with_space = 0;
    bool put_waits = false;

    if (set_record_is_coded(&s->set))
        return;
    FOREACH_REPLICA (replica, s) {
        with_space += stays(s, replica) && !lacks_space(replica);
        put_waits |= replica->heard && put_needs_out(s, replica);
    }
    FOREACH_REPLICA (view, s)
        if (put_waits && with_space >= s->required && stays(s, view) && lacks_space(view))
            decision->orders[view - s->replicas] = ORDER(STEP_DOWN);
}

/* Whether a write waits for the OUT of a member, or a backfill does, which involves all full members. */
static bool is_out_awaited(const struct set_view *s)
{
    FOREACH_REPLICA (replica, s) {
        bool delete_waits = replica->report->needs_out && replica->report->generation == s->set.generation;

        if (delete_waits || put_needs_out(s, replica) || (replica->role == ROLE_BACKFILLING && replica->heard))
            return true;
    }
    return false;
}

/* An excluded server has a lease, so its full member must step down first.  Until that is needed, it misses no write.  No write
 * asks for the OUT of a member that still responds, such as one with slow disks or a wrong key. */
static void order_excluded_out(const struct set_view *s, struct decision *decision, uint32_t staying)
{
    bool has_enough = (s->set.flags & SET_MAY_DEGRADE) && staying >= s->required;

    FOREACH_REPLICA (replica, s) {
        decision->again |= replica->exclusion == EXCLUSION_TENTATIVE;
        if (replica->exclusion <= EXCLUSION_TENTATIVE || replica->role != ROLE_FULL || replica->is_kept)
            continue;
        if (is_out_awaited(s) || (replica->exclusion > EXCLUSION_CONFIRMED && has_enough))
            decision->orders[replica - s->replicas] = ORDER(STEP_DOWN);
    }
}

/* Servers reach a new leader in any order, and a full member that is still to come may report a broken link to `replica`. */
static bool awaits_link_reports(const struct set_view *s, const struct replica_view *replica)
{
    if (replica->settled)
        return false;
    FOREACH_REPLICA (o, s)
        if (o->role == ROLE_FULL && !o->heard && !o->fenced && o->exclusion == EXCLUSION_NONE)
            return true;
    return false;
}

static void take_back(const struct set_view *s, struct decision *decision, const struct replica_view *replica)
{
    if (awaits_link_reports(s, replica))
        decision->again = true;
    else
        put(s, decision, replica, ROLE_BACKFILLING, CAUSE_BACK);
}

/* A leader that hears only its own node would make that the last current replica, and turning the node off would then make the
 * volume unreadable.  An accused one keeps all members, because its successor will need them when it excludes that node. */
static bool is_kept_in_doubt(const struct set_view *s, const struct replica_view *replica, uint32_t staying)
{
    return replica->role == ROLE_FULL && replica->in_doubt && !has_stepped_down(s, replica) &&
           (replica->is_kept || staying < s->required || staying == 1);
}

static void judge_members(const struct set_view *s, struct decision *decision, uint32_t staying)
{
    FOREACH_REPLICA (replica, s) {
        if (is_kept_in_doubt(s, replica, staying))
            continue;
        if (rules_defer_out(s, replica))
            decision->again |= !replica->stopped;
        else if (replica->role <= ROLE_BACKFILLING)
            take_out(s, decision, replica);
        else if (replica->report->state == STATE(BROUGHT) && !replica->retiring && can_be_backfilled(s, replica))
            put(s, decision, replica, ROLE_BACKFILLING, CAUSE_BROUGHT);
        else if (replica->role == ROLE_EXPECTED && (staying < s->wanted || may_know_more(s, replica)) &&
                 can_be_backfilled(s, replica))
            take_back(s, decision, replica);
        else if (replica->role == ROLE_EXPECTED && (is_deleted(replica) || (is_broken(replica) && !replica->report->stalled)))
            put(s, decision, replica, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
    }
    FOREACH_REPLICA (view, s) /* a backup that was taken during its stop is then known by the older generation */
        decision->changes |= view->returned && stays(s, view) && says(s, view, STATE(HEALTHY));
    if (staying >= s->wanted)
        stop_expecting(s, decision);
    if (s->wanted == 1 && decision->set.count == 1)
        set_flag(decision, SET_IS_UNMANAGED, true);
}

/* SeaweedFS's shell deletes the source of a move as soon as its copy is made, and does not wait for IN. */
static void delete_or_reassign(const struct set_view *s, struct decision *decision)
{
    FOREACH_REPLICA (replica, s)
        if (replica->role == ROLE_FULL)
            put(s, decision, replica, ROLE_OUTSIDE, CAUSE_DELETED);
    FOREACH_REPLICA (view, s)
        if (view->brought && is_of_use(view) && set_record_count(&decision->set, ROLE_FULL) == 0)
            put(s, decision, view, ROLE_FULL, CAUSE_ACCEPTED);
    set_flag(decision, SET_IS_DELETED, set_record_count(&decision->set, ROLE_FULL) == 0);
}

/* When all members that were left have been deleted or have expired, the stopped ones have missed the end of the volume. */
static void take_out_after_the_end(const struct set_view *s, struct decision *decision)
{
    bool ended = false;

    FOREACH_REPLICA (replica, s) {
        if (replica->role != ROLE_FULL || replica->stopped)
            continue;
        if (!replica->out_deferred || !(is_deleted(replica) || (s->expires && replica->heard && replica->missing)))
            return;
        ended = true;
    }
    FOREACH_REPLICA (view, s)
        if (ended && role_now(decision, view) == ROLE_FULL && view->role == ROLE_FULL && view->stopped)
            put(s, decision, view, ROLE_EXPECTED, CAUSE_LOST);
}

/* No member goes OUT.  A new generation reinstates those that stepped down, unless one may be older than an offline peer.  A
 * member that stepped down only because its disk hung has missed no write, and need not wait for the others.  Nor need
 * one with lost writes, when no other may have them. */
static void judge_no_live_member(const struct set_view *s, struct decision *decision)
{
    uint32_t full = set_record_count(&s->set, ROLE_FULL), deleted = 0, stepped_down = 0;

    FOREACH_REPLICA (replica, s) {
        bool waits = replica->role == ROLE_FULL && replica->heard && says(s, replica, STATE(STEPPED_DOWN)) && !replica->restored;

        if (replica->restored && full == 1) /* beside another full member it stays unverified */
            decision->orders[replica - s->replicas] = ORDER(STEP_DOWN);
        deleted += replica->role == ROLE_FULL && is_deleted(replica);
        stepped_down += waits;
        decision->changes |= waits && (replica->retiring || replica->report->stalled || replica->lacks_writes);
    }
    if (deleted == full)
        delete_or_reassign(s, decision);
    decision->changes |= stepped_down + deleted == full;
}

static bool uses_retired_shards(const struct set_view *s, const struct replica_view *replica)
{
    for (uint32_t i = 0; i < ARRAY_LEN(replica->report->uses); i++) {
        enum shard_set_state state = set_coding_state(&s->set.coding, replica->report->uses[i]);

        if (replica->report->uses[i] != 0 && state != SHARD_SET_CURRENT && state != SHARD_SET_OLD)
            return true;
    }
    return false;
}

static void judge_managed(const struct set_view *s, struct decision *decision)
{
    uint32_t staying = count_staying(s);

    if (unmanage_for_legacy(s, decision))
        return;
    FOREACH_REPLICA (replica, s)
        if (replica->role == ROLE_BACKFILLING && replica->heard && says(s, replica, STATE(BACKFILLED)) &&
            !uses_retired_shards(s, replica))
            put(s, decision, replica, ROLE_FULL, CAUSE_BACKFILLED);
    if (staying > 0) {
        judge_members(s, decision, staying);
        order_full_disks_out(s, decision);
        order_excluded_out(s, decision, staying);
        return;
    }
    judge_no_live_member(s, decision);
    take_out_after_the_end(s, decision);
}

/* ---- local moves ---- */

const char *rules_why_no_move(const struct set_view *s, uint32_t location)
{
    const struct replica_view *replica = set_view_replica(s, location);

    if (replica == NULL || replica->role != ROLE_FULL)
        return "the replica is not an in-sync member of its replica set";
    if (!stays(s, replica) || !replica->reported || replica->retiring)
        return "the replica is not being served";
    if (s->set.flags & SET_IS_UNCONFIRMED)
        return "its replica set is unconfirmed";
    if ((s->set.flags & SET_IS_UNMANAGED) && (s->wanted > 1 || set_record_count(&s->set, ROLE_FULL) > 1))
        return "its replica set is unmanaged and has several replicas";
    if (set_record_count(&s->set, ROLE_BACKFILLING) > 0)
        return "a replica of the volume is being backfilled";
    return count_staying(s) < set_record_count(&s->set, ROLE_FULL) ? "another replica of the volume is offline" : NULL;
}

/* The target takes the position of the source, which need not be fenced: its server has stopped serving it.  A report for an older
 * generation is void, because the source may have been served again while the target was missing. */
static bool follow_move(const struct set_view *s, struct decision *decision)
{
    FOREACH_REPLICA (replica, s) {
        const struct replica_report *r = replica->report;

        if (!replica_report_says_switched(r) || r->move_generation != s->set.generation || replica->move_to == 0 ||
            !is_of_use(replica) || has_stepped_down(s, replica) || replica->restored ||
            set_record_role(&s->set, r->move_from) != ROLE_FULL || set_record_role(&s->set, replica->move_to) <= ROLE_BACKFILLING)
            continue;
        set_record_put(&decision->set, replica->move_to, ROLE_OUTSIDE);
        for (struct set_member *m = decision->set.members; m < decision->set.members + decision->set.count; m++)
            if (m->location == r->move_from)
                m->location = replica->move_to & 0xffffff;
        decision->follows_move = true;
        return true;
    }
    return false;
}

static void order_moves(const struct set_view *s, struct decision *decision)
{
    FOREACH_REPLICA (replica, s) {
        bool possible = replica->move_order != ORDER(MOVE) || rules_why_no_move(s, replica->location) == NULL;

        if (possible && decision->orders[replica - s->replicas] == ORDER(NONE))
            decision->orders[replica - s->replicas] = (uint8_t)replica->move_order;
    }
}

/* ---- all sets ---- */

/* may_retire() counts on the other members, so this waits while one of them is told to step down. */
static void order_retirements(const struct set_view *s, struct decision *decision)
{
    if (memchr(decision->orders, ORDER(STEP_DOWN), s->count) != NULL)
        return;
    FOREACH_REPLICA (replica, s) {
        if (!replica->retiring || !may_retire(s, replica))
            continue;
        if (replica->role == ROLE_FULL && !(s->set.flags & SET_IS_UNMANAGED))
            decision->orders[replica - s->replicas] = ORDER(STEP_DOWN);
        else if (replica->role == ROLE_OUTSIDE && (replica->replica != NULL || replica->missing))
            decision->orders[replica - s->replicas] = ORDER(QUARANTINE);
    }
}

bool rules_is_ahead(const struct set_view *s, uint32_t generation)
{
    return generation > (s->set.flags & SET_IS_PUBLISHED ? s->set.generation : 0) && !(s->set.flags & SET_IS_DROPPED);
}

/* Whether a replica has a newer set than the log.  It is asked for that set once heartbeats have identified its volume. */
static bool ask_those_ahead(const struct set_view *s, struct decision *decision)
{
    bool any = false;

    FOREACH_REPLICA (replica, s) {
        if (!rules_is_ahead(s, replica->report->generation) || is_deleted(replica))
            continue;
        any = true;
        if (replica->replica != NULL || (replica->missing && s->set.generation != 0))
            decision->orders[replica - s->replicas] = ORDER(SEND_SET);
    }
    return any;
}

void rules_judge(const struct set_view *s, struct decision *out)
{
    begin(s, out);
    if (ask_those_ahead(s, out))
        return;
    if (s->set.generation == 0 || (s->awaits_restore && !(s->set.flags & SET_IS_DELETED))) {
        create_set(s, out);
    } else if (s->set.flags & SET_IS_DELETED) {
        judge_deleted(s, out);
    } else if (s->set.flags & SET_IS_UNCONFIRMED) {
        if (!all_have_reported(s))
            return;
        set_flag(out, SET_IS_UNCONFIRMED, false);
    } else if (!follow_move(s, out)) {
        (s->set.flags & SET_IS_UNMANAGED ? judge_unmanaged : judge_managed)(s, out);
        order_retirements(s, out);
        order_moves(s, out);
        lost_writes_order(s, out);
    }
    conclude(s, out);
}

void rules_adopt(const struct set_view *s, const struct set_record *told, struct decision *out)
{
    bool unmanaged = told->flags & SET_IS_UNMANAGED;

    *out = (struct decision){.set = *told};
    out->set.collection = s->collection;
    out->set.replication = s->replication;
    FOREACH_REPLICA (replica, s) /* servers do not keep who is expected */
        if (role_now(out, replica) == ROLE_OUTSIDE && (replica->role != ROLE_OUTSIDE || replica->report->generation != 0))
            set_record_put(&out->set, replica->location, ROLE_EXPECTED);
    if (told->generation <= s->set.generation) /* ours was never published */
        out->set.generation = s->set.generation + 1;
    set_flag(out, SET_IS_PUBLISHED | SET_WAS_MANAGED, true);
    set_flag(out, SET_IS_UNCONFIRMED, !unmanaged);
    set_flag(out, SET_EXPIRES, s->expires);
    set_flag(out, SET_IS_DELETED, told->count == 0);
    out->changes = out->set.generation > s->set.generation && set_record_is_valid(&out->set);
}

/* ---- requested changes ---- */

int rules_backfill(const struct set_view *s, uint32_t location, struct decision *out)
{
    const struct replica_view *target = set_view_replica(s, location);

    if (!accepts_backfill(s))
        return DFS_EDENIED;
    begin(s, out);
    if (s->set.flags & SET_IS_UNMANAGED)
        make_managed(s, out);
    if (set_record_role(&out->set, location) <= ROLE_BACKFILLING)
        return DFS_EDENIED;
    if (!set_record_put(&out->set, location, ROLE_BACKFILLING))
        return DFS_ENOSPC;
    if (target != NULL)
        out->causes[target - s->replicas] = CAUSE_PLANNED;
    FOREACH_REPLICA (replica, s)
        if (rules_defer_out(s, replica))
            take_out(s, out, replica);
    conclude(s, out);
    return 0;
}

int rules_replace(const struct set_view *s, uint32_t from, uint32_t location, struct decision *out)
{
    int rc = rules_backfill(s, location, out);

    if (rc == 0 && from != 0)
        mark_leaving(out, from);
    return rc;
}

int rules_retire(const struct set_view *s, uint32_t location, struct decision *out)
{
    const struct replica_view *replica = set_view_replica(s, location);

    if (replica == NULL)
        return DFS_ENOTFOUND;
    if (!may_retire(s, replica) || (!replica->reported && replica->role != ROLE_BACKFILLING))
        return DFS_EDENIED;
    begin(s, out);
    if (replica->role != ROLE_FULL || (s->set.flags & SET_IS_UNMANAGED))
        put(s, out, replica, ROLE_OUTSIDE, CAUSE_RETIRED);
    if (!(s->set.flags & SET_WAS_MANAGED)) { /* from now on the set says which replicas count, and servers are told */
        if (count_staying(s) < s->set.count)
            return DFS_EDENIED;
        make_managed(s, out);
        set_flag(out, SET_IS_UNMANAGED, true);
        if (set_record_count(&out->set, ROLE_FULL) == 0)
            return DFS_EDENIED;
    }
    conclude(s, out);
    return 0;
}

/* A single replica gets a new generation first, which its server stores in the source directory.  Files that the source keeps
 * through a crash are then known to be stale, and the target of an earlier move can no longer take its place. */
int rules_move(const struct set_view *s, uint32_t location, struct decision *out)
{
    if (rules_why_no_move(s, location) != NULL)
        return DFS_EDENIED;
    begin(s, out);
    if (s->set.flags & SET_IS_UNMANAGED) {
        set_flag(out, SET_IS_PUBLISHED | SET_WAS_MANAGED, true);
        out->changes = true;
        conclude(s, out);
    }
    return 0;
}

int rules_abandon(const struct set_view *s, uint32_t location, struct decision *out)
{
    const struct replica_view *replica = set_view_replica(s, location);

    if (replica == NULL || replica->role == ROLE_OUTSIDE)
        return DFS_ENOTFOUND;
    if (count_staying(s) == 0 || (s->set.flags & SET_IS_UNCONFIRMED) ||
        (replica->role == ROLE_FULL && (holds(replica) || !(s->set.flags & SET_IS_UNMANAGED))))
        return DFS_EDENIED;
    begin(s, out);
    put(s, out, replica, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
    /* It misses writes from now on, so it must not count again just by coming back. */
    if (s->wanted > 1 && count_staying(s) == s->wanted && out->set.count == s->wanted)
        set_flag(out, SET_IS_PUBLISHED | SET_WAS_MANAGED, true);
    conclude(s, out);
    return 0;
}

int rules_accept(const struct set_view *s, uint32_t location, struct decision *out)
{
    const struct replica_view *chosen = set_view_replica(s, location);
    bool legacy = false;

    if (chosen == NULL || !chosen->heard || (chosen->replica == NULL && !(chosen->reported && is_of_use(chosen))))
        return DFS_ENOTFOUND;
    if (!stays(s, chosen) && count_staying(s) > 0)
        return DFS_EDENIED;
    begin(s, out);
    FOREACH_REPLICA (replica, s) {
        if (replica == chosen || (replica->restored && chosen->restored) ||
            (stays(s, replica) && s->wanted > 1 && is_named(s, replica)))
            legacy |= replica->legacy;
        else if (replica->role == ROLE_FULL && !(s->set.flags & SET_IS_UNMANAGED) && !replica->fenced && !replica->legacy &&
                 !has_stepped_down(s, replica))
            return DFS_EBUSY;
        else if (replica->role <= ROLE_BACKFILLING)
            put(s, out, replica, ROLE_EXPECTED, CAUSE_LOST);
    }
    put(s, out, chosen, ROLE_FULL, CAUSE_ACCEPTED);
    if (role_now(out, chosen) != ROLE_FULL)
        return DFS_ENOSPC;
    out->set.flags = SET_IS_PUBLISHED | SET_WAS_MANAGED | (legacy ? SET_IS_UNMANAGED : 0);
    out->changes = true;
    conclude(s, out);
    return 0;
}

int rules_write_off(const struct set_view *s, struct decision *out)
{
    FOREACH_REPLICA (replica, s)
        if (replica->replica != NULL || (replica->node != NULL && !replica->missing))
            return DFS_EDENIED;
    begin(s, out);
    set_flag(out, SET_IS_DELETED, true);
    conclude(s, out);
    return 0;
}

int rules_recode(const struct set_view *s, const struct set_coding *coding, struct decision *out)
{
    FOREACH_REPLICA (replica, s)
        if (rules_is_ahead(s, replica->report->generation) && !is_deleted(replica))
            return DFS_EDENIED;
    if (s->set.flags & SET_IS_UNCONFIRMED)
        return DFS_EDENIED;
    begin(s, out);
    out->set.coding = *coding;
    conclude(s, out);
    return 0;
}
