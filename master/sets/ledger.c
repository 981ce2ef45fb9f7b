#include "master/sets/ledger.h"

#include <stdlib.h>
#include <string.h>

#include "master/sets/news.h"
#include "needle/check.h"
#include "needle/order.h"

#define WHY_BYTES_MAX 300u
#define COPIES_MAX (3ull * TOPOLOGY_VOLUMES_MAX)
#define BLOCK_IDS 32u

struct touched_block {
    uint32_t number; /* volume id / BLOCK_IDS + 1 */
    uint32_t bits;
};

/* ---- lists of ids ---- */

bool id_list_add(struct id_list *l, uint32_t id)
{
    if (l->count == l->cap) {
        uint32_t cap = l->cap + l->cap / 2 + 8, *ids = reallocarray(l->ids, cap, sizeof *ids);

        if (ids == NULL)
            return false;
        l->ids = ids;
        l->cap = cap;
    }
    l->ids[l->count++] = id;
    return true;
}

static void id_list_remove(struct id_list *l, uint32_t id)
{
    for (uint32_t i = l->count; i-- > 0;) {
        if (l->ids[i] == id) {
            l->ids[i] = l->ids[--l->count];
            return;
        }
    }
}

void id_list_tidy(struct id_list *l)
{
    uint32_t kept = 1;

    if (l->count == 0)
        return;
    qsort(l->ids, l->count, sizeof *l->ids, order_by_u32);
    for (uint32_t i = 1; i < l->count; i++)
        if (l->ids[i] != l->ids[kept - 1])
            l->ids[kept++] = l->ids[i];
    l->count = kept;
}

uint32_t id_list_position(const struct id_list *l, uint32_t id)
{
    const uint32_t *found = bsearch(&id, l->ids, l->count, sizeof id, order_by_u32);

    CHECK(found != NULL);
    return (uint32_t)(found - l->ids);
}

void id_list_release(struct id_list *l)
{
    free(l->ids);
    *l = (struct id_list){0};
}

/* ---- volumes ---- */

void ledger_wake(struct keeper *k)
{
    if (!loop_timer_pending(&k->work))
        loop_timer_set(&k->work, 0);
}

struct volume_note *ledger_volume(struct keeper *k, uint32_t volume_id)
{
    struct volume_note *v = id_table_get(&k->volumes, volume_id, sizeof *v);

    k->short_of_memory |= v == NULL;
    return v;
}

static void drop_if_blank(struct keeper *k, const struct volume_note *v)
{
    if (!v->put_off && !v->changing && v->copies == NULL)
        id_table_remove(&k->volumes, v->id);
}

void ledger_touch(struct keeper *k, uint32_t volume_id)
{
    struct touched_block *b;

    if (!k->rules)
        return;
    b = id_table_get(&k->touched, volume_id / BLOCK_IDS + 1, sizeof *b);
    if (b == NULL || (b->bits == 0 && !id_list_add(&k->blocks, b->number)))
        k->short_of_memory = true;
    else
        b->bits |= 1u << volume_id % BLOCK_IDS;
    ledger_wake(k);
}

void ledger_put_off(struct keeper *k, uint32_t volume_id)
{
    struct volume_note *v = ledger_volume(k, volume_id);

    if (v == NULL || v->put_off)
        return;
    v->put_off = id_list_add(&k->put_off, volume_id);
    k->short_of_memory |= !v->put_off;
}

/* The newest first: a new volume does not wait behind the million of a takeover. */
uint32_t ledger_take_touched(struct keeper *k)
{
    struct touched_block *b;
    const struct volume_note *v;
    uint32_t id;

    if (k->blocks.count == 0) {
        id_list_release(&k->blocks);
        return 0;
    }
    b = id_table_find(&k->touched, k->blocks.ids[k->blocks.count - 1]);
    id = (b->number - 1) * BLOCK_IDS + (uint32_t)__builtin_ctz(b->bits);
    b->bits &= b->bits - 1;
    if (b->bits == 0)
        id_table_remove(&k->touched, k->blocks.ids[--k->blocks.count]);
    v = id_table_find(&k->volumes, id);
    if (v != NULL)
        drop_if_blank(k, v);
    return id;
}

void ledger_resume(struct keeper *k)
{
    for (uint32_t i = 0; i < k->put_off.count; i++) {
        struct volume_note *v = id_table_find(&k->volumes, k->put_off.ids[i]);

        v->put_off = false;
        ledger_touch(k, v->id);
    }
    id_list_release(&k->put_off);
}

/* ---- copies ---- */

struct copy_note *ledger_copies(const struct keeper *k, uint32_t volume_id)
{
    const struct volume_note *v = id_table_find(&k->volumes, volume_id);

    return v != NULL ? v->copies : NULL;
}

struct copy_note *ledger_copy(const struct attendant *a, uint32_t volume_id)
{
    struct copy_note *c = ledger_copies(a->keeper, volume_id);

    while (c != NULL && c->attendant != a)
        c = c->next;
    return c;
}

static struct copy_note *new_copy(struct attendant *a, uint32_t volume_id)
{
    struct volume_note *v = a->keeper->copy_count < COPIES_MAX ? ledger_volume(a->keeper, volume_id) : NULL;
    struct copy_note *c = v != NULL ? malloc(sizeof *c) : NULL;

    if (c == NULL)
        return NULL;
    *c = (struct copy_note){.next = v->copies, .attendant = a, .volume_id = volume_id};
    v->copies = c;
    LIST_INSERT_HEAD(&a->notes, c, entry);
    a->keeper->copy_count++;
    return c;
}

static void release_report(struct copy_report *r)
{
    free(r->why);
    free(r->corrupt_keys);
}

bool ledger_report(struct attendant *a, const DfsPb__CopyReport *r)
{
    struct copy_note *c = ledger_copy(a, r->volume_id);

    if (c == NULL && (c = new_copy(a, r->volume_id)) == NULL)
        return false;
    release_report(&c->report);
    c->folder = (uint8_t)r->folder;
    c->brought |= r->state == DFS_PB__COPY_STATE__COPY_BROUGHT;
    c->out_deferred &= r->state == DFS_PB__COPY_STATE__COPY_SOUND || r->state == DFS_PB__COPY_STATE__COPY_DELETED;
    c->report = (struct copy_report){
        .generation = r->generation,
        .state = r->state,
        .needs_out = r->needs_out != 0,
        .disk_failed = r->disk_failed,
        .stalled = r->stalled,
        .corrupt = r->corrupt,
        .mended = r->mended,
        .done_bytes = r->done_bytes,
        .total_bytes = r->total_bytes,
        .agreed_ns = r->agreed_ns,
        .scrubbed_s = r->scrubbed_s,
        .why = r->why[0] != '\0' ? strndup(r->why, WHY_BYTES_MAX) : NULL,
        .corrupt_keys = r->n_corrupt_keys > 0 ? calloc(REPORT_KEYS_MAX, sizeof(uint64_t)) : NULL,
    };
    if (c->report.corrupt_keys != NULL)
        memcpy(c->report.corrupt_keys, r->corrupt_keys, min_u64(r->n_corrupt_keys, REPORT_KEYS_MAX) * sizeof(uint64_t));
    ledger_touch(a->keeper, r->volume_id);
    return true;
}

void ledger_forget_copy(struct copy_note *c)
{
    struct keeper *k = c->attendant->keeper;
    struct volume_note *v = id_table_find(&k->volumes, c->volume_id);
    struct copy_note **at = &v->copies;

    while (*at != c)
        at = &(*at)->next;
    *at = c->next;
    ledger_touch(k, c->volume_id);
    drop_if_blank(k, v);
    LIST_REMOVE(c, entry);
    k->copy_count--;
    release_report(&c->report);
    free(c);
}

/* ---- places ---- */

struct place_note *ledger_place(struct keeper *k, uint32_t place)
{
    CHECK(place != 0 && place <= AGREED_PLACES_MAX);
    while (k->place_count < place)
        k->place_notes[k->place_count++] =
            (struct place_note){.promised_ms = k->since_ms + LEDGER_PROMISE_MS, .broken_ms = k->since_ms, .away_ms = k->since_ms};
    return &k->place_notes[place - 1];
}

/* Silence is measured up to the last tick, which forgives the time that this process stood still. */
bool keeper_hears(const struct data_node *n)
{
    const struct attendant *a = n->attendant;

    return a != NULL && a->stream != NULL && a->listed && a->place_count > 0 && !a->leaving && !a->silent &&
           a->keeper->ticked_ms < a->beat_ms + LEDGER_UNHEARD_MS;
}

static bool is_forfeit(const struct keeper *k, const struct place_note *p)
{
    const struct attendant *a = p->owner;

    if (p->left)
        return true;
    if (loop_now_ms(k->loop) < p->promised_ms)
        return false;
    if (a == NULL || a->stream == NULL)
        return k->ticked_ms >= p->broken_ms + LEDGER_PROMISE_MS;
    return a->silent || k->ticked_ms >= a->beat_ms + LEDGER_LOST_MS;
}

static bool is_gone(struct keeper *k, const struct agreed_place *place)
{
    const struct data_node *n = topology_node_at(k->topology, bytes_str(place->server));

    return n != NULL && n->attendant != NULL && n->attendant->place_count > 0 &&
           topology_uuid_owner(k->topology, NULL, bytes_str(place->uuid)) == NULL;
}

unsigned ledger_place_state(struct keeper *k, uint32_t place)
{
    const struct place_note *p = ledger_place(k, place);
    const struct agreed_place *agreed = &k->agreed->places[place - 1];
    const struct data_node *n = p->owner != NULL ? p->owner->node : NULL;
    unsigned state = agreed->use != PLACE_IN_USE ? PLACE_OUT_OF_USE : 0;

    if (n == NULL)
        return state | (is_forfeit(k, p) ? PLACE_FORFEIT | PLACE_STOPPED : 0) | (is_gone(k, agreed) ? PLACE_GONE : 0);
    state |= PLACE_UP | (!n->named_all || n->loading || p->owner->leaving ? 0 : PLACE_NAMED_ALL);
    if (!n->keeps_sets)
        return state | PLACE_FOREIGN | PLACE_HEARD;
    if (p->owner->leaving && is_forfeit(k, p))
        state |= PLACE_STOPPED;
    return state | (keeper_hears(n) ? PLACE_HEARD : is_forfeit(k, p) ? PLACE_FORFEIT : 0);
}

void ledger_check_place(struct keeper *k, uint32_t place)
{
    struct place_note *p = ledger_place(k, place);
    unsigned state = ledger_place_state(k, place);

    if (state == p->state)
        return;
    if (p->state & PLACE_HEARD)
        p->away_ms = loop_now_ms(k->loop);
    if ((state ^ p->state) & PLACE_STOPPED)
        news_of_place(k, place);
    p->state = (uint8_t)state;
    for (uint32_t i = 0; i < p->volumes.count; i++)
        ledger_touch(k, p->volumes.ids[i]);
    if (p->owner == NULL || p->owner->places[0] != place)
        return;
    for (uint32_t i = 0; i < p->owner->node->volume_count; i++)
        ledger_touch(k, p->owner->node->volumes[i]->id);
    for (const struct copy_note *c = LIST_FIRST(&p->owner->notes); c != NULL; c = LIST_NEXT(c, entry))
        ledger_touch(k, c->volume_id);
}

void ledger_check_server(struct attendant *a)
{
    for (uint32_t i = 0; a->keeper->rules && i < a->place_count; i++)
        ledger_check_place(a->keeper, a->places[i]);
}

void ledger_index(struct keeper *k, const struct agreed_set *before, const struct agreed_set *after)
{
    for (uint32_t i = 0; i < before->count; i++)
        if (agreed_set_role(after, before->members[i].place) == ROLE_OUTSIDE)
            id_list_remove(&ledger_place(k, before->members[i].place)->volumes, after->volume_id);
    for (uint32_t i = 0; i < after->count; i++)
        if (agreed_set_role(before, after->members[i].place) == ROLE_OUTSIDE)
            k->short_of_memory |= !id_list_add(&ledger_place(k, after->members[i].place)->volumes, after->volume_id);
}

void ledger_clear(struct keeper *k)
{
    CHECK(k->copy_count == 0);
    while (k->place_count > 0) {
        struct place_note *p = &k->place_notes[--k->place_count];

        id_list_release(&p->volumes);
        id_table_release(&p->pasts);
    }
    id_table_release(&k->volumes);
    id_table_release(&k->touched);
    id_list_release(&k->blocks);
    id_list_release(&k->put_off);
    k->short_of_memory = false;
}
