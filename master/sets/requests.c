/* What others ask of the keeper: see keeper.h. */
#include "master/sets/changes.h"
#include "master/sets/keeper.h"
#include "master/sets/past.h"
#include "needle/check.h"
#include "needle/err.h"

void keeper_watch(struct keeper *k, const struct keeper_watch *w)
{
    k->watch = *w;
}

bool keeper_rules(const struct keeper *k)
{
    return k->rules;
}

bool keeper_at_rest(const struct keeper *k)
{
    return !k->unbound && k->touched.count == 0 && k->batch_count == 0;
}

uint32_t keeper_place(struct keeper *k, const struct data_node *n, uint32_t folder)
{
    return k->rules && n->attendant != NULL && folder < n->attendant->place_count ? n->attendant->places[folder] : 0;
}

uint64_t keeper_background_bytes_per_s(const struct data_node *n)
{
    return n->attendant != NULL ? n->attendant->background_bytes_per_s : 0;
}

static int survey_idle(struct keeper *k, uint32_t volume_id, struct survey *s)
{
    CHECK(k->rules);
    return !survey_take(k, volume_id, s) ? DFS_ENOTFOUND : s->changing ? DFS_EBUSY : 0;
}

static int ask(struct keeper *k, uint32_t volume_id, uint32_t place,
               int (*rule)(const struct survey *s, uint32_t place, struct verdict *out))
{
    struct survey s;
    struct verdict v;
    int rc = survey_idle(k, volume_id, &s);

    if (rc == 0)
        rc = rule(&s, place, &v);
    return rc == 0 && v.changes ? changes_add(k, &s, &v) : rc;
}

/* A server has one volume of a number, in whichever folder. */
static bool can_take(const struct attendant *a, const struct survey *s, uint32_t place)
{
    if (a == NULL || !keeper_hears(a->node) || refused_copies_find(&a->node->refused, s->set.volume_id) != NULL)
        return false;
    SURVEY_EACH(c, s)
        if (c->node == a->node && c->place != place && (c->role != ROLE_AWAITED || !c->missing))
            return false;
    return true;
}

int keeper_fill(struct keeper *k, uint32_t volume_id, uint32_t place)
{
    struct survey s;
    int rc = place != 0 && place <= k->agreed->place_count ? survey_idle(k, volume_id, &s) : DFS_ENOTFOUND;

    if (rc != 0)
        return rc;
    return can_take(ledger_place(k, place)->owner, &s, place) ? ask(k, volume_id, place, rules_fill) : DFS_EDENIED;
}

int keeper_retire(struct keeper *k, uint32_t volume_id, uint32_t place)
{
    int rc = ask(k, volume_id, place, rules_retire);
    const struct attendant *a = rc == 0 ? ledger_place(k, place)->owner : NULL;
    struct copy_note *c = a != NULL ? ledger_copy(a, volume_id) : NULL;

    if (c != NULL && !c->retiring) {
        c->retiring = true;
        ledger_touch(k, volume_id);
    }
    return rc;
}

int keeper_give_up(struct keeper *k, uint32_t volume_id, uint32_t place)
{
    return ask(k, volume_id, place, rules_give_up);
}

int keeper_accept(struct keeper *k, uint32_t volume_id, uint32_t place)
{
    int rc = ask(k, volume_id, place, rules_accept);

    if (rc == 0)
        past_forget(k, volume_id, place);
    return rc;
}

int keeper_write_off(struct keeper *k, uint32_t volume_id)
{
    struct survey s;
    struct verdict v;
    int rc = survey_idle(k, volume_id, &s);

    if (rc == 0)
        rc = rules_write_off(&s, &v);
    return rc == 0 && v.changes ? changes_add(k, &s, &v) : rc;
}
