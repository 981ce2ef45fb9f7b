#include "master/sets/news.h"

#include <stdlib.h>

#include "master/heartbeat/greeting.h"
#include "master/topology/volume_layout.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/pb_text.h"
#include "net/sys/clock.h"

/* ---- one message ---- */

struct set_part {
    DfsPb__ReplicaSet set;
    DfsPb__VolumeKind kind;
    uint32_t members[AGREED_MEMBERS_MAX]; /* the full ones, then those that fill: places at first, then indexes */
};

struct letter {
    DfsPb__SetNews news;
    struct id_list places;
    bool failed;
};

/* Pointers to `count` zeroed elements, which lie behind them in the same allocation. */
static void *new_array(struct letter *l, size_t count, size_t element_bytes)
{
    void **array = count > 0 ? calloc(count, sizeof *array + element_bytes) : NULL;

    l->failed |= count > 0 && array == NULL;
    for (size_t i = 0; array != NULL && i < count; i++)
        array[i] = (char *)(array + count) + i * element_bytes;
    return array;
}

static size_t add_members(struct letter *l, const struct agreed_set *set, enum copy_role role, uint32_t *out)
{
    size_t count = 0;

    for (uint32_t i = 0; i < set->count && !(set->flags & SET_IS_DELETED); i++) {
        if (set->members[i].role != role)
            continue;
        out[count++] = set->members[i].place;
        l->failed |= !id_list_add(&l->places, set->members[i].place);
    }
    return count;
}

static void add_set(struct keeper *k, struct letter *l, const struct agreed_set *set)
{
    struct set_part *p = CONTAINER_OF(l->news.sets[l->news.n_sets], struct set_part, set);
    const struct topo_volume *v = topology_find(k->topology, set->volume_id);

    l->news.n_sets++;
    dfs_pb__replica_set__init(&p->set);
    p->set.volume_id = set->volume_id;
    p->set.generation = set->generation;
    p->set.loose = (set->flags & SET_IS_LOOSE) != 0;
    p->set.awaits = agreed_set_count(set, ROLE_AWAITED) > 0;
    p->set.full = p->members;
    p->set.n_full = add_members(l, set, ROLE_FULL, p->set.full);
    if (p->set.loose && (set->flags & SET_WAS_STRICT) && set->replication != 0) /* latecomers get no writes, so they must relay */
        p->set.n_full = min_u64(p->set.n_full, agreed_copies(set->replication));
    p->set.filling = p->members + p->set.n_full;
    p->set.n_filling = add_members(l, set, ROLE_FILLING, p->set.filling);
    if (p->set.n_filling == 0 || v == NULL || topo_volume_named(v) == 0)
        return;
    dfs_pb__volume_kind__init(&p->kind);
    p->kind.collection = v->layout->collection;
    p->kind.replica_placement = set->replication;
    p->kind.ttl = ttl_to_u32(v->layout->ttl);
    p->kind.version = v->version;
    p->set.kind = &p->kind;
}

static void describe_place(struct keeper *k, uint32_t number, DfsPb__Place *out)
{
    const struct agreed_place *place = &k->agreed->places[number - 1];
    struct data_node *n = topology_node_at(k->topology, bytes_str(place->server));

    dfs_pb__place__init(out);
    out->uuid = pb_text(place->uuid);
    out->url = pb_text(place->server);
    out->stopped = k->rules && (ledger_place_state(k, number) & PLACE_STOPPED) != 0;
    if (n == NULL || !(n->up || n->away))
        return;
    out->public_url = n->public_url;
    out->grpc_port = n->addr.grpc_port;
    out->foreign = !n->keeps_sets;
}

static void add_places(struct keeper *k, struct letter *l)
{
    id_list_tidy(&l->places);
    l->news.places = new_array(l, l->places.count, sizeof(DfsPb__Place));
    if (l->failed)
        return;
    for (; l->news.n_places < l->places.count; l->news.n_places++)
        describe_place(k, l->places.ids[l->news.n_places], l->news.places[l->news.n_places]);
    for (size_t i = 0; i < l->news.n_sets; i++) {
        DfsPb__ReplicaSet *set = l->news.sets[i];

        for (size_t at = 0; at < set->n_full + set->n_filling; at++)
            set->full[at] = id_list_position(&l->places, set->full[at]);
    }
}

/* Adds those of the sets that servers keep, and releases the letter. */
static int send_letter(struct keeper *k, struct letter *l, const uint32_t *volume_ids, uint32_t count, struct grpc_call *call)
{
    struct agreed_set set;
    int rc;

    l->news.sets = new_array(l, count, sizeof(struct set_part));
    for (uint32_t i = 0; !l->failed && i < count; i++)
        if (agreed_sets_find(&k->agreed->sets, volume_ids[i], &set) && (set.flags & SET_IS_TOLD))
            add_set(k, l, &set);
    add_places(k, l);
    rc = l->failed ? DFS_ENOMEM : grpc_call_send(call, &l->news.base);
    free(l->news.sets);
    free(l->news.places);
    free(l->news.orders);
    id_list_release(&l->places);
    return rc;
}

void news_reply(struct keeper *k, struct grpc_call *call, const struct id_list *volume_ids)
{
    struct letter l = {.news = DFS_PB__SET_NEWS__INIT};

    grpc_call_finish(call, grpc_status_from_err(send_letter(k, &l, volume_ids->ids, volume_ids->count, call)), NULL);
}

/* ---- what is due ---- */

void news_wake(struct attendant *a)
{
    if (a->stream == NULL || a->due)
        return;
    a->due = true;
    SLIST_INSERT_HEAD(&a->keeper->due, a, next_due);
    ledger_wake(a->keeper);
}

static void queue(struct attendant *a, struct id_list *l, uint32_t id)
{
    if (a->stream != NULL && (l->count == 0 || l->ids[l->count - 1] != id))
        a->overflowed |= !id_list_add(l, id);
    news_wake(a);
}

static bool is_member(const struct attendant *a, const struct agreed_set *set)
{
    for (uint32_t i = 0; i < a->place_count; i++)
        if (agreed_set_role(set, a->places[i]) <= ROLE_FILLING)
            return true;
    return false;
}

/* A copy without a set that is put beside a loose or a deleted one may become a member, and is not told that it is none. */
static bool concerns(const struct attendant *a, const struct copy_note *c, const struct agreed_set *set)
{
    if (c != NULL && (c->report.generation >= set->generation || c->report.state == DFS_PB__COPY_STATE__COPY_DELETED))
        return false;
    if (is_member(a, set) && !(set->flags & SET_IS_DELETED))
        return true;
    return c != NULL && (c->report.generation != 0 || c->retiring || !(set->flags & (SET_IS_LOOSE | SET_IS_DELETED)));
}

void news_of_set(struct attendant *a, uint32_t volume_id)
{
    struct agreed_set set;

    if (a->briefed && agreed_sets_find(&a->keeper->agreed->sets, volume_id, &set) && (set.flags & SET_IS_TOLD) &&
        concerns(a, ledger_copy(a, volume_id), &set))
        queue(a, &a->sets, volume_id);
}

void news_order(struct copy_note *c, DfsPb__OrderKind kind, uint32_t generation)
{
    if (c->order == kind && c->order_generation == generation)
        return;
    c->order = (uint8_t)kind;
    c->order_generation = generation;
    if (kind == DFS_PB__ORDER_KIND__ORDER_NONE)
        return;
    news_of_set(c->attendant, c->volume_id);
    queue(c->attendant, &c->attendant->orders, c->volume_id);
}

void news_of_place(struct keeper *k, uint32_t place)
{
    const struct id_list *volumes = &ledger_place(k, place)->volumes;

    for (uint32_t i = 0; i < volumes->count; i++)
        for (struct copy_note *c = ledger_copies(k, volumes->ids[i]); c != NULL; c = c->next)
            queue(c->attendant, &c->attendant->moved, place);
}

void news_of_server(struct attendant *a)
{
    for (uint32_t i = 0; i < a->place_count; i++)
        news_of_place(a->keeper, a->places[i]);
}

/* Addresses may have changed while it was away, and no generation with them. */
static void brief(struct attendant *a)
{
    struct agreed_set set;

    a->briefed = true;
    for (const struct copy_note *c = LIST_FIRST(&a->notes); c != NULL; c = LIST_NEXT(c, entry)) {
        news_of_set(a, c->volume_id);
        agreed_sets_find(&a->keeper->agreed->sets, c->volume_id, &set);
        for (uint32_t i = 0; i < set.count && (set.flags & SET_IS_TOLD); i++)
            queue(a, &a->moved, set.members[i].place);
    }
    for (uint32_t i = 0; i < a->place_count; i++) {
        const struct id_list *volumes = &ledger_place(a->keeper, a->places[i])->volumes;

        for (uint32_t at = 0; at < volumes->count; at++)
            news_of_set(a, volumes->ids[at]);
    }
}

void news_clear(struct attendant *a)
{
    id_list_release(&a->sets);
    id_list_release(&a->orders);
    id_list_release(&a->moved);
}

/* ---- the lease ---- */

static bool may_answer(struct attendant *a)
{
    struct keeper *k = a->keeper;

    if (a->beat == a->answered || !a->listed || a->silent || k->short_of_memory || (k->rules && !a->briefed))
        return false;
    for (uint32_t i = 0; i < a->place_count; i++)
        if (ledger_place(k, a->places[i])->outs > 0)
            return false;
    return group_is_confirmed(k->group);
}

static void answer(struct attendant *a, DfsPb__SetNews *news)
{
    CHECK(a->sets.count == 0 && !a->overflowed);
    for (uint32_t i = 0; i < a->place_count; i++) {
        struct place_note *p = ledger_place(a->keeper, a->places[i]);

        CHECK(p->outs == 0 && p->left == a->leaving);
        p->promised_ms = clock_mono_ms() + LEDGER_PROMISE_MS;
    }
    news->answered = a->answered = a->beat;
    news->in_force = a->keeper->rules;
}

static void add_orders(struct attendant *a, struct letter *l)
{
    size_t count = min_u64(a->orders.count, NEWS_SETS_MAX);

    l->news.orders = new_array(l, count, sizeof(DfsPb__CopyOrder));
    for (size_t i = 0; !l->failed && i < count; i++) {
        const struct copy_note *c = ledger_copy(a, a->orders.ids[--a->orders.count]);
        DfsPb__CopyOrder *order = l->news.orders[l->news.n_orders];

        if (c == NULL || c->order == DFS_PB__ORDER_KIND__ORDER_NONE)
            continue;
        dfs_pb__copy_order__init(order);
        order->volume_id = c->volume_id;
        order->generation = c->order_generation;
        order->kind = c->order;
        l->news.n_orders++;
    }
}

/* Orders come behind the sets that they name, and the answer behind all. */
static int send_next(struct attendant *a)
{
    struct letter l = {.news = DFS_PB__SET_NEWS__INIT, .places = a->moved};
    uint32_t count = (uint32_t)min_u64(a->sets.count, NEWS_SETS_MAX);
    char shown[MANDATE_TEXT_MAX] = "";
    struct mandate mandate;

    if (!a->greeted && greeting_mandate(a->keeper->master, &mandate) == 0)
        mandate_format(&mandate, shown);
    l.news.mandate = shown;
    a->greeted = true;
    a->moved = (struct id_list){0};
    a->sets.count -= count;
    if (a->sets.count == 0)
        add_orders(a, &l);
    if (a->sets.count + a->orders.count == 0 && may_answer(a))
        answer(a, &l.news);
    return send_letter(a->keeper, &l, count > 0 ? a->sets.ids + a->sets.count : NULL, count, a->stream);
}

static void send_all(struct attendant *a)
{
    if (a->listed && a->place_count > 0 && !a->briefed)
        brief(a);
    id_list_tidy(&a->sets);
    while (!a->overflowed && (a->sets.count + a->orders.count + a->moved.count > 0 || may_answer(a)))
        a->overflowed = send_next(a) != 0;
    news_clear(a);
    if (a->overflowed) /* it comes again, and is told everything */
        grpc_call_cancel(a->stream);
}

void news_send(struct keeper *k)
{
    struct attendant *a;

    while ((a = SLIST_FIRST(&k->due)) != NULL) {
        SLIST_REMOVE_HEAD(&k->due, next_due);
        if (a->stream != NULL)
            send_all(a);
        a->due = false;
    }
}
