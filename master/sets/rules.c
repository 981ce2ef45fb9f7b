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

static bool says(const struct set_view *s, const struct replica_view *c, DfsPb__ReplicaState state)
{
    return c->report->state == state && c->report->generation == s->set.generation;
}

/* In any generation: its server forgets the set with the volume. */
static bool is_deleted(const struct replica_view *c)
{
    return c->report->state == STATE(DELETED);
}

/* A backfilling member's report from an earlier generation is about its previous replica.  The set makes it create a new one. */
static bool member_is_deleted(const struct set_view *s, const struct replica_view *c)
{
    return c->role == ROLE_BACKFILLING ? says(s, c, STATE(DELETED)) : is_deleted(c);
}

static bool is_broken(const struct replica_view *c)
{
    return c->report->state == STATE(BROKEN);
}

/* A heartbeat may show the replica in another directory before its server has reported that this is a local move. */
static bool has_stepped_down(const struct set_view *s, const struct replica_view *c)
{
    return member_is_deleted(s, c) || (c->elsewhere && c->heard) || says(s, c, STATE(STEPPED_DOWN)) || says(s, c, STATE(BROKEN)) ||
           says(s, c, STATE(ABSENT));
}

static bool is_of_use(const struct replica_view *c)
{
    return c->heard && !replica_report_says_gone(c->report) && !is_broken(c);
}

static bool holds(const struct replica_view *c)
{
    return c->replica != NULL && is_of_use(c);
}

/* A heartbeat may list a replica before its server has reported that opening it has revealed a loss. */
static bool stays(const struct set_view *s, const struct replica_view *c)
{
    bool may_report_loss = c->report->loading && !(s->set.flags & SET_IS_UNMANAGED);

    return c->role == ROLE_FULL && holds(c) && !has_stepped_down(s, c) && !c->restored && !may_report_loss;
}

static uint32_t count_staying(const struct set_view *s)
{
    uint32_t count = 0;

    FOREACH_REPLICA (c, s)
        count += stays(s, c);
    return count;
}

/* After a lost log, a coded volume has more replicas than its replication asks for, and none of them has missed a write. */
static bool is_named(const struct set_view *s, const struct replica_view *c)
{
    bool is_rediscovered = set_record_is_coded(&s->set) && !(s->set.flags & SET_WAS_MANAGED);

    return c->replica != NULL && (is_rediscovered || topo_volume_names(s->volume, c->node));
}

/* For a replica that cannot be backfilled.  Every put, overwrite and delete that it has missed shows in one of these counts until
 * the next vacuum.  With -minReplicas, the members may have been overwritten and vacuumed without it. */
static bool is_even(const struct set_view *s, const struct replica_view *c)
{
    FOREACH_REPLICA (o, s)
        if (holds(c) && stays(s, o))
            return o->replica->file_count == c->replica->file_count && o->replica->delete_count == c->replica->delete_count &&
                   o->replica->compact_revision == c->replica->compact_revision;
    return false;
}

static bool may_retire(const struct set_view *s, const struct replica_view *c)
{
    uint32_t others = 0;

    FOREACH_REPLICA (o, s)
        others += o != c && stays(s, o) && !o->retiring;
    if (c->legacy || (s->set.flags & SET_IS_UNCONFIRMED) || ((s->set.flags & SET_IS_UNMANAGED) && is_named(s, c)))
        return false;
    if (s->undecodable && !is_broken(c)) /* it may have records in another form */
        return false;
    if (c->role == ROLE_FULL && replica_view_is_unmovable(c) && s->wanted > 1) /* it is rebuilt like a broken one */
        return others >= s->wanted - 1;
    return others >= (c->role == ROLE_FULL ? s->wanted : 1);
}

/* ---- decisions ---- */

static void begin(const struct set_view *s, struct decision *v)
{
    *v = (struct decision){.set = s->set};
    v->set.collection = s->collection;
    v->set.replication = s->replication;
    if (s->set.flags & SET_IS_DELETED)
        v->set.coding = (struct set_coding){0};
}

static void set_flag(struct decision *v, unsigned flags, bool on)
{
    v->set.flags = (uint8_t)(on ? v->set.flags | flags : v->set.flags & ~flags);
}

static enum replica_role role_now(const struct decision *v, const struct replica_view *c)
{
    return set_record_role(&v->set, c->location);
}

static void put(const struct set_view *s, struct decision *v, const struct replica_view *c, enum replica_role role,
                enum set_cause cause)
{
    if (role_now(v, c) == c->role)
        v->causes[c - s->replicas] = (uint8_t)cause;
    set_record_put(&v->set, c->location, role);
}

static void check_managed(const struct set_view *s, const struct decision *v)
{
    FOREACH_REPLICA (c, s) {
        if (c->role == ROLE_FULL && role_now(v, c) != ROLE_FULL)
            CHECK(c->fenced || c->legacy || has_stepped_down(s, c));
        if (c->role != ROLE_FULL && role_now(v, c) == ROLE_FULL)
            CHECK((c->role == ROLE_BACKFILLING && says(s, c, STATE(BACKFILLED))) || v->causes[c - s->replicas] == CAUSE_ACCEPTED);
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
static bool may_degrade(const struct set_view *s, const struct decision *v)
{
    FOREACH_REPLICA (c, s)
        if (role_now(v, c) != ROLE_OUTSIDE &&
            !(c->heard || c->is_omitted ? c->attends : s->set.flags & SET_MAY_DEGRADE))
            return false;
    return !(v->set.flags & (SET_IS_UNMANAGED | SET_IS_DELETED));
}

/* Location 0 marks no member. */
static void mark_leaving(struct decision *v, uint32_t location)
{
    for (struct set_member *m = v->set.members; m < v->set.members + v->set.count; m++)
        m->leaving = m->location == location;
}

static void conclude(const struct set_view *s, struct decision *v)
{
    bool records_deletion = s->log_may_lack_sets && s->set.generation != 0 && (v->set.flags & SET_IS_DELETED);
    bool erased = v->set.count == 0 && !(v->set.flags & SET_IS_PUBLISHED) && !records_deletion;

    if (erased || (v->set.flags & SET_IS_DELETED))
        v->set.coding = (struct set_coding){0};
    set_flag(v, SET_EXPIRES, s->expires);
    /* Without a live member the flag alone must not cause a new generation, which would reinstate those that stepped down. */
    if (v->changes || differ(&s->set, &v->set) || count_staying(s) > 0)
        set_flag(v, SET_MAY_DEGRADE, may_degrade(s, v));
    v->changes = erased ? s->set.generation != 0 : v->changes || differ(&s->set, &v->set);
    v->changes &= s->set.generation < UINT32_MAX - RULES_LEAP;
    if (!v->changes)
        return;
    if (set_record_count(&v->set, ROLE_BACKFILLING) == 0 && set_record_count(&v->set, ROLE_FULL) <= s->wanted)
        mark_leaving(v, 0); /* the move has ended */
    v->set.generation = erased ? 0 : s->set.generation + (s->set.flags & SET_IS_UNCONFIRMED ? RULES_LEAP : 1);
    CHECK(set_record_is_valid(&v->set));
    if (v->follows_move)
        check_move(&s->set, &v->set);
    else if (s->set.generation != 0 && !((s->set.flags | v->set.flags) & (SET_IS_UNMANAGED | SET_IS_DELETED)))
        check_managed(s, v);
}

/* A server has one replica of a volume, so it quarantines the returning one if that was rebuilt on another of its disks. */
static bool may_return_with_dir(const struct set_view *s, const struct replica_view *c)
{
    FOREACH_REPLICA (o, s)
        if (o != c && o->role <= ROLE_BACKFILLING && strcmp(o->url, c->url) == 0)
            return false;
    return c->dir_may_return;
}

/* The replica may be the only one with files that a backup lacks.  While it is expected, the members keep their tombstones, so
 * its backfill can tell those files from deleted ones.  The set must keep room for a backfilling replica. */
static bool may_know_more(const struct set_view *s, const struct replica_view *c)
{
    if (!s->unverified || c->retiring || c->draining || s->set.count == FSM_MEMBERS_MAX)
        return false;
    if (c->dir_gone)
        return may_return_with_dir(s, c);
    return !c->heard || (is_of_use(c) && !c->legacy && !c->elsewhere && (c->reported || !c->missing));
}

static void stop_expecting(const struct set_view *s, struct decision *v)
{
    FOREACH_REPLICA (c, s)
        if (role_now(v, c) == ROLE_EXPECTED && !may_know_more(s, c))
            put(s, v, c, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
}

/* ---- unmanaged sets ---- */

/* Makes the set managed.  Unlisted replicas have missed writes, so they leave it. */
static void make_managed(const struct set_view *s, struct decision *v)
{
    FOREACH_REPLICA (c, s)
        if (role_now(v, c) == ROLE_FULL && !(holds(c) && is_named(s, c)))
            put(s, v, c, holds(c) ? ROLE_OUTSIDE : ROLE_EXPECTED, holds(c) ? CAUSE_DISCOVERED : CAUSE_LOST);
    set_flag(v, SET_IS_UNMANAGED, false);
    set_flag(v, SET_IS_PUBLISHED | SET_WAS_MANAGED, true);
}

bool rules_forbid_backfill(const struct set_view *s)
{
    uint32_t sources = 0;
    bool unknown = false;

    FOREACH_REPLICA (c, s) {
        if (c->role == ROLE_FULL && c->legacy)
            return true;
        unknown |= c->role == ROLE_FULL && c->node == NULL && !c->draining;
        sources += stays(s, c) && is_named(s, c);
    }
    return (s->set.flags & SET_IS_UNMANAGED) && unknown && sources + 1 < s->wanted;
}

/* Whether the set has a source for a backfill, and can become managed. */
static bool accepts_backfill(const struct set_view *s)
{
    uint32_t sources = 0;

    FOREACH_REPLICA (c, s) {
        if (rules_is_ahead(s, c->report->generation))
            return false;
        /* Of two replicas that were never compared, the one that is away may be the newer. */
        if (c->role == ROLE_FULL && !holds(c) && s->wanted == 1 && (s->set.flags & SET_IS_UNMANAGED))
            return false;
        sources += stays(s, c) && is_named(s, c);
    }
    return sources > 0 && !(s->set.flags & SET_IS_UNCONFIRMED) && !rules_forbid_backfill(s);
}

static bool manage_for_brought(const struct set_view *s, struct decision *v)
{
    FOREACH_REPLICA (c, s) {
        if (c->report->state != STATE(BROUGHT) || !holds(c) || c->retiring || is_named(s, c) || !accepts_backfill(s))
            continue;
        put(s, v, c, ROLE_BACKFILLING, CAUSE_BROUGHT);
        make_managed(s, v);
        return true;
    }
    return false;
}

static bool may_manage(const struct set_view *s, const struct decision *v)
{
    uint32_t named = 0;

    /* If the set determines which replicas are listed, the listing has to catch up with it first. */
    if (s->wanted == 1 || v->again || s->volume == NULL || (s->volume->by_set && differ(&s->set, &v->set)))
        return false;
    FOREACH_REPLICA (c, s) {
        if (role_now(v, c) != ROLE_FULL)
            continue;
        if (c->legacy || !holds(c))
            return false;
        named += is_named(s, c);
    }
    return named >= ((v->set.flags & SET_WAS_MANAGED) || s->is_restored_alone ? 1 : s->wanted);
}

/* A replica that has been out of a managed set may have missed deletes.  An under-replicated unmanaged set accepts no deletes,
 * so once its peer's counts are fresh, comparing them settles that. */
static bool may_join(const struct set_view *s, struct decision *v, const struct replica_view *c)
{
    if (!(v->set.flags & SET_WAS_MANAGED) || (c->role == ROLE_OUTSIDE && c->brought))
        return true;
    if (s->wanted == 1) /* moved there manually, and not left by a local move */
        return c->report->generation == 0 && !c->draining && !replica_report_says_switched(c->report) && s->set.count == 1 &&
               (s->replicas[0].missing || s->replicas[0].dir_gone);
    if (count_staying(s) >= s->wanted || !is_even(s, c))
        return false;
    v->again |= !c->settled;
    return c->settled;
}

/* A legacy server does not say why a volume is gone, and nobody reports one that expired while there was no leader. */
static bool went_on_purpose(const struct set_view *s, const struct replica_view *c)
{
    if (set_record_count(&s->set, ROLE_EXPECTED) > 0) /* a guess must not cost that replica */
        return is_deleted(c);
    return is_deleted(c) || (c->missing && (c->legacy || (s->expires && !(s->set.flags & SET_IS_PUBLISHED))));
}

/* An offline member may be the newest, unless every write needed a peer that is up.  An extra replica has missed writes, so it
 * does not replace that member.  Nor may it stay to take a position that becomes free, unless an operator is moving a replica to
 * it. */
static bool is_replaced(const struct set_view *s, const struct replica_view *c, uint32_t holding)
{
    bool passed_over = c->replica != NULL && !is_named(s, c) && !c->brought;

    if (c->missing || c->dir_gone)
        return holding >= s->wanted;
    FOREACH_REPLICA (o, s)
        holding -= o->role == ROLE_FULL && holds(o) && !is_named(s, o);
    return holding >= s->wanted && (c->node == NULL || is_broken(c) || passed_over) && s->wanted > 1 &&
           (s->set.flags & SET_WAS_MANAGED);
}

static void put_last(struct decision *v, const struct replica_view *c)
{
    set_record_put(&v->set, c->location, ROLE_OUTSIDE);
    set_record_put(&v->set, c->location, ROLE_FULL);
}

static bool has_one_too_many(const struct set_view *s, const struct decision *v)
{
    uint32_t count = set_record_count(&v->set, ROLE_FULL);

    FOREACH_REPLICA (c, s) /* one that is replaced just now may come back */
        count += c->role == ROLE_FULL && role_now(v, c) != ROLE_FULL && v->causes[c - s->replicas] == CAUSE_DISCOVERED;
    return count > s->wanted;
}

/* With an extra member, the set must say which ones get the writes: those come first, and the servers are told of no others.
 * Otherwise each leader would pick the ones that register first. */
static void publish_unmanaged(const struct set_view *s, struct decision *v)
{
    uint32_t named = 0;
    bool ours = false, brought = false, known = true;

    set_flag(v, SET_IS_PUBLISHED, true);
    if ((v->set.flags & SET_WAS_MANAGED) || !has_one_too_many(s, v))
        return;
    FOREACH_REPLICA (c, s) {
        if (role_now(v, c) != ROLE_FULL)
            continue;
        named += holds(c) && is_named(s, c);
        ours |= holds(c) && !c->legacy;
        brought |= c->role != ROLE_FULL && holds(c) && (c->brought || c->replica->came_late); /* the report may lag */
        known &= holds(c) && !c->replica->outdated;
    }
    /* With no member up, the manually copied replica has no known source, and may be stale. */
    if (!ours || !(named >= s->wanted ? brought || known : brought && count_staying(s) > 0))
        return;
    FOREACH_REPLICA (c, s)
        if (role_now(v, c) == ROLE_FULL && holds(c) && !is_named(s, c))
            put_last(v, c);
    FOREACH_REPLICA (c, s)
        if (role_now(v, c) == ROLE_FULL && !holds(c) && (!is_named(s, c) || is_broken(c)))
            put_last(v, c);
    set_flag(v, SET_WAS_MANAGED, true);
}

/* Only the first members are listed.  A replica that joins an under-replicated set has missed nothing, and may soon be the last
 * one, so it goes before the absent members.  An extra replica must not move up with it. */
static void list_the_joiners(const struct set_view *s, struct decision *v)
{
    bool joined = false;

    FOREACH_REPLICA (c, s) {
        if (c->role == ROLE_FULL && holds(c) && !is_named(s, c))
            return;
        joined |= c->role != ROLE_FULL && role_now(v, c) == ROLE_FULL;
    }
    FOREACH_REPLICA (c, s)
        if (joined && role_now(v, c) == ROLE_FULL && !holds(c))
            put_last(v, c);
}

static void follow_heartbeats(const struct set_view *s, struct decision *v)
{
    uint32_t holding = 0;

    FOREACH_REPLICA (c, s) {
        if (c->role != ROLE_FULL && holds(c) && !c->retiring && may_join(s, v, c))
            put(s, v, c, ROLE_FULL, c->brought && s->set.count > 0 ? CAUSE_BROUGHT : CAUSE_DISCOVERED);
        holding += role_now(v, c) == ROLE_FULL && holds(c);
    }
    FOREACH_REPLICA (c, s) {
        if (c->role == ROLE_FULL && went_on_purpose(s, c))
            put(s, v, c, ROLE_OUTSIDE, CAUSE_DELETED);
        else if (c->role == ROLE_FULL && is_replaced(s, c, holding))
            put(s, v, c, ROLE_OUTSIDE, CAUSE_DISCOVERED);
    }
    if (holding >= s->wanted)
        stop_expecting(s, v);
    else if (v->set.flags & SET_WAS_MANAGED)
        list_the_joiners(s, v);
}

/* Whether a growth has created the volume with fewer replicas than it wants, but with enough for puts.  A volume that has files
 * does not qualify, because it may have another replica, possibly a legacy one, on a server that is offline. */
static bool was_created_degraded(const struct set_view *s)
{
    uint32_t holding = 0;

    FOREACH_REPLICA (c, s) {
        if (c->is_omitted)
            continue;
        if (!holds(c) || !c->attends || c->retiring || c->replica->file_count != 0)
            return false;
        holding++;
    }
    if (s->being_made || (s->set.flags & (SET_WAS_MANAGED | SET_IS_UNCONFIRMED | SET_IS_DELETED)))
        return false;
    return holding >= s->required && holding < s->wanted;
}

static void create_degraded_set(const struct set_view *s, struct decision *v)
{
    FOREACH_REPLICA (c, s)
        if (c->attends) /* an omitted one that is not known to would stop the puts */
            put(s, v, c, c->is_omitted ? ROLE_EXPECTED : ROLE_FULL, CAUSE_CREATED_DEGRADED);
    v->set.flags = SET_IS_PUBLISHED | SET_WAS_MANAGED;
}

static void judge_unmanaged(const struct set_view *s, struct decision *v)
{
    if (s->partial || manage_for_brought(s, v))
        return;
    if (s->set.generation != 0 && was_created_degraded(s)) { /* a replica was reported after the creation */
        create_degraded_set(s, v);
        return;
    }
    follow_heartbeats(s, v);
    if (set_record_count(&v->set, ROLE_FULL) == 0)
        set_flag(v, SET_IS_DELETED, true);
    else if (may_manage(s, v))
        make_managed(s, v);
    else if (s->wanted > 1)
        publish_unmanaged(s, v);
}

static void create_set(const struct set_view *s, struct decision *v)
{
    uint32_t holding = 0;

    FOREACH_REPLICA (c, s) {
        if (c->is_omitted)
            continue;
        if (c->role == ROLE_OUTSIDE && !c->heard && !c->fenced) /* it may be about to report a set */
            return;
        holding += holds(c);
    }
    if (holding == 0 || s->partial)
        return;
    v->set.count = 0; /* after a restore, the backup was its member */
    v->again = s->being_made && holding < s->wanted;
    if (v->again)
        return;
    if (s->set.generation == 0 && was_created_degraded(s)) {
        create_degraded_set(s, v);
        return;
    }
    v->set.flags = (v->set.flags & SET_IS_PUBLISHED) | SET_IS_UNMANAGED;
    judge_unmanaged(s, v);
}

/* ---- deleted volumes ---- */

static bool was_put_there(const struct replica_view *c)
{
    return c->role == ROLE_OUTSIDE && ((c->report->generation == 0 && !replica_report_says_switched(c->report)) || c->brought);
}

/* A replica that neither the set nor its own server knows as a former member was added since, and revives the volume. */
static void judge_deleted(const struct set_view *s, struct decision *v)
{
    bool remains = s->set.count > 0, is_back = false;

    FOREACH_REPLICA (c, s)
        is_back |= was_put_there(c) && holds(c);
    FOREACH_REPLICA (c, s) {
        if (was_put_there(c))
            continue;
        remains = true;
        if (is_back && !c->heard && (c->draining || c->dir_gone)) /* it will never delete its files */
            put(s, v, c, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
        if (!c->heard)
            continue;
        if (c->missing && !c->elsewhere && (!c->reported || replica_report_says_gone(c->report)))
            put(s, v, c, ROLE_OUTSIDE, CAUSE_DELETED);
        else if (c->replica != NULL || c->missing)
            v->orders[c - s->replicas] =
                c->role != ROLE_OUTSIDE && (s->set.flags & SET_IS_DROPPED) ? ORDER(DROP) : ORDER(QUARANTINE);
    }
    if (!remains)
        create_set(s, v);
}

/* ---- managed sets ---- */

/* A server that is back without the member's directory has nothing to report.  One member at least must vouch for the set. */
static bool all_have_reported(const struct set_view *s)
{
    bool any_heard = false;

    FOREACH_REPLICA (c, s)
        any_heard |= c->role <= ROLE_BACKFILLING && c->heard;
    FOREACH_REPLICA (c, s)
        if (c->role <= ROLE_BACKFILLING && !c->heard && !c->draining && !(c->dir_gone && any_heard))
            return false;
    return true;
}

static bool needs_unmanaged_set(const struct set_view *s, const struct replica_view *c)
{
    if (!c->legacy || !holds(c))
        return false;
    if (c->role == ROLE_FULL || (c->role == ROLE_OUTSIDE && c->brought))
        return true;
    return set_record_count(&s->set, ROLE_FULL) < s->wanted && set_record_count(&s->set, ROLE_BACKFILLING) == 0 && is_even(s, c);
}

static bool unmanage_for_legacy(const struct set_view *s, struct decision *v)
{
    bool needed = false;

    FOREACH_REPLICA (c, s)
        needed |= needs_unmanaged_set(s, c);
    FOREACH_REPLICA (c, s)
        if (needed && c->role == ROLE_BACKFILLING)
            put(s, v, c, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
    set_flag(v, SET_IS_UNMANAGED, needed);
    return needed;
}

static void take_out(const struct set_view *s, struct decision *v, const struct replica_view *c)
{
    uint32_t expected = set_record_count(&s->set, ROLE_EXPECTED);
    bool is_surplus = expected > 0 && expected + set_record_count(&s->set, ROLE_FULL) >= s->wanted;
    bool is_stand_in = c->role == ROLE_BACKFILLING && is_surplus && !s->unverified;
    bool is_excluded = c->role == ROLE_BACKFILLING && c->exclusion > EXCLUSION_TENTATIVE;

    if (member_is_deleted(s, c))
        put(s, v, c, ROLE_OUTSIDE, CAUSE_DELETED);
    else if (says(s, c, STATE(BROKEN)) && !c->report->stalled)
        put(s, v, c, ROLE_OUTSIDE, CAUSE_STEPPED_DOWN);
    else if (has_stepped_down(s, c) && c->retiring && replica_view_is_unmovable(c)) /* it must not be backfilled in place */
        put(s, v, c, ROLE_OUTSIDE, CAUSE_RETIRED);
    else if (has_stepped_down(s, c))
        put(s, v, c, ROLE_EXPECTED, c->retiring ? CAUSE_RETIRED : CAUSE_STEPPED_DOWN);
    else if (c->fenced || is_excluded || (c->legacy && (c->missing || c->role == ROLE_BACKFILLING)))
        put(s, v, c, is_stand_in ? ROLE_OUTSIDE : ROLE_EXPECTED, CAUSE_LOST);
}

/* Whether the replica, whose server is heard, cannot go on while a full member is away.  A check, a repair and a backfill involve
 * all full members; so does the removal of a replica outside. */
static bool needs_all_members(const struct set_view *s, const struct replica_view *c)
{
    if (c->role != ROLE_FULL)
        return c->role == ROLE_BACKFILLING || c->replica != NULL || (c->reported && !replica_report_says_gone(c->report));
    if (!stays(s, c))
        return is_deleted(c);
    return c->report->state != STATE(HEALTHY) ||
           (c->report->needs_out && c->report->generation == s->set.generation);
}

/* A put that would still have too few replicas takes nobody OUT, so a second stopped member remains in sync. */
static bool put_needs_out(const struct set_view *s, const struct replica_view *c)
{
    return c->report->put_needs_out && c->report->generation == s->set.generation && (s->set.flags & SET_MAY_DEGRADE) &&
           count_staying(s) >= s->required;
}

bool rules_defer_out(const struct set_view *s, const struct replica_view *c)
{
    bool is_returning = c->fenced && c->node != NULL && !c->settled; /* its heartbeats precede its Attend call */
    uint32_t staying;

    if (c->role != ROLE_FULL || !(c->stopped || is_returning) || c->draining || c->dir_gone || has_stepped_down(s, c) ||
        (s->set.flags & (SET_IS_UNMANAGED | SET_IS_UNCONFIRMED | SET_IS_DELETED)))
        return false;
    FOREACH_REPLICA (o, s)
        if (o->heard && (needs_all_members(s, o) || put_needs_out(s, o)))
            return false;
    staying = count_staying(s);
    return staying > 0 && staying < s->wanted;
}

static bool is_at_a_member(const struct set_view *s, const struct replica_view *c)
{
    FOREACH_REPLICA (o, s)
        if (o->role <= ROLE_BACKFILLING && o->node == c->node)
            return true;
    return false;
}

/* Heartbeats do not list a partly backfilled replica. */
static bool can_be_backfilled(const struct set_view *s, const struct replica_view *c)
{
    if (set_record_is_coded(&s->set) && !c->attends)
        return false;
    return is_of_use(c) && !c->legacy && (c->replica != NULL || (c->reported && c->missing)) && !is_at_a_member(s, c);
}

static bool lacks_space(const struct replica_view *c)
{
    return c->report->low_space || c->report->rejected_put;
}

/* Members that lack space stay in sync until a put waits for them and the others are enough for it.  So when all servers
 * fill up, as many members as a put needs remain in sync.  A volume with a shard set keeps them all, because the steps that free
 * its space need a complete replica set, and a stale member would wait for that space. */
static void order_full_disks_out(const struct set_view *s, struct decision *v)
{
    uint32_t with_space = 0;
    bool put_waits = false;

    if (set_record_is_coded(&s->set))
        return;
    FOREACH_REPLICA (c, s) {
        with_space += stays(s, c) && !lacks_space(c);
        put_waits |= c->heard && put_needs_out(s, c);
    }
    FOREACH_REPLICA (c, s)
        if (put_waits && with_space >= s->required && stays(s, c) && lacks_space(c))
            v->orders[c - s->replicas] = ORDER(STEP_DOWN);
}

/* Whether a write waits for the OUT of a member, or a backfill does, which involves all full members. */
static bool is_out_awaited(const struct set_view *s)
{
    FOREACH_REPLICA (c, s) {
        bool delete_waits = c->report->needs_out && c->report->generation == s->set.generation;

        if (delete_waits || put_needs_out(s, c) || (c->role == ROLE_BACKFILLING && c->heard))
            return true;
    }
    return false;
}

/* An excluded server has a lease, so its full member must step down first.  Until that is needed, it misses no write.  No write
 * asks for the OUT of a member that still responds, such as one with slow disks or a wrong key. */
static void order_excluded_out(const struct set_view *s, struct decision *v, uint32_t staying)
{
    bool has_enough = (s->set.flags & SET_MAY_DEGRADE) && staying >= s->required;

    FOREACH_REPLICA (c, s) {
        v->again |= c->exclusion == EXCLUSION_TENTATIVE;
        if (c->exclusion <= EXCLUSION_TENTATIVE || c->role != ROLE_FULL)
            continue;
        if (is_out_awaited(s) || (c->exclusion > EXCLUSION_CONFIRMED && has_enough))
            v->orders[c - s->replicas] = ORDER(STEP_DOWN);
    }
}

/* Servers reach a new leader in any order, and a full member that is still to come may report a broken link to `c`. */
static bool awaits_link_reports(const struct set_view *s, const struct replica_view *c)
{
    if (c->settled)
        return false;
    FOREACH_REPLICA (o, s)
        if (o->role == ROLE_FULL && !o->heard && !o->fenced && o->exclusion == EXCLUSION_NONE)
            return true;
    return false;
}

static void take_back(const struct set_view *s, struct decision *v, const struct replica_view *c)
{
    if (awaits_link_reports(s, c))
        v->again = true;
    else
        put(s, v, c, ROLE_BACKFILLING, CAUSE_BACK);
}

/* A leader that hears only its own node would make that the last current replica, and turning the node off would then make the
 * volume unreadable. */
static bool is_kept_in_doubt(const struct set_view *s, const struct replica_view *c, uint32_t staying)
{
    return c->role == ROLE_FULL && c->in_doubt && !has_stepped_down(s, c) && (staying < s->required || staying == 1);
}

static void judge_members(const struct set_view *s, struct decision *v, uint32_t staying)
{
    FOREACH_REPLICA (c, s) {
        if (is_kept_in_doubt(s, c, staying))
            continue;
        if (rules_defer_out(s, c))
            v->again |= !c->stopped;
        else if (c->role <= ROLE_BACKFILLING)
            take_out(s, v, c);
        else if (c->report->state == STATE(BROUGHT) && !c->retiring && can_be_backfilled(s, c))
            put(s, v, c, ROLE_BACKFILLING, CAUSE_BROUGHT);
        else if (c->role == ROLE_EXPECTED && (staying < s->wanted || may_know_more(s, c)) && can_be_backfilled(s, c))
            take_back(s, v, c);
        else if (c->role == ROLE_EXPECTED && (is_deleted(c) || (is_broken(c) && !c->report->stalled)))
            put(s, v, c, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
    }
    FOREACH_REPLICA (c, s) /* a backup that was taken during its stop is then known by the older generation */
        v->changes |= c->returned && stays(s, c) && says(s, c, STATE(HEALTHY));
    if (staying >= s->wanted)
        stop_expecting(s, v);
    if (s->wanted == 1 && v->set.count == 1)
        set_flag(v, SET_IS_UNMANAGED, true);
}

/* SeaweedFS's shell deletes the source of a move as soon as its copy is made, and does not wait for IN. */
static void delete_or_reassign(const struct set_view *s, struct decision *v)
{
    FOREACH_REPLICA (c, s)
        if (c->role == ROLE_FULL)
            put(s, v, c, ROLE_OUTSIDE, CAUSE_DELETED);
    FOREACH_REPLICA (c, s)
        if (c->brought && is_of_use(c) && set_record_count(&v->set, ROLE_FULL) == 0)
            put(s, v, c, ROLE_FULL, CAUSE_ACCEPTED);
    set_flag(v, SET_IS_DELETED, set_record_count(&v->set, ROLE_FULL) == 0);
}

/* When all members that were left have been deleted or have expired, the stopped ones have missed the end of the volume. */
static void take_out_after_the_end(const struct set_view *s, struct decision *v)
{
    bool ended = false;

    FOREACH_REPLICA (c, s) {
        if (c->role != ROLE_FULL || c->stopped)
            continue;
        if (!c->out_deferred || !(is_deleted(c) || (s->expires && c->heard && c->missing)))
            return;
        ended = true;
    }
    FOREACH_REPLICA (c, s)
        if (ended && role_now(v, c) == ROLE_FULL && c->role == ROLE_FULL && c->stopped)
            put(s, v, c, ROLE_EXPECTED, CAUSE_LOST);
}

/* No member goes OUT.  A new generation reinstates those that stepped down, unless one may be older than an offline peer.  A
 * member that stepped down only because its disk hung has missed no write, and need not wait for the others.  Nor need
 * one with lost writes, when no other may have them. */
static void judge_no_live_member(const struct set_view *s, struct decision *v)
{
    uint32_t full = set_record_count(&s->set, ROLE_FULL), deleted = 0, stepped_down = 0;

    FOREACH_REPLICA (c, s) {
        bool waits = c->role == ROLE_FULL && c->heard && says(s, c, STATE(STEPPED_DOWN)) && !c->restored;

        if (c->restored && full == 1) /* beside another full member it stays unverified */
            v->orders[c - s->replicas] = ORDER(STEP_DOWN);
        deleted += c->role == ROLE_FULL && is_deleted(c);
        stepped_down += waits;
        v->changes |= waits && (c->retiring || c->report->stalled || c->lacks_writes);
    }
    if (deleted == full)
        delete_or_reassign(s, v);
    v->changes |= stepped_down + deleted == full;
}

static bool uses_retired_shards(const struct set_view *s, const struct replica_view *c)
{
    for (uint32_t i = 0; i < ARRAY_LEN(c->report->uses); i++) {
        enum shard_set_state state = set_coding_state(&s->set.coding, c->report->uses[i]);

        if (c->report->uses[i] != 0 && state != SHARD_SET_CURRENT && state != SHARD_SET_OLD)
            return true;
    }
    return false;
}

static void judge_managed(const struct set_view *s, struct decision *v)
{
    uint32_t staying = count_staying(s);

    if (unmanage_for_legacy(s, v))
        return;
    FOREACH_REPLICA (c, s)
        if (c->role == ROLE_BACKFILLING && c->heard && says(s, c, STATE(BACKFILLED)) && !uses_retired_shards(s, c))
            put(s, v, c, ROLE_FULL, CAUSE_BACKFILLED);
    if (staying > 0) {
        judge_members(s, v, staying);
        order_full_disks_out(s, v);
        order_excluded_out(s, v, staying);
        return;
    }
    judge_no_live_member(s, v);
    take_out_after_the_end(s, v);
}

/* ---- local moves ---- */

const char *rules_why_no_move(const struct set_view *s, uint32_t location)
{
    const struct replica_view *c = set_view_replica(s, location);

    if (c == NULL || c->role != ROLE_FULL)
        return "the replica is not an in-sync member of its replica set";
    if (!stays(s, c) || !c->reported || c->retiring)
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
static bool follow_move(const struct set_view *s, struct decision *v)
{
    FOREACH_REPLICA (c, s) {
        const struct replica_report *r = c->report;

        if (!replica_report_says_switched(r) || r->move_generation != s->set.generation || c->move_to == 0 || !is_of_use(c) ||
            has_stepped_down(s, c) || c->restored || set_record_role(&s->set, r->move_from) != ROLE_FULL ||
            set_record_role(&s->set, c->move_to) <= ROLE_BACKFILLING)
            continue;
        set_record_put(&v->set, c->move_to, ROLE_OUTSIDE);
        for (struct set_member *m = v->set.members; m < v->set.members + v->set.count; m++)
            if (m->location == r->move_from)
                m->location = c->move_to & 0xffffff;
        v->follows_move = true;
        return true;
    }
    return false;
}

static void order_moves(const struct set_view *s, struct decision *v)
{
    FOREACH_REPLICA (c, s) {
        bool possible = c->move_order != ORDER(MOVE) || rules_why_no_move(s, c->location) == NULL;

        if (possible && v->orders[c - s->replicas] == ORDER(NONE))
            v->orders[c - s->replicas] = (uint8_t)c->move_order;
    }
}

/* ---- all sets ---- */

/* may_retire() counts on the other members, so this waits while one of them is told to step down. */
static void order_retirements(const struct set_view *s, struct decision *v)
{
    if (memchr(v->orders, ORDER(STEP_DOWN), s->count) != NULL)
        return;
    FOREACH_REPLICA (c, s) {
        if (!c->retiring || !may_retire(s, c))
            continue;
        if (c->role == ROLE_FULL && !(s->set.flags & SET_IS_UNMANAGED))
            v->orders[c - s->replicas] = ORDER(STEP_DOWN);
        else if (c->role == ROLE_OUTSIDE && (c->replica != NULL || c->missing))
            v->orders[c - s->replicas] = ORDER(QUARANTINE);
    }
}

bool rules_is_ahead(const struct set_view *s, uint32_t generation)
{
    return generation > (s->set.flags & SET_IS_PUBLISHED ? s->set.generation : 0) && !(s->set.flags & SET_IS_DROPPED);
}

/* Whether a replica has a newer set than the log.  It is asked for that set once heartbeats have identified its volume. */
static bool ask_those_ahead(const struct set_view *s, struct decision *v)
{
    bool any = false;

    FOREACH_REPLICA (c, s) {
        if (!rules_is_ahead(s, c->report->generation) || is_deleted(c))
            continue;
        any = true;
        if (c->replica != NULL || (c->missing && s->set.generation != 0))
            v->orders[c - s->replicas] = ORDER(SEND_SET);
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
    FOREACH_REPLICA (c, s) /* servers do not keep who is expected */
        if (role_now(out, c) == ROLE_OUTSIDE && (c->role != ROLE_OUTSIDE || c->report->generation != 0))
            set_record_put(&out->set, c->location, ROLE_EXPECTED);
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
    FOREACH_REPLICA (c, s)
        if (rules_defer_out(s, c))
            take_out(s, out, c);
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
    const struct replica_view *c = set_view_replica(s, location);

    if (c == NULL)
        return DFS_ENOTFOUND;
    if (!may_retire(s, c) || (!c->reported && c->role != ROLE_BACKFILLING))
        return DFS_EDENIED;
    begin(s, out);
    if (c->role != ROLE_FULL || (s->set.flags & SET_IS_UNMANAGED))
        put(s, out, c, ROLE_OUTSIDE, CAUSE_RETIRED);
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
    const struct replica_view *c = set_view_replica(s, location);

    if (c == NULL || c->role == ROLE_OUTSIDE)
        return DFS_ENOTFOUND;
    if (count_staying(s) == 0 || (s->set.flags & SET_IS_UNCONFIRMED) ||
        (c->role == ROLE_FULL && (holds(c) || !(s->set.flags & SET_IS_UNMANAGED))))
        return DFS_EDENIED;
    begin(s, out);
    put(s, out, c, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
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
    FOREACH_REPLICA (c, s) {
        if (c == chosen || (c->restored && chosen->restored) || (stays(s, c) && s->wanted > 1 && is_named(s, c)))
            legacy |= c->legacy;
        else if (c->role == ROLE_FULL && !(s->set.flags & SET_IS_UNMANAGED) && !c->fenced && !c->legacy && !has_stepped_down(s, c))
            return DFS_EBUSY;
        else if (c->role <= ROLE_BACKFILLING)
            put(s, out, c, ROLE_EXPECTED, CAUSE_LOST);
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
    FOREACH_REPLICA (c, s)
        if (c->replica != NULL || (c->node != NULL && !c->missing))
            return DFS_EDENIED;
    begin(s, out);
    set_flag(out, SET_IS_DELETED, true);
    conclude(s, out);
    return 0;
}

int rules_recode(const struct set_view *s, const struct set_coding *coding, struct decision *out)
{
    FOREACH_REPLICA (c, s)
        if (rules_is_ahead(s, c->report->generation) && !is_deleted(c))
            return DFS_EDENIED;
    if (s->set.flags & SET_IS_UNCONFIRMED)
        return DFS_EDENIED;
    begin(s, out);
    out->set.coding = *coding;
    conclude(s, out);
    return 0;
}
