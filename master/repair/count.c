#include "master/repair/count.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "master/repair/drain.h"
#include "master/repair/loose_copy.h"
#include "master/repair/step.h"
#include "net/health/advice.h"

/* While it has one of these, the planner is not done with a volume. */
#define OUT_OF_SHAPE (TRAIT(LACKING) | TRAIT(FILLING) | TRAIT(SURPLUS) | TRAIT(MISPLACED) | TRAIT(MOVING) | TRAIT(CHANGING))

bool count_begin(struct repair *r)
{
    const char *host = NULL;
    bool news = false;

    TOPOLOGY_FOREACH_NODE(n, &r->master->topology)
        depots_of(&r->depots, n);
    for (uint32_t i = 0; i < r->depots.count; i++) {
        struct depot *d = r->depots.all[i];

        d->now = (struct depot_tally){.heard = depot_is_up(d) && (!d->node->keeps_sets || keeper_hears(d->node))};
        if (d->now.heard)
            d->went_ms = 0;
    }
    drain_mark(r);
    for (uint32_t i = 0; i < r->depots.count; i++) {
        struct depot *d = r->depots.all[i];

        d->now.open = d->now.heard && depot_is_open(d);
        news |= (d->now.open && !d->last.open) || (d->now.draining && !d->last.draining);
        if (!depot_is_up(d))
            continue;
        r->round.many_hosts |= host != NULL && strcmp(host, d->node->addr.host) != 0;
        host = d->node->addr.host;
    }
    return news;
}

/* ---- a volume ---- */

void count_traits(struct census *c, unsigned traits)
{
    for (unsigned t = 0; traits >> t != 0; t++)
        c->with[t] += traits >> t & 1;
}

static void count_absent(struct repair *r, const struct condition *v, const struct surveyed_copy *c)
{
    struct depot *d = depots_at(&r->depots, c->url);

    if (d == NULL || v->full >= v->survey.wanted)
        return;
    d->now.to_drain += c->draining;
    if (c->folder_gone) {
        d->now.lost++;
        if (c->place > d->now.lost_place)
            d->now.lost_place = c->place;
    } else if (c->away_ms != 0) {
        d->now.absent++;
        d->now.lacking += v->full > 0;
        d->went_ms = c->away_ms;
    }
}

static void count_corrupt(struct repair *r, const struct condition *v, const struct surveyed_copy *c)
{
    struct reporter s = planner_speaker(r, &r->round.census.corrupt);
    const uint64_t *keys = c->report->corrupt_keys;
    char text[REPORT_KEYS_MAX * 24] = "";

    c->node->depot->now.corrupt += c->report->corrupt;
    r->round.census.corrupt_records += c->report->corrupt;
    for (size_t i = 0, n = 0; keys != NULL && i < REPORT_KEYS_MAX && keys[i] != 0; i++)
        n += (size_t)snprintf(text + n, sizeof text - n, "%s %02" PRIx64, i == 0 ? ": key" : ",", keys[i]);
    reportf(&s, "Volume %u has %u of them on %s%s.", v->survey.set.volume_id, c->report->corrupt, c->url, text);
}

static struct advice_command advice_to_accept(uint32_t volume_id, const char *server, const char *master)
{
    return advice_command("dfs volume accept %u %s -master %s", volume_id, server, master);
}

/* Of full members that are there and do not count.  Each may have files that the others lack, so an operator chooses. */
static bool say_choice(const struct condition *v, const char *master, const struct reporter *s)
{
    const struct surveyed_copy *best = NULL;
    uint32_t id = v->survey.set.volume_id;

    SURVEY_EACH(c, &v->survey)
        if (c->role == ROLE_FULL && c->replica != NULL && (c->restored || copy_is_lost(c)) &&
            (best == NULL || c->replica->size_bytes > best->replica->size_bytes))
            best = c;
    if (best == NULL)
        return false;
    reportf(s, "Volume %u on %s is %s, or go on with what this copy has: %s", id, best->url,
            best->restored ? "older than it was, as a backup would be. Start the servers of its other copies"
                           : "broken, and no sound copy is up. Mend the disks and restart the servers",
            advice_to_accept(id, best->url, master).text);
    return true;
}

/* Full members have missed no write, so any of them can serve.  False: at most one is away and may return. */
static bool say_any_will_do(const struct condition *v, const char *master, const struct reporter *s)
{
    const struct surveyed_copy *first = NULL, *last = NULL;
    uint32_t id = v->survey.set.volume_id;

    SURVEY_EACH(c, &v->survey) {
        if (c->role != ROLE_FULL || c->away_ms == 0 || copy_is_lost(c))
            continue;
        first = first != NULL ? first : c;
        last = c;
    }
    if (v->loose || first == last)
        return false;
    reportf(s,
            "Volume %u was last on %s, which is away. Start that server. %s has missed no write either, and can serve alone. If "
            "no replica will return, write the volume off: dfs volume accept %u none -master %s",
            id, last->url, first->url, id, master);
    return true;
}

static void say_unavailable(struct repair *r, const struct condition *v)
{
    struct reporter s = planner_speaker(r, &r->round.census.unavailable);
    const struct surveyed_copy *last = v->survey.copies, *old = NULL;
    uint32_t id = v->survey.set.volume_id;
    const char *fate = "which does not serve it", *unless = "If that is for good", *remedy = "write the volume off";
    const char *collection = collection_name_of(r->master, v->survey.collection);
    char of_collection[100] = "";

    if (say_choice(v, r->master->self, &s) || say_any_will_do(v, r->master->self, &s))
        return;
    SURVEY_EACH(c, &v->survey) {
        if (c->role == ROLE_FULL)
            last = copy_is_lost(c) && last->role == ROLE_FULL && !copy_is_lost(last) ? last : c;
        else if (!copy_is_lost(c) && (c->replica != NULL || (old == NULL && c->role == ROLE_AWAITED && c->node == NULL)))
            old = c;
    }
    if (old != NULL)
        remedy = old->node != NULL ? "go on with an older copy" : "start the server of an older copy, then";
    if (copy_is_lost(last)) {
        fate = last->folder_gone ? "which has lost the folder" : "where its files are broken";
    } else if (last->away_ms != 0) {
        fate = "which is away";
        unless = "Start that server. If it is gone for good";
    }
    if (collection != NULL && collection[0] != '\0')
        snprintf(of_collection, sizeof of_collection, " of collection '%.80s'", collection);
    reportf(&s, "Volume %u%s was last on %s, %s. %s, %s: %s", id, of_collection, last->url, fate, unless, remedy,
            advice_to_accept(id, old != NULL ? old->url : "none", r->master->self).text);
}

/* Neither server knows of the other, so neither relays.  A copy that VolumeCopy has brought is part of a move, and soon alone. */
static void say_doubled(struct repair *r, const struct condition *v)
{
    struct reporter s = planner_speaker(r, &r->round.census.doubled);
    const struct surveyed_copy *listed = NULL, *other = NULL;
    uint32_t id = v->survey.set.volume_id;

    if (!v->loose || v->survey.wanted != 1 || v->full < 2 || v->brought || v->foreign)
        return;
    SURVEY_EACH(c, &v->survey)
        if (copy_serves(c))
            *(topo_volume_names(v->survey.volume, c->node) ? &listed : &other) = c;
    if (listed != NULL && other != NULL)
        reportf(&s,
                "Volume %u has a second copy on %s: who asks there gets old files, and what is written there is not found. "
                "To have it set aside: %s",
                id, other->url, advice_to_accept(id, listed->url, r->master->self).text);
}

/* Returns how many of its records were replaced. */
static uint64_t count_copies(struct repair *r, const struct condition *v)
{
    uint64_t mended = 0;

    SURVEY_EACH(c, &v->survey) {
        if (copy_is_absent(c))
            count_absent(r, v, c);
        else if (c->node != NULL && c->role != ROLE_OUTSIDE)
            c->node->depot->now.to_drain += c->draining;
        if (c->node == NULL)
            continue;
        if (copy_fills(c)) {
            planner_book(v, c->node, c->report->done_bytes);
            r->round.done_bytes += min_u64(c->report->done_bytes, v->bytes);
        }
        if (copy_serves(c) && c->report->corrupt > 0)
            count_corrupt(r, v, c);
        c->node->depot->now.mended += c->report->mended;
        mended += c->report->mended;
    }
    if ((v->traits & TRAIT(UNAVAILABLE)) != 0 && r->round.census.unavailable.count < CENSUS_EXAMPLES_MAX)
        say_unavailable(r, v);
    say_doubled(r, v);
    return mended;
}

/* Returns whether the volume is whole, and yet awaits a copy. */
static bool count_awaited(struct census_server *first, const struct condition *v)
{
    bool any = false;

    SURVEY_EACH(c, &v->survey) {
        if (c->role != ROLE_AWAITED || c->heard || !v->survey.doubted || v->full < v->survey.wanted)
            continue;
        if (first->volumes == 0)
            snprintf(first->url, sizeof first->url, "%s", c->url);
        first->volumes += strcmp(first->url, c->url) == 0;
        any = true;
    }
    return any;
}

/* It is made, or the volume has changed so that it makes no sense any more. */
static bool move_is_over(const struct concern *c, const struct condition *v)
{
    const struct surveyed_copy *from = condition_copy_at(v, c->from);

    return from == NULL || !copy_serves(from) || (v->traits & (TRAIT(LACKING) | TRAIT(CORRUPT))) != 0 ||
           (c->asked == c->to && (v->traits & OUT_OF_SHAPE) == 0);
}

/* Returns the volume's traits, with those that only the planner knows of. */
static unsigned update_concern(struct repair *r, struct concern *c, const struct condition *v)
{
    unsigned traits = v->traits;

    if (c->to != NULL && (!r->balance.on || move_is_over(c, v)))
        c->from = c->to = NULL;
    if (c->to != NULL) {
        traits |= TRAIT(MOVING);
        r->round.census.balance_moves++;
    }
    if (c->asked != NULL && (loose_copy_watch(r, v) || (v->survey.changing && v->filling == 0))) {
        planner_book(v, c->asked, 0);
        traits |= TRAIT(FILLING);
    }
    if ((traits & TRAIT(LACKING)) == 0)
        c->lacking_ms = 0;
    else if (c->lacking_ms == 0)
        c->lacking_ms = planner_now_ms(r);
    if (!r->counted && (c->lacking_ms != 0 || v->brought)) /* the leader before may have known a reason to wait */
        c->held_ms = planner_now_ms(r);
    if ((traits & OUT_OF_SHAPE) == 0)
        c->held_ms = 0;
    if ((traits & TRAIT(FILLING)) == 0 && !(v->foreign && (traits & TRAIT(SURPLUS)) != 0))
        c->asked = NULL;
    if (c->touched || r->round.whole)
        c->rest_rounds = 0;
    c->touched = false;
    return traits;
}

static uint8_t urgency_of(const struct repair *r, const struct condition *v, unsigned traits)
{
    if (v->full < v->survey.wanted)
        return (uint8_t)min_u64(v->full, URGENCY_LEAST - 1);
    return (traits & OUT_OF_SHAPE) != 0 || (v->crowded && r->round.many_hosts) ? URGENCY_LEAST : URGENCY_NONE;
}

void count_volume(struct repair *r, uint32_t volume_id)
{
    struct concern *row = id_table_find(&r->docket, volume_id), c = {.volume_id = volume_id};
    struct condition v;

    if (planner_look(r, volume_id, &v)) {
        c = row != NULL ? *row : c;
        c.in_sums = count_copies(r, &v) > 0;
        c.in_sums |= count_awaited(&r->round.census.awaited, &v);
        c.traits = (uint16_t)update_concern(r, &c, &v);
        c.urgency = urgency_of(r, &v, c.traits);
        count_traits(&r->round.census, c.traits);
        if (v.survey.volume != NULL)
            gauges_add(&r->round.gauges, v.survey.volume, c.traits);
    } else if (v.survey.set.generation != 0) {
        r->round.deleted++;
        c.in_sums = true;
    }
    if (c.traits == 0 && c.urgency == URGENCY_NONE && !c.in_sums) {
        if (row != NULL)
            id_table_remove(&r->docket, volume_id);
    } else if ((row = id_table_get(&r->docket, volume_id, sizeof *row)) != NULL) {
        *row = c;
    } else {
        r->whole_ms = 0;
    }
}

/* ---- the servers ---- */

static void list_server(struct census_servers *list, const struct census_server *server)
{
    if (list->count++ < CENSUS_SERVERS_MAX)
        list->first[list->count - 1] = *server;
}

static void tell_absence(struct repair *r, struct depot *d)
{
    if (d->now.absent > 0 && !d->now.heard && !d->told.away) {
        planner_note(r, (struct event){EVENT_WENT, d->url, 0, d->now.absent, NULL});
        d->told.away = true;
        d->told.went_s = loop_wall_s(r->master->loop) - (planner_now_ms(r) - d->went_ms) / 1000;
    } else if (d->now.heard && d->told.away) {
        planner_note(r, (struct event){EVENT_BACK, d->url, 0, 0, NULL});
        d->told.away = false;
    }
    if (d->now.lost > 0 && d->now.lost_place != d->told.lost_place) {
        const char *uuid = group_agreed(r->master->group)->places[d->now.lost_place - 1].uuid;

        planner_note(r, (struct event){EVENT_FOLDER_LOST, d->url, 0, d->now.lost, uuid});
        d->told.lost_place = d->now.lost_place;
    }
    if (d->now.lacking > 0 && d->told.away) {
        struct census_server absent = {.volumes = d->now.lacking, .since_s = d->told.went_s};

        memcpy(absent.url, d->url, sizeof absent.url);
        list_server(&r->round.census.absent, &absent);
    }
}

/* A server counts from its start, and the numbers of a copy go with it. */
static void tell_records(struct repair *r, struct depot *d)
{
    if (!d->now.heard || !keeper_hears(d->node))
        return;
    if (d->now.corrupt > d->told.corrupt)
        planner_note(r, (struct event){EVENT_CORRUPT, d->url, 0, d->now.corrupt - d->told.corrupt, NULL});
    if (d->now.mended > d->told.mended) {
        planner_note(r, (struct event){EVENT_MENDED, d->url, 0, d->now.mended - d->told.mended, NULL});
        r->mended_records += d->now.mended - d->told.mended;
    }
    d->told.corrupt = d->now.corrupt;
    d->told.mended = d->now.mended;
}

static void tell_drain(struct repair *r, struct depot *d)
{
    struct census_server left;

    if (!d->now.draining) {
        d->told.drained = false;
        return;
    }
    left = drain_left(d);
    if (left.volumes > 0 || depot_is_up(d))
        list_server(&r->round.census.drained, &left);
    if (left.volumes == 0 && !d->told.drained && r->counted)
        planner_note(r, (struct event){EVENT_DRAINED, d->url, 0, 0, NULL});
    d->told.drained = left.volumes == 0;
}

/* One more server that goes later does not take the brake off. */
static void set_brake(struct repair *r, uint64_t last_went_ms)
{
    uint64_t delay_ms = r->master->options.repair_delay_ms;
    uint64_t window_ms = delay_ms > DEPOTS_TOGETHER_MS ? delay_ms : DEPOTS_TOGETHER_MS;
    uint32_t went = depots_mass_loss(&r->depots, last_went_ms, window_ms);

    if (went > 0)
        r->braked_ms = last_went_ms;
    else
        went = depots_mass_loss(&r->depots, r->braked_ms, window_ms);
    if (went == 0 || r->braked_ms <= r->hurry_ms || r->braked_ms + BRAKE_MS <= planner_now_ms(r))
        r->braked_ms = went = 0;
    r->round.census.braked_by = went;
}

void count_end(struct repair *r)
{
    uint32_t sets = group_agreed(r->master->group)->sets.rows.count;
    uint64_t last_went_ms = 0;

    for (uint32_t i = 0; i < r->depots.count; i++) {
        struct depot *d = r->depots.all[i];

        if (d->now.in == 0 || d->now.in != d->last.in || d->now.done_bytes != d->last.done_bytes)
            d->progress_ms = planner_now_ms(r);
        d->last = d->now;
        tell_absence(r, d);
        tell_records(r, d);
        tell_drain(r, d);
        if (d->went_ms > last_went_ms)
            last_went_ms = d->went_ms;
    }
    set_brake(r, last_went_ms);
    r->round.census.volumes = sets > r->round.deleted ? sets - r->round.deleted : 0;
    r->round.census.mended_records = r->mended_records;
}
