#include "master/sets/past.h"

/* A cut reaches the disk with the next checkpoint, a minute later.  The one before it may be a month older, so what tells a backup
 * from a crash is how long the server has lived with a cut, not how far it has fallen back. */
#define SAVED_AFTER_MS 300000u

struct heard_cut {
    uint64_t ns, heard_ms;
};

struct past {
    uint32_t volume_id, generation;
    uint64_t saved_ns;
    struct heard_cut next, last; /* the oldest that may not be saved yet, and the newest */
    bool went_back;              /* kept, since it is sent the newest set, and a sole member agrees with itself */
    bool was_stopped;            /* in this generation, and stayed a member */
};

static void follow_cuts(struct past *p, struct heard_cut now)
{
    if (now.ns < p->last.ns) /* those were lost */
        p->next = p->last = now;
    if (now.heard_ms >= p->next.heard_ms + SAVED_AFTER_MS) {
        uint64_t ripe_ns = now.heard_ms >= p->last.heard_ms + SAVED_AFTER_MS ? p->last.ns : p->next.ns;

        if (ripe_ns > p->saved_ns)
            p->saved_ns = ripe_ns;
        p->next = now;
    }
    if (now.ns > p->last.ns)
        p->last = now;
}

void past_note(struct copy_note *c)
{
    const struct attendant *a = c->attendant;
    const struct copy_report *r = &c->report;
    struct keeper *k = a->keeper;
    bool sound = r->state == DFS_PB__COPY_STATE__COPY_SOUND;
    struct agreed_set set;
    struct past *p;

    c->witness &= sound || r->state == DFS_PB__COPY_STATE__COPY_DIFFERS;
    if (!k->rules || c->folder >= a->place_count || !agreed_sets_find(&k->agreed->sets, c->volume_id, &set))
        return;
    if ((set.flags & (SET_IS_LOOSE | SET_IS_DELETED)) || agreed_set_role(&set, a->places[c->folder]) != ROLE_FULL) {
        past_forget(k, c->volume_id, a->places[c->folder]);
        return;
    }
    p = id_table_get(&ledger_place(k, a->places[c->folder])->pasts, c->volume_id, sizeof *p);
    if (p == NULL)
        return;
    p->went_back |= (r->generation != 0 && r->generation < p->generation) || (sound && r->agreed_ns < p->saved_ns);
    p->was_stopped &= r->generation == p->generation;
    p->generation = r->generation;
    if (sound && r->generation == set.generation && agreed_set_count(&set, ROLE_FULL) > 1) { /* compared with its sisters */
        p->went_back = false;
        p->saved_ns = min_u64(p->saved_ns, r->agreed_ns);
    }
    follow_cuts(p, (struct heard_cut){r->agreed_ns, a->beat_ms});
}

void past_find_witnesses(const struct survey *s)
{
    if (agreed_set_count(&s->set, ROLE_FULL) < s->set.count)
        return;
    SURVEY_EACH(c, s)
        if (c->role == ROLE_FULL && c->reported && c->report->state == DFS_PB__COPY_STATE__COPY_SOUND &&
            c->report->generation == s->set.generation)
            ledger_copy(c->node->attendant, s->set.volume_id)->witness = true;
}

bool past_went_back(struct keeper *k, uint32_t volume_id, const struct surveyed_copy *c)
{
    const struct past *p = id_table_find(&ledger_place(k, c->place)->pasts, volume_id);

    return p != NULL && c->reported && (p->went_back || (c->replica != NULL && c->report->agreed_ns < p->saved_ns));
}

void past_note_stop(struct keeper *k, uint32_t volume_id, uint32_t place)
{
    struct past *p = id_table_find(&ledger_place(k, place)->pasts, volume_id);

    if (p != NULL)
        p->was_stopped = true;
}

bool past_was_stopped(struct keeper *k, uint32_t volume_id, uint32_t place)
{
    const struct past *p = id_table_find(&ledger_place(k, place)->pasts, volume_id);

    return p != NULL && p->was_stopped;
}

void past_forget(struct keeper *k, uint32_t volume_id, uint32_t place)
{
    struct id_table *pasts = &ledger_place(k, place)->pasts;

    if (id_table_find(pasts, volume_id) != NULL)
        id_table_remove(pasts, volume_id);
}
