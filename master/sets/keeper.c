/* Whatever happens touches the volumes that it concerns.  Each of them is then surveyed and judged by what is so, not by what has
 * happened: no event can be missed, and a new leader begins by touching all. */
#include "master/sets/keeper.h"

#include <stdlib.h>

#include "master/assign/copy_calls.h"
#include "master/master.h"
#include "master/sets/attend.h"
#include "master/sets/changes.h"
#include "master/sets/listing.h"
#include "master/sets/news.h"
#include "master/sets/past.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define REVIEWS_A_STEP 512u
/* While lists of volumes stand in line: most of what is touched then is about to be touched again. */
#define REVIEWS_A_BUSY_STEP 64u
#define DROP_AGAIN_MS 10000u

/* ---- looking at a volume ---- */

static void relist(struct keeper *k, uint32_t volume_id)
{
    struct topo_volume *v = topology_find(k->topology, volume_id);

    if (v != NULL)
        topology_relist(k->topology, v);
}

struct drop {
    struct attendant *attendant;
    uint32_t volume_id;
};

static void on_dropped(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct drop *d = arg;
    struct attendant *a = d->attendant;

    (void)response;
    a->dropping = false;
    if (status == GRPC_OK) {
        topology_forget(a->keeper->topology, a->node, d->volume_id);
        ledger_resume(a->keeper);
    } else {
        a->drop_ms = loop_now_ms(a->keeper->loop) + DROP_AGAIN_MS;
        log_warning("cannot delete volume %u of a deleted collection at %s: %.*s", d->volume_id, a->node->url,
                    BYTES_SHOWN(message, 120));
    }
    free(d);
}

/* A foreign server takes no orders.  By its number, for the collection may have new volumes by now. */
static void drop_by_call(struct attendant *a, uint32_t volume_id)
{
    struct drop *d = !a->dropping && loop_now_ms(a->keeper->loop) >= a->drop_ms ? malloc(sizeof *d) : NULL;

    ledger_put_off(a->keeper, volume_id);
    if (d == NULL)
        return;
    *d = (struct drop){a, volume_id};
    a->dropping = copy_delete(a->node, a->keeper->loop, volume_id, on_dropped, d) == 0;
    if (!a->dropping)
        free(d);
}

static void give_order(const struct survey *s, const struct surveyed_copy *c, DfsPb__OrderKind kind)
{
    struct copy_note *note = ledger_copy(c->node->attendant, s->set.volume_id);

    if (c->foreign && kind == DFS_PB__ORDER_KIND__ORDER_DROP)
        drop_by_call(c->node->attendant, s->set.volume_id);
    if (note == NULL || (c->elsewhere && kind == DFS_PB__ORDER_KIND__ORDER_NONE))
        return;
    note->retiring &= kind != DFS_PB__ORDER_KIND__ORDER_NONE; /* it is needed after all */
    news_order(note, kind, note->report.generation > s->set.generation ? note->report.generation : s->set.generation);
}

static bool has_copy_at(const struct survey *s, const struct data_node *n)
{
    SURVEY_EACH(c, s)
        if (c->node == n)
            return true;
    return false;
}

static void tidy_notes(struct keeper *k, const struct survey *s)
{
    bool plain = s->count == s->wanted && agreed_set_count(&s->set, ROLE_FULL) == s->wanted;

    for (struct copy_note *c = ledger_copies(k, s->set.volume_id), *next; c != NULL; c = next) {
        next = c->next;
        c->brought &= !plain;
        if (copy_report_says_gone(&c->report) && c->attendant->place_count > 0 && !has_copy_at(s, c->attendant->node))
            ledger_forget_copy(c);
    }
}

static bool is_being_deleted(const struct keeper *k, const struct survey *s)
{
    const struct job *j = s->volume != NULL ? job_on_volume(&k->master->jobs, s->volume) : NULL;

    return j != NULL && j->kind->whole_collection;
}

static void act(struct keeper *k, const struct survey *s)
{
    struct verdict v;

    rules_judge(s, &v);
    if (v.again)
        ledger_put_off(k, s->set.volume_id);
    if (v.changes) {
        if (changes_add(k, s, &v) != 0)
            ledger_put_off(k, s->set.volume_id);
        return;
    }
    SURVEY_EACH(c, s)
        if (c->node != NULL)
            give_order(s, c, v.orders[c - s->copies]);
    tidy_notes(k, s);
}

static void note_deferred_outs(struct keeper *k, const struct survey *s)
{
    bool deferred = false;

    SURVEY_EACH(c, s) {
        if (!rules_defer_out(s, c))
            continue;
        deferred = true;
        past_note_stop(k, s->set.volume_id, c->place);
    }
    SURVEY_EACH(c, s)
        if (c->reported && c->replica != NULL && c->report->state == DFS_PB__COPY_STATE__COPY_SOUND)
            ledger_copy(c->node->attendant, s->set.volume_id)->out_deferred = deferred;
}

static void review(struct keeper *k, uint32_t volume_id)
{
    struct survey s;

    /* Of all that the leader notes, only a filling member's server bears on the listing. */
    if (agreed_sets_find(&k->agreed->sets, volume_id, &s.set) && agreed_set_count(&s.set, ROLE_FILLING) > 0)
        relist(k, volume_id);
    survey_take(k, volume_id, &s);
    past_find_witnesses(&s);
    note_deferred_outs(k, &s);
    if (is_being_deleted(k, &s))
        ledger_put_off(k, volume_id);
    else if (!s.changing)
        act(k, &s);
    if (k->watch.touched != NULL)
        k->watch.touched(k->watch.arg, volume_id);
}

static void on_work(void *arg)
{
    struct keeper *k = arg;
    uint32_t left = k->master->reception.bytes > 0 ? REVIEWS_A_BUSY_STEP : REVIEWS_A_STEP, id;

    for (; left > 0 && k->batch_count < CHANGES_BATCHES_MAX && (id = ledger_take_touched(k)) != 0; left--)
        review(k, id);
    changes_propose(k);
    news_send(k);
    if (left == 0)
        ledger_wake(k);
}

/* ---- what happens ---- */

static void on_copies(void *arg, uint32_t volume_id)
{
    ledger_touch(arg, volume_id);
}

static void relist_scanned(struct topo_volume *v, void *arg)
{
    topology_relist(arg, v);
}

/* What it said of the copy that it had before says nothing of this one. */
static void begin_to_fill(struct attendant *a, uint32_t volume_id)
{
    struct copy_note *c = ledger_copy(a, volume_id);

    if (c != NULL && copy_report_says_gone(&c->report))
        ledger_forget_copy(c);
    else if (c != NULL)
        c->retiring = false;
}

static void tell_change(struct keeper *k, const struct agreed_set *before, const struct agreed_set *after)
{
    for (const struct set_member *m = after->members; m < after->members + after->count; m++) {
        struct attendant *a = ledger_place(k, m->place)->owner;

        if (a != NULL && m->role == ROLE_FILLING && agreed_set_role(before, m->place) != ROLE_FILLING)
            begin_to_fill(a, after->volume_id);
        if (a != NULL)
            news_of_set(a, after->volume_id);
    }
    for (const struct copy_note *c = ledger_copies(k, after->volume_id); c != NULL; c = c->next)
        news_of_set(c->attendant, after->volume_id);
}

static void end_reign(struct keeper *k, const char *why)
{
    k->rules = false;
    k->reign = 0;
    loop_timer_cancel(&k->tick);
    changes_abandon(k);
    TOPOLOGY_FOREACH_NODE(n, k->topology)
        if (n->attendant != NULL)
            attend_dismiss(n->attendant, why);
    ledger_clear(k);
}

static void on_set(void *arg, const struct agreed_set *before, const struct agreed_set *after)
{
    struct keeper *k = arg;

    if (after == NULL) {
        end_reign(k, "this master has another log now");
        for (uint32_t cursor = 0; topology_scan(k->topology, &cursor, relist_scanned, k->topology);)
            continue;
        return;
    }
    if ((before->flags | after->flags) & (SET_WAS_STRICT | SET_IS_DELETED))
        relist(k, after->volume_id);
    if (!k->rules)
        return;
    ledger_index(k, before, after);
    ledger_touch(k, after->volume_id);
    tell_change(k, before, after);
}

/* False: not yet. */
static bool welcome(struct keeper *k, struct data_node *n)
{
    if (n->attendant == NULL && (n->attendant = malloc(sizeof *n->attendant)) != NULL)
        *n->attendant = (struct attendant){.keeper = k, .node = n};
    if (k->topology->nodes_up > 1)
        group_want_sets(k->group);
    return n->attendant != NULL && (!k->rules || attend_bind(n->attendant));
}

static void welcome_all(struct keeper *k)
{
    k->unbound = false;
    TOPOLOGY_FOREACH_NODE(n, k->topology)
        if (n->up && !welcome(k, n))
            k->unbound = true;
}

void keeper_server_changed(struct keeper *k, struct data_node *n)
{
    if (n->attendant != NULL)
        attend_dismiss(n->attendant, "the stream of this server's heartbeats has ended");
    if (k->reign != 0 && n->up && !welcome(k, n))
        k->unbound = true;
}

static void begin_to_rule(struct keeper *k)
{
    static const struct agreed_set none;
    struct agreed_set set = {0};

    k->rules = k->unbound = true;
    k->since_ms = k->ticked_ms = loop_now_ms(k->loop);
    while (agreed_sets_next(&k->agreed->sets, set.volume_id, &set)) {
        ledger_index(k, &none, &set);
        ledger_touch(k, set.volume_id);
    }
    loop_timer_set(&k->tick, LEDGER_TICK_MS);
}

void keeper_update(struct keeper *k)
{
    if (k->reign != k->master->reign) {
        end_reign(k, "this master leads no longer");
        k->reign = k->master->reign;
        k->unbound = true;
    }
    if (k->reign == 0)
        return;
    if (!k->rules && k->agreed->level >= LEVEL_SETS)
        begin_to_rule(k);
    if (k->unbound)
        welcome_all(k);
}

static void on_tick(void *arg)
{
    struct keeper *k = arg;
    uint64_t passed_ms = loop_now_ms(k->loop) - k->ticked_ms;
    uint64_t paused_ms = passed_ms > 2 * LEDGER_TICK_MS ? passed_ms - LEDGER_TICK_MS : 0;
    /* Servers whose first heartbeats stand in line cannot attend yet. */
    uint64_t excused_ms = k->master->reception.bytes > 0 ? passed_ms : paused_ms;

    k->ticked_ms += passed_ms;
    changes_retry(k);
    if (k->short_of_memory && k->batch_count == 0)
        end_reign(k, "this master is short of memory");
    keeper_update(k);
    TOPOLOGY_FOREACH_NODE(n, k->topology)
        if (n->attendant != NULL)
            attend_tick(n->attendant, paused_ms);
    for (uint32_t place = 1; place <= k->agreed->place_count; place++) {
        struct place_note *p = ledger_place(k, place);

        if (!(p->state & PLACE_FORFEIT))
            p->broken_ms = min_u64(p->broken_ms + excused_ms, k->ticked_ms);
        ledger_check_place(k, place);
    }
    ledger_resume(k);
    loop_timer_set(&k->tick, LEDGER_TICK_MS);
}

/* ---- start and end ---- */

int keeper_new(struct master_server *m, struct keeper **out)
{
    struct keeper *k = malloc(sizeof *k);
    struct place_note *notes = calloc(AGREED_PLACES_MAX, sizeof *notes); /* pages that stay untouched cost nothing */

    if (k == NULL || notes == NULL) {
        free(k);
        free(notes);
        return DFS_ENOMEM;
    }
    *k = (struct keeper){.master = m, .loop = m->loop, .group = m->group, .agreed = group_agreed(m->group),
                         .topology = &m->topology, .places = &m->grower.plans.places, .place_notes = notes};
    loop_timer_init(&k->work, k->loop, on_work, k);
    loop_timer_init(&k->tick, k->loop, on_tick, k);
    group_watch_sets(k->group, on_set, k);
    k->topology->sets = (struct topology_sets){listing_judge, on_copies, k};
    *out = k;
    return 0;
}

void keeper_free(struct keeper *k)
{
    if (k == NULL)
        return;
    end_reign(k, "this master stops");
    TOPOLOGY_FOREACH_NODE(n, k->topology) {
        free(n->attendant);
        n->attendant = NULL;
    }
    k->topology->sets = (struct topology_sets){0};
    group_watch_sets(k->group, NULL, NULL);
    loop_timer_release(&k->work);
    loop_timer_release(&k->tick);
    free(k->place_notes);
    free(k);
}
