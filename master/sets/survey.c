#include "master/sets/survey.h"

#include "master/master.h"
#include "master/sets/ledger.h"
#include "master/sets/past.h"
#include "master/topology/volume_layout.h"

/* The place of the server's copy; 0 = not known. */
static uint32_t place_of(const struct attendant *a, const struct copy_note *note, const struct replica *r)
{
    if (a == NULL || a->place_count == 0)
        return 0;
    if (r != NULL && r->located && (note == NULL || copy_report_says_gone(&note->report)))
        return a->places[r->disk_id < a->place_count ? r->disk_id : 0];
    if (note != NULL)
        return a->places[note->folder < a->place_count ? note->folder : 0];
    return a->place_count == 1 ? a->places[0] : 0;
}

static void add_what_it_says(struct survey *s, struct surveyed_copy *c, const struct attendant *a)
{
    const struct copy_note *note = ledger_copy(a, s->set.volume_id);
    const struct replica *r = s->volume != NULL ? topo_volume_replica(s->volume, a->node) : NULL;
    uint32_t place = place_of(a, note, r);

    c->node = a->node;
    c->reports_needs_out = a->reports_needs_out;
    c->settled = a->keeper->ticked_ms > a->node->up_ms + (a->keeper->master->options.pulse_s + 1) * 1000ull;
    if (place != c->place && place != 0 && (r != NULL || note == NULL || !copy_report_says_gone(&note->report))) {
        c->elsewhere = true;
        return;
    }
    c->replica = r;
    c->missing &= r == NULL;
    c->brought = c->foreign && r != NULL && r->came_late;
    if (note == NULL)
        return;
    c->report = &note->report;
    c->reported = true;
    c->retiring = note->retiring;
    c->brought = note->brought;
    c->out_deferred = note->out_deferred;
    c->returned = past_was_stopped(a->keeper, s->set.volume_id, c->place);
    s->doubted &= !(note->witness && c->role == ROLE_FULL);
}

static void add_copy(struct keeper *k, struct survey *s, uint32_t place, enum copy_role role)
{
    static const struct copy_report no_report;
    const struct place_note *p = ledger_place(k, place);
    unsigned state = ledger_place_state(k, place);
    struct surveyed_copy *c = &s->copies[s->count++];

    *c = (struct surveyed_copy){
        .place = place,
        .role = role,
        .url = k->agreed->places[place - 1].server,
        .report = &no_report,
        .heard = state & PLACE_HEARD,
        .foreign = state & PLACE_FOREIGN,
        .missing = state & PLACE_NAMED_ALL,
        .folder_gone = state & PLACE_GONE,
        .draining = state & PLACE_OUT_OF_USE,
        .forfeit = state & PLACE_FORFEIT,
        .stopped = state & PLACE_STOPPED,
    };
    if (!c->heard)
        c->away_ms = p->state & PLACE_HEARD ? loop_now_ms(k->loop) : p->away_ms;
    if (p->owner != NULL)
        add_what_it_says(s, c, p->owner);
}

const struct surveyed_copy *survey_copy(const struct survey *s, uint32_t place)
{
    SURVEY_EACH(c, s)
        if (c->place == place)
            return c;
    return NULL;
}

bool survey_has_expired(const struct survey *s)
{
    SURVEY_EACH(c, s)
        if (c->role == ROLE_FULL && !(c->heard && c->missing && c->reported && c->report->state == DFS_PB__COPY_STATE__COPY_SOUND))
            return false;
    return s->expires && s->volume == NULL;
}

static void add_if_outside(struct keeper *k, struct survey *s, uint32_t place)
{
    if (place == 0)
        s->partial = true;
    else if (survey_copy(s, place) == NULL && s->count < SURVEY_COPIES_MAX)
        add_copy(k, s, place, ROLE_OUTSIDE);
}

static void add_those_outside(struct keeper *k, struct survey *s)
{
    uint32_t id = s->set.volume_id;

    for (uint32_t i = 0; s->volume != NULL && i < s->volume->replica_count; i++) {
        const struct replica *r = &s->volume->replicas[i];
        const struct attendant *a = r->node->attendant;

        add_if_outside(k, s, place_of(a, a != NULL ? ledger_copy(a, id) : NULL, r));
    }
    for (const struct copy_note *c = ledger_copies(k, id); c != NULL; c = c->next)
        if (!copy_report_says_gone(&c->report) && refused_copies_find(&c->attendant->node->refused, id) == NULL)
            add_if_outside(k, s, place_of(c->attendant, c, NULL));
}

/* What the volume is, its full members say; without a set, any copy. */
static bool is_described(const struct survey *s)
{
    SURVEY_EACH(c, s)
        if (c->role == ROLE_FULL && c->replica != NULL && !(s->set.flags & SET_IS_DELETED))
            return true;
    return s->count == 0;
}

static void describe(struct survey *s)
{
    const struct volume_layout *l = s->volume->layout;

    s->collection = agreed_collection(l->collection);
    s->replication = replica_placement_to_byte(l->placement);
    s->expires = ttl_to_u32(l->ttl) != 0;
}

/* Another volume has its number: none of its copies is ours to fill, to set aside or to drop. */
static void disown(struct survey *s)
{
    s->volume = NULL;
    for (struct surveyed_copy *c = s->copies; c < s->copies + s->count; c++) {
        c->heard &= c->replica == NULL;
        c->replica = NULL;
    }
}

/* A sister that is here gives a backup what it lacks: a full one by the check, an awaited one by its fill. */
static void mark_restored(struct keeper *k, struct survey *s)
{
    bool full_away = false, other_away = false, other_here = false;

    SURVEY_EACH(c, s) {
        bool here = c->heard && c->replica != NULL;

        if (c->role == ROLE_OUTSIDE || (c->role == ROLE_FULL && past_went_back(k, s->set.volume_id, c)))
            continue;
        if (c->role == ROLE_FULL && here)
            return;
        full_away |= c->role == ROLE_FULL;
        other_away |= c->role == ROLE_AWAITED && !here;
        other_here |= here;
    }
    for (struct surveyed_copy *c = s->copies; c < s->copies + s->count; c++)
        c->restored = (full_away || (other_away && !other_here)) && c->role == ROLE_FULL && past_went_back(k, s->set.volume_id, c);
}

bool survey_take(struct keeper *k, uint32_t volume_id, struct survey *out)
{
    const struct volume_note *note = id_table_find(&k->volumes, volume_id);
    bool found = agreed_sets_find(&k->agreed->sets, volume_id, &out->set);

    out->volume = topology_find(k->topology, volume_id);
    out->collection = out->set.collection;
    out->replication = out->set.replication;
    out->expires = out->set.flags & SET_EXPIRES;
    out->changing = note != NULL && note->changing;
    out->being_made = agreed_plan(k->agreed, volume_id) != NULL;
    out->partial = false;
    out->doubted = !(out->set.flags & SET_IS_LOOSE) && agreed_copies(out->replication) > 1;
    out->count = 0;
    for (uint32_t i = 0; i < out->set.count; i++)
        add_copy(k, out, out->set.members[i].place, out->set.members[i].role);
    if (out->volume != NULL && is_described(out)) {
        describe(out);
        add_those_outside(k, out);
    } else if (out->volume == NULL || agreed_collection(out->volume->layout->collection) == out->collection) {
        add_those_outside(k, out);
    } else {
        disown(out);
    }
    out->wanted = agreed_copies(out->replication);
    if (!(out->set.flags & SET_IS_LOOSE))
        mark_restored(k, out);
    return found && !(out->set.flags & SET_IS_DELETED);
}
