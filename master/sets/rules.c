/* Invariants, checked in conclude():
 * - A set that is not deleted has a full member.
 * - A full member leaves a strict set only when it has resigned or no lease covers it.
 * - A copy becomes a full member of a strict set only when it was filled in this very generation, or by an operator's hand. */
#include "master/sets/rules.h"

#include <string.h>

#include "needle/check.h"
#include "needle/err.h"

#define STATE(name) DFS_PB__COPY_STATE__COPY_##name
#define ORDER(name) DFS_PB__ORDER_KIND__ORDER_##name

/* ---- what a copy is ---- */

static bool says(const struct survey *s, const struct surveyed_copy *c, DfsPb__CopyState state)
{
    return c->report->state == state && c->report->generation == s->set.generation;
}

/* In any generation: its server forgets the set with the volume. */
static bool is_deleted(const struct surveyed_copy *c)
{
    return c->report->state == STATE(DELETED);
}

static bool is_broken(const struct surveyed_copy *c)
{
    return c->report->state == STATE(BROKEN);
}

static bool has_resigned(const struct survey *s, const struct surveyed_copy *c)
{
    return is_deleted(c) || c->elsewhere || says(s, c, STATE(RESIGNED)) || says(s, c, STATE(BROKEN)) || says(s, c, STATE(ABSENT));
}

static bool is_of_use(const struct surveyed_copy *c)
{
    return c->heard && !copy_report_says_gone(c->report) && !is_broken(c);
}

static bool holds(const struct surveyed_copy *c)
{
    return c->replica != NULL && is_of_use(c);
}

static bool stays(const struct survey *s, const struct surveyed_copy *c)
{
    return c->role == ROLE_FULL && holds(c) && !has_resigned(s, c) && !c->restored;
}

static uint32_t count_staying(const struct survey *s)
{
    uint32_t count = 0;

    SURVEY_EACH(c, s)
        count += stays(s, c);
    return count;
}

static bool is_named(const struct survey *s, const struct surveyed_copy *c)
{
    return c->replica != NULL && topo_volume_names(s->volume, c->node);
}

/* For a copy that cannot be filled.  Each put, overwrite and delete that it has missed shows in one of these numbers. */
static bool is_even(const struct survey *s, const struct surveyed_copy *c)
{
    SURVEY_EACH(o, s)
        if (holds(c) && stays(s, o))
            return o->replica->file_count == c->replica->file_count && o->replica->delete_count == c->replica->delete_count;
    return false;
}

static bool may_retire(const struct survey *s, const struct surveyed_copy *c)
{
    uint32_t others = 0;

    SURVEY_EACH(o, s)
        others += o != c && stays(s, o) && !o->retiring;
    if (c->foreign || (s->set.flags & SET_IS_UNSURE) || ((s->set.flags & SET_IS_LOOSE) && is_named(s, c)))
        return false;
    return others >= (c->role == ROLE_FULL ? s->wanted : 1);
}

/* ---- verdicts ---- */

static void begin(const struct survey *s, struct verdict *v)
{
    *v = (struct verdict){.set = s->set};
    v->set.collection = s->collection;
    v->set.replication = s->replication;
}

static void set_flag(struct verdict *v, unsigned flags, bool on)
{
    v->set.flags = (uint8_t)(on ? v->set.flags | flags : v->set.flags & ~flags);
}

static enum copy_role role_now(const struct verdict *v, const struct surveyed_copy *c)
{
    return agreed_set_role(&v->set, c->place);
}

static void put(const struct survey *s, struct verdict *v, const struct surveyed_copy *c, enum copy_role role, enum set_cause cause)
{
    if (role_now(v, c) == c->role)
        v->causes[c - s->copies] = (uint8_t)cause;
    agreed_set_put(&v->set, c->place, role);
}

static void check_strict(const struct survey *s, const struct verdict *v)
{
    SURVEY_EACH(c, s) {
        if (c->role == ROLE_FULL && role_now(v, c) != ROLE_FULL)
            CHECK(c->forfeit || c->foreign || has_resigned(s, c));
        if (c->role != ROLE_FULL && role_now(v, c) == ROLE_FULL)
            CHECK((c->role == ROLE_FILLING && says(s, c, STATE(FILLED))) || v->causes[c - s->copies] == CAUSE_ACCEPTED);
    }
}

static bool differ(const struct agreed_set *a, const struct agreed_set *b)
{
    return a->collection != b->collection || a->replication != b->replication || a->flags != b->flags || a->count != b->count ||
           memcmp(a->members, b->members, a->count * sizeof *a->members) != 0;
}

static void conclude(const struct survey *s, struct verdict *v)
{
    bool erased = v->set.count == 0 && !(v->set.flags & SET_IS_TOLD);

    set_flag(v, SET_EXPIRES, s->expires);
    v->changes = erased ? s->set.generation != 0 : v->changes || differ(&s->set, &v->set);
    v->changes &= s->set.generation < UINT32_MAX - RULES_LEAP;
    if (!v->changes)
        return;
    v->set.generation = erased ? 0 : s->set.generation + (s->set.flags & SET_IS_UNSURE ? RULES_LEAP : 1);
    CHECK(agreed_set_is_sound(&v->set));
    if (s->set.generation != 0 && !((s->set.flags | v->set.flags) & (SET_IS_LOOSE | SET_IS_DELETED)))
        check_strict(s, v);
}

/* It may be the only one with files that a backup lacks.  While it is awaited the members keep their tombstones, so its fill can
 * tell those files from deleted ones.  The set must keep room for a filler. */
static bool may_know_more(const struct survey *s, const struct surveyed_copy *c)
{
    if (!s->doubted || c->retiring || c->draining || c->folder_gone || s->set.count == AGREED_MEMBERS_MAX)
        return false;
    return !c->heard || (is_of_use(c) && !c->foreign && !c->elsewhere && (c->reported || !c->missing));
}

static void stop_awaiting(const struct survey *s, struct verdict *v)
{
    SURVEY_EACH(c, s)
        if (role_now(v, c) == ROLE_AWAITED && !may_know_more(s, c))
            put(s, v, c, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
}

/* ---- loose sets ---- */

/* Copies that clients are not told of have got no writes. */
static void tighten(const struct survey *s, struct verdict *v)
{
    SURVEY_EACH(c, s)
        if (role_now(v, c) == ROLE_FULL && !(holds(c) && is_named(s, c)))
            put(s, v, c, holds(c) ? ROLE_OUTSIDE : ROLE_AWAITED, holds(c) ? CAUSE_FOUND : CAUSE_LOST);
    set_flag(v, SET_IS_LOOSE, false);
    set_flag(v, SET_IS_TOLD | SET_WAS_STRICT, true);
}

bool rules_bar_a_fill(const struct survey *s)
{
    uint32_t sources = 0;
    bool unknown = false;

    SURVEY_EACH(c, s) {
        if (c->role == ROLE_FULL && c->foreign)
            return true;
        unknown |= c->role == ROLE_FULL && c->node == NULL && !c->draining;
        sources += stays(s, c) && is_named(s, c);
    }
    return (s->set.flags & SET_IS_LOOSE) && unknown && sources + 1 < s->wanted;
}

/* Whether it has a source, and can be strict. */
static bool takes_a_filler(const struct survey *s)
{
    uint32_t sources = 0;

    SURVEY_EACH(c, s) {
        if (rules_is_ahead(s, c->report->generation))
            return false;
        /* Of two copies that were never compared, the one that is away may be the newer. */
        if (c->role == ROLE_FULL && !holds(c) && s->wanted == 1 && (s->set.flags & SET_IS_LOOSE))
            return false;
        sources += stays(s, c) && is_named(s, c);
    }
    return sources > 0 && !(s->set.flags & SET_IS_UNSURE) && !rules_bar_a_fill(s);
}

static bool tighten_for_brought(const struct survey *s, struct verdict *v)
{
    SURVEY_EACH(c, s) {
        if (c->report->state != STATE(BROUGHT) || !holds(c) || c->retiring || is_named(s, c) || !takes_a_filler(s))
            continue;
        put(s, v, c, ROLE_FILLING, CAUSE_BROUGHT);
        tighten(s, v);
        return true;
    }
    return false;
}

static bool may_tighten(const struct survey *s, const struct verdict *v)
{
    uint32_t named = 0;

    /* Where the set says which copies are named, that has to follow first. */
    if (s->wanted == 1 || v->again || s->volume == NULL || (s->volume->by_set && differ(&s->set, &v->set)))
        return false;
    SURVEY_EACH(c, s) {
        if (role_now(v, c) != ROLE_FULL)
            continue;
        if (c->foreign || !holds(c))
            return false;
        named += is_named(s, c);
    }
    return named >= (v->set.flags & SET_WAS_STRICT ? 1 : s->wanted);
}

/* A copy that has been out of a strict set may have missed deletes.  None is taken while a loose set lacks a copy, so once the
 * numbers of its sister are fresh, they tell. */
static bool may_join(const struct survey *s, struct verdict *v, const struct surveyed_copy *c)
{
    if (!(v->set.flags & SET_WAS_STRICT) || (c->role == ROLE_OUTSIDE && c->brought))
        return true;
    if (s->wanted == 1) /* carried there by hand */
        return c->report->generation == 0 && s->set.count == 1 && (s->copies[0].missing || s->copies[0].folder_gone);
    if (count_staying(s) >= s->wanted || !is_even(s, c))
        return false;
    v->again |= !c->settled;
    return c->settled;
}

/* A foreign server does not say why a volume has gone, and nobody says so of one that expired while there was no leader. */
static bool went_on_purpose(const struct survey *s, const struct surveyed_copy *c)
{
    if (agreed_set_count(&s->set, ROLE_AWAITED) > 0) /* a guess must not cost that copy */
        return is_deleted(c);
    return is_deleted(c) || (c->missing && (c->foreign || (s->expires && !(s->set.flags & SET_IS_TOLD))));
}

/* One that is only away may be the newest, unless every write has needed a sister that is here.  A latecomer has missed writes,
 * and is no reason to give it up.  Nor may it wait for a place that comes free, unless an operator is moving a copy to it. */
static bool is_replaced(const struct survey *s, const struct surveyed_copy *c, uint32_t holding)
{
    bool passed_over = c->replica != NULL && !is_named(s, c) && !c->brought;

    if (c->missing || c->folder_gone)
        return holding >= s->wanted;
    SURVEY_EACH(o, s)
        holding -= o->role == ROLE_FULL && holds(o) && !is_named(s, o);
    return holding >= s->wanted && (c->node == NULL || is_broken(c) || passed_over) && s->wanted > 1 &&
           (s->set.flags & SET_WAS_STRICT);
}

static void put_last(struct verdict *v, const struct surveyed_copy *c)
{
    agreed_set_put(&v->set, c->place, ROLE_OUTSIDE);
    agreed_set_put(&v->set, c->place, ROLE_FULL);
}

static bool has_one_too_many(const struct survey *s, const struct verdict *v)
{
    uint32_t count = agreed_set_count(&v->set, ROLE_FULL);

    SURVEY_EACH(c, s) /* one that is replaced just now may come back */
        count += c->role == ROLE_FULL && role_now(v, c) != ROLE_FULL && v->causes[c - s->copies] == CAUSE_FOUND;
    return count > s->wanted;
}

/* With a member too many, the set must say which ones get the writes: those stand first, and the servers hear of no others.  Else
 * each leader would take the ones that it hears first. */
static void tell_loose(const struct survey *s, struct verdict *v)
{
    uint32_t named = 0;
    bool ours = false, brought = false, known = true;

    set_flag(v, SET_IS_TOLD, true);
    if ((v->set.flags & SET_WAS_STRICT) || !has_one_too_many(s, v))
        return;
    SURVEY_EACH(c, s) {
        if (role_now(v, c) != ROLE_FULL)
            continue;
        named += holds(c) && is_named(s, c);
        ours |= holds(c) && !c->foreign;
        brought |= c->role != ROLE_FULL && holds(c) && (c->brought || c->replica->came_late); /* the report may lag */
        known &= holds(c) && !c->replica->outdated;
    }
    /* With no member here, the one that was brought is nobody's copy, and may be an old one. */
    if (!ours || !(named >= s->wanted ? brought || known : brought && count_staying(s) > 0))
        return;
    SURVEY_EACH(c, s)
        if (role_now(v, c) == ROLE_FULL && holds(c) && !is_named(s, c))
            put_last(v, c);
    SURVEY_EACH(c, s)
        if (role_now(v, c) == ROLE_FULL && !holds(c) && (!is_named(s, c) || is_broken(c)))
            put_last(v, c);
    set_flag(v, SET_WAS_STRICT, true);
}

/* Only the first members are listed.  One that joins a set that is still short has missed nothing, and may soon be the last copy:
 * it goes before those who are absent.  A latecomer must not move up with it. */
static void list_the_joiners(const struct survey *s, struct verdict *v)
{
    bool joined = false;

    SURVEY_EACH(c, s) {
        if (c->role == ROLE_FULL && holds(c) && !is_named(s, c))
            return;
        joined |= c->role != ROLE_FULL && role_now(v, c) == ROLE_FULL;
    }
    SURVEY_EACH(c, s)
        if (joined && role_now(v, c) == ROLE_FULL && !holds(c))
            put_last(v, c);
}

static void follow_heartbeats(const struct survey *s, struct verdict *v)
{
    uint32_t holding = 0;

    SURVEY_EACH(c, s) {
        if (c->role != ROLE_FULL && holds(c) && !c->retiring && may_join(s, v, c))
            put(s, v, c, ROLE_FULL, c->brought && s->set.count > 0 ? CAUSE_BROUGHT : CAUSE_FOUND);
        holding += role_now(v, c) == ROLE_FULL && holds(c);
    }
    SURVEY_EACH(c, s) {
        if (c->role == ROLE_FULL && went_on_purpose(s, c))
            put(s, v, c, ROLE_OUTSIDE, CAUSE_DELETED);
        else if (c->role == ROLE_FULL && is_replaced(s, c, holding))
            put(s, v, c, ROLE_OUTSIDE, CAUSE_FOUND);
    }
    if (holding >= s->wanted)
        stop_awaiting(s, v);
    else if (v->set.flags & SET_WAS_STRICT)
        list_the_joiners(s, v);
}

static void judge_loose(const struct survey *s, struct verdict *v)
{
    if (s->partial || tighten_for_brought(s, v))
        return;
    follow_heartbeats(s, v);
    if (agreed_set_count(&v->set, ROLE_FULL) == 0)
        set_flag(v, SET_IS_DELETED, true);
    else if (may_tighten(s, v))
        tighten(s, v);
    else if (s->wanted > 1)
        tell_loose(s, v);
}

static void found(const struct survey *s, struct verdict *v)
{
    uint32_t holding = 0;

    SURVEY_EACH(c, s) {
        if (!c->heard && !c->forfeit) /* it may be about to tell of a set */
            return;
        holding += holds(c);
    }
    if (holding == 0 || s->partial)
        return;
    v->again = s->being_made && holding < s->wanted;
    if (v->again)
        return;
    v->set.flags = (v->set.flags & SET_IS_TOLD) | SET_IS_LOOSE;
    judge_loose(s, v);
}

/* ---- deleted volumes ---- */

static bool was_put_there(const struct surveyed_copy *c)
{
    return c->role == ROLE_OUTSIDE && (c->report->generation == 0 || c->brought);
}

/* A copy that neither the set nor its own server knows as a former member was put there since, and is a volume again. */
static void judge_deleted(const struct survey *s, struct verdict *v)
{
    bool remains = s->set.count > 0, is_back = false;

    SURVEY_EACH(c, s)
        is_back |= was_put_there(c) && holds(c);
    SURVEY_EACH(c, s) {
        if (was_put_there(c))
            continue;
        remains = true;
        if (is_back && !c->heard && (c->draining || c->folder_gone)) /* it will never give its files up */
            put(s, v, c, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
        if (!c->heard)
            continue;
        if (c->missing && !c->elsewhere && (!c->reported || copy_report_says_gone(c->report)))
            put(s, v, c, ROLE_OUTSIDE, CAUSE_DELETED);
        else if (c->replica != NULL || c->missing)
            v->orders[c - s->copies] = c->role != ROLE_OUTSIDE && (s->set.flags & SET_IS_DROPPED) ? ORDER(DROP) : ORDER(SET_ASIDE);
    }
    if (!remains)
        found(s, v);
}

/* ---- strict sets ---- */

/* A server that is back without the member's directory has nothing to report.  One member at least must vouch for the set. */
static bool all_have_reported(const struct survey *s)
{
    bool any_heard = false;

    SURVEY_EACH(c, s)
        any_heard |= c->role <= ROLE_FILLING && c->heard;
    SURVEY_EACH(c, s)
        if (c->role <= ROLE_FILLING && !c->heard && !c->draining && !(c->folder_gone && any_heard))
            return false;
    return true;
}

static bool needs_loose_set(const struct survey *s, const struct surveyed_copy *c)
{
    if (!c->foreign || !holds(c))
        return false;
    if (c->role == ROLE_FULL || (c->role == ROLE_OUTSIDE && c->brought))
        return true;
    return agreed_set_count(&s->set, ROLE_FULL) < s->wanted && agreed_set_count(&s->set, ROLE_FILLING) == 0 && is_even(s, c);
}

static bool loosen_for_foreign(const struct survey *s, struct verdict *v)
{
    bool needed = false;

    SURVEY_EACH(c, s)
        needed |= needs_loose_set(s, c);
    SURVEY_EACH(c, s)
        if (needed && c->role == ROLE_FILLING)
            put(s, v, c, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
    set_flag(v, SET_IS_LOOSE, needed);
    return needed;
}

static void take_out(const struct survey *s, struct verdict *v, const struct surveyed_copy *c)
{
    bool is_stand_in = c->role == ROLE_FILLING && agreed_set_count(&s->set, ROLE_AWAITED) > 0 && !s->doubted;

    if (is_deleted(c))
        put(s, v, c, ROLE_OUTSIDE, CAUSE_DELETED);
    else if (says(s, c, STATE(BROKEN)) && !c->report->stalled)
        put(s, v, c, ROLE_OUTSIDE, CAUSE_RESIGNED);
    else if (has_resigned(s, c))
        put(s, v, c, ROLE_AWAITED, c->retiring ? CAUSE_RETIRED : CAUSE_RESIGNED);
    else if (c->forfeit || (c->foreign && (c->missing || c->role == ROLE_FILLING)))
        put(s, v, c, is_stand_in ? ROLE_OUTSIDE : ROLE_AWAITED, CAUSE_LOST);
}

/* Whether the replica, whose server is heard, cannot go on while a full member is away.  A check, a repair and a fill involve all
 * full members; so does the removal of a replica outside.  A server of an older version does not report that a delete waits. */
static bool needs_all_members(const struct survey *s, const struct surveyed_copy *c)
{
    if (c->role != ROLE_FULL)
        return c->role == ROLE_FILLING || c->replica != NULL || (c->reported && !copy_report_says_gone(c->report));
    if (!stays(s, c))
        return is_deleted(c);
    return !c->reports_needs_out || c->report->state != STATE(SOUND) ||
           (c->report->needs_out && c->report->generation == s->set.generation);
}

bool rules_defer_out(const struct survey *s, const struct surveyed_copy *c)
{
    bool is_returning = c->forfeit && c->node != NULL && !c->settled; /* its heartbeats come before it attends */
    uint32_t staying;

    if (c->role != ROLE_FULL || !(c->stopped || is_returning) || c->draining || c->folder_gone || has_resigned(s, c) ||
        (s->set.flags & (SET_IS_LOOSE | SET_IS_UNSURE | SET_IS_DELETED)))
        return false;
    SURVEY_EACH(o, s)
        if (o->heard && needs_all_members(s, o))
            return false;
    staying = count_staying(s);
    return staying > 0 && staying < s->wanted;
}

static bool is_at_a_member(const struct survey *s, const struct surveyed_copy *c)
{
    SURVEY_EACH(o, s)
        if (o->role <= ROLE_FILLING && o->node == c->node)
            return true;
    return false;
}

/* Heartbeats do not name a copy that is half filled. */
static bool can_be_filled(const struct survey *s, const struct surveyed_copy *c)
{
    return is_of_use(c) && !c->foreign && (c->replica != NULL || (c->reported && c->missing)) && !is_at_a_member(s, c);
}

static void judge_members(const struct survey *s, struct verdict *v, uint32_t staying)
{
    SURVEY_EACH(c, s) {
        if (rules_defer_out(s, c))
            v->again |= !c->stopped;
        else if (c->role <= ROLE_FILLING)
            take_out(s, v, c);
        else if (c->report->state == STATE(BROUGHT) && !c->retiring && can_be_filled(s, c))
            put(s, v, c, ROLE_FILLING, CAUSE_BROUGHT);
        else if (c->role == ROLE_AWAITED && (staying < s->wanted || may_know_more(s, c)) && can_be_filled(s, c))
            put(s, v, c, ROLE_FILLING, CAUSE_BACK);
        else if (c->role == ROLE_AWAITED && (is_deleted(c) || (is_broken(c) && !c->report->stalled)))
            put(s, v, c, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
    }
    SURVEY_EACH(c, s) /* a backup that was taken during its stop is then known by the older generation */
        v->changes |= c->returned && stays(s, c) && says(s, c, STATE(SOUND));
    if (staying >= s->wanted)
        stop_awaiting(s, v);
    if (s->wanted == 1 && v->set.count == 1)
        set_flag(v, SET_IS_LOOSE, true);
}

/* SeaweedFS's shell deletes the source of a move when its own copy is made, and does not wait for IN. */
static void bury_or_hand_on(const struct survey *s, struct verdict *v)
{
    SURVEY_EACH(c, s)
        if (c->role == ROLE_FULL)
            put(s, v, c, ROLE_OUTSIDE, CAUSE_DELETED);
    SURVEY_EACH(c, s)
        if (c->brought && is_of_use(c) && agreed_set_count(&v->set, ROLE_FULL) == 0)
            put(s, v, c, ROLE_FULL, CAUSE_ACCEPTED);
    set_flag(v, SET_IS_DELETED, agreed_set_count(&v->set, ROLE_FULL) == 0);
}

/* When all members that were left have been deleted or have expired, the stopped ones have missed the end of the volume. */
static void take_out_after_the_end(const struct survey *s, struct verdict *v)
{
    bool ended = false;

    SURVEY_EACH(c, s) {
        if (c->role != ROLE_FULL || c->stopped)
            continue;
        if (!c->out_deferred || !(is_deleted(c) || (s->expires && c->heard && c->missing)))
            return;
        ended = true;
    }
    SURVEY_EACH(c, s)
        if (ended && role_now(v, c) == ROLE_FULL && c->role == ROLE_FULL && c->stopped)
            put(s, v, c, ROLE_AWAITED, CAUSE_LOST);
}

/* Nobody goes OUT.  A new generation ends resignations, but not for a copy that may be older than a sister that is away.
 * A member that has resigned only because its disk hung has missed no write, and need not wait for the others. */
static void judge_deserted(const struct survey *s, struct verdict *v)
{
    uint32_t full = agreed_set_count(&s->set, ROLE_FULL), deleted = 0, resigned = 0;

    SURVEY_EACH(c, s) {
        bool waits = c->role == ROLE_FULL && c->heard && says(s, c, STATE(RESIGNED)) && !c->restored;

        if (c->restored && full == 1) /* beside another full member it stays unchecked */
            v->orders[c - s->copies] = ORDER(RESIGN);
        deleted += c->role == ROLE_FULL && is_deleted(c);
        resigned += waits;
        v->changes |= waits && (c->retiring || c->report->stalled);
    }
    if (deleted == full)
        bury_or_hand_on(s, v);
    v->changes |= resigned + deleted == full;
}

static void judge_strict(const struct survey *s, struct verdict *v)
{
    uint32_t staying = count_staying(s);

    if (loosen_for_foreign(s, v))
        return;
    SURVEY_EACH(c, s)
        if (c->role == ROLE_FILLING && c->heard && says(s, c, STATE(FILLED)))
            put(s, v, c, ROLE_FULL, CAUSE_FILLED);
    if (staying > 0) {
        judge_members(s, v, staying);
        return;
    }
    judge_deserted(s, v);
    take_out_after_the_end(s, v);
}

/* ---- all of them ---- */

static void order_retirements(const struct survey *s, struct verdict *v)
{
    SURVEY_EACH(c, s) {
        if (!c->retiring || !may_retire(s, c))
            continue;
        if (c->role == ROLE_FULL && !(s->set.flags & SET_IS_LOOSE))
            v->orders[c - s->copies] = ORDER(RESIGN);
        else if (c->role == ROLE_OUTSIDE && (c->replica != NULL || c->missing))
            v->orders[c - s->copies] = ORDER(SET_ASIDE);
    }
}

bool rules_is_ahead(const struct survey *s, uint32_t generation)
{
    return generation > (s->set.flags & SET_IS_TOLD ? s->set.generation : 0) && !(s->set.flags & SET_IS_DROPPED);
}

/* Whether a copy is ahead.  It is asked once the heartbeats have shown that it is a copy of this volume, and what that is. */
static bool ask_those_ahead(const struct survey *s, struct verdict *v)
{
    bool any = false;

    SURVEY_EACH(c, s) {
        if (!rules_is_ahead(s, c->report->generation) || is_deleted(c))
            continue;
        any = true;
        if (c->replica != NULL || (c->missing && s->set.generation != 0))
            v->orders[c - s->copies] = ORDER(TELL);
    }
    return any;
}

void rules_judge(const struct survey *s, struct verdict *out)
{
    begin(s, out);
    if (ask_those_ahead(s, out))
        return;
    if (s->set.generation == 0) {
        found(s, out);
    } else if (s->set.flags & SET_IS_DELETED) {
        judge_deleted(s, out);
    } else if (s->set.flags & SET_IS_UNSURE) {
        if (!all_have_reported(s))
            return;
        set_flag(out, SET_IS_UNSURE, false);
    } else {
        (s->set.flags & SET_IS_LOOSE ? judge_loose : judge_strict)(s, out);
        order_retirements(s, out);
    }
    conclude(s, out);
}

void rules_adopt(const struct survey *s, const struct agreed_set *told, struct verdict *out)
{
    bool loose = told->flags & SET_IS_LOOSE;

    *out = (struct verdict){.set = *told};
    out->set.collection = s->collection;
    out->set.replication = s->replication;
    SURVEY_EACH(c, s) /* servers do not keep who is awaited */
        if (role_now(out, c) == ROLE_OUTSIDE && (c->role != ROLE_OUTSIDE || c->report->generation != 0))
            agreed_set_put(&out->set, c->place, ROLE_AWAITED);
    if (told->generation <= s->set.generation) /* ours was never told */
        out->set.generation = s->set.generation + 1;
    set_flag(out, SET_IS_TOLD | SET_WAS_STRICT, true);
    set_flag(out, SET_IS_UNSURE, !loose);
    set_flag(out, SET_EXPIRES, s->expires);
    set_flag(out, SET_IS_DELETED, told->count == 0);
    out->changes = out->set.generation > s->set.generation && agreed_set_is_sound(&out->set);
}

/* ---- what is asked for ---- */

int rules_fill(const struct survey *s, uint32_t place, struct verdict *out)
{
    const struct surveyed_copy *target = survey_copy(s, place);

    if (!takes_a_filler(s))
        return DFS_EDENIED;
    begin(s, out);
    if (s->set.flags & SET_IS_LOOSE)
        tighten(s, out);
    if (agreed_set_role(&out->set, place) <= ROLE_FILLING)
        return DFS_EDENIED;
    if (!agreed_set_put(&out->set, place, ROLE_FILLING))
        return DFS_ENOSPC;
    if (target != NULL)
        out->causes[target - s->copies] = CAUSE_PLANNED;
    SURVEY_EACH(c, s)
        if (rules_defer_out(s, c))
            take_out(s, out, c);
    conclude(s, out);
    return 0;
}

int rules_retire(const struct survey *s, uint32_t place, struct verdict *out)
{
    const struct surveyed_copy *c = survey_copy(s, place);

    if (c == NULL)
        return DFS_ENOTFOUND;
    if (!may_retire(s, c) || (!c->reported && c->role != ROLE_FILLING))
        return DFS_EDENIED;
    begin(s, out);
    if (c->role != ROLE_FULL || (s->set.flags & SET_IS_LOOSE))
        put(s, out, c, ROLE_OUTSIDE, CAUSE_RETIRED);
    if (!(s->set.flags & SET_WAS_STRICT)) { /* from now on the set says which copies count, and servers are told */
        if (count_staying(s) < s->set.count)
            return DFS_EDENIED;
        tighten(s, out);
        set_flag(out, SET_IS_LOOSE, true);
        if (agreed_set_count(&out->set, ROLE_FULL) == 0)
            return DFS_EDENIED;
    }
    conclude(s, out);
    return 0;
}

int rules_give_up(const struct survey *s, uint32_t place, struct verdict *out)
{
    const struct surveyed_copy *c = survey_copy(s, place);

    if (c == NULL || c->role == ROLE_OUTSIDE)
        return DFS_ENOTFOUND;
    if (count_staying(s) == 0 || (s->set.flags & SET_IS_UNSURE) ||
        (c->role == ROLE_FULL && (holds(c) || !(s->set.flags & SET_IS_LOOSE))))
        return DFS_EDENIED;
    begin(s, out);
    put(s, out, c, ROLE_OUTSIDE, CAUSE_GIVEN_UP);
    /* It misses writes from now on, so it must not count again just by coming back. */
    if (s->wanted > 1 && count_staying(s) == s->wanted && out->set.count == s->wanted)
        set_flag(out, SET_IS_TOLD | SET_WAS_STRICT, true);
    conclude(s, out);
    return 0;
}

int rules_accept(const struct survey *s, uint32_t place, struct verdict *out)
{
    const struct surveyed_copy *chosen = survey_copy(s, place);
    bool foreign = false;

    if (chosen == NULL || !chosen->heard || (chosen->replica == NULL && !(chosen->reported && is_of_use(chosen))))
        return DFS_ENOTFOUND;
    if (!stays(s, chosen) && count_staying(s) > 0)
        return DFS_EDENIED;
    begin(s, out);
    SURVEY_EACH(c, s) {
        if (c == chosen || (c->restored && chosen->restored) || (stays(s, c) && s->wanted > 1 && is_named(s, c)))
            foreign |= c->foreign;
        else if (c->role == ROLE_FULL && !(s->set.flags & SET_IS_LOOSE) && !c->forfeit && !c->foreign && !has_resigned(s, c))
            return DFS_EBUSY;
        else if (c->role <= ROLE_FILLING)
            put(s, out, c, ROLE_AWAITED, CAUSE_LOST);
    }
    put(s, out, chosen, ROLE_FULL, CAUSE_ACCEPTED);
    if (role_now(out, chosen) != ROLE_FULL)
        return DFS_ENOSPC;
    out->set.flags = SET_IS_TOLD | SET_WAS_STRICT | (foreign ? SET_IS_LOOSE : 0);
    out->changes = true;
    conclude(s, out);
    return 0;
}

int rules_write_off(const struct survey *s, struct verdict *out)
{
    SURVEY_EACH(c, s)
        if (c->replica != NULL || (c->node != NULL && !c->missing))
            return DFS_EDENIED;
    begin(s, out);
    set_flag(out, SET_IS_DELETED, true);
    conclude(s, out);
    return 0;
}
