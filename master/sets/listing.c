#include "master/sets/listing.h"

#include <string.h>

#include "master/sets/ledger.h"
#include "master/sets/rules.h"

static bool lies_at(const struct replica *r, const struct agreed_place *place)
{
    const struct data_node *n = r->node;

    for (uint32_t i = 0; i < n->uuid_count; i++)
        if (strcmp(n->uuids[i].text, place->uuid) == 0)
            return true;
    return n->uuid_count == 0 && strcmp(n->url, place->server) == 0;
}

/* Whether the member's copy is there. */
static bool list_member(const struct keeper *k, struct topo_volume *v, uint32_t place)
{
    for (struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++) {
        if (r->outside && lies_at(r, &k->agreed->places[place - 1])) {
            r->outside = false;
            return true;
        }
    }
    return false;
}

/* Only the leader knows, and only it assigns. */
static bool takes_writes(struct keeper *k, uint32_t place)
{
    const struct attendant *a = k->rules ? ledger_place(k, place)->owner : NULL;

    return a != NULL && a->node->avoided == NULL;
}

void listing_judge(void *arg, struct topo_volume *v)
{
    struct keeper *k = arg;
    struct agreed_set set;
    uint32_t wanted, members = 0, present = 0;

    v->by_set = agreed_sets_find(&k->agreed->sets, v->id, &set) && (set.flags & (SET_WAS_STRICT | SET_IS_DELETED));
    for (uint32_t i = 0; i < v->replica_count; i++)
        v->replicas[i].outside = v->by_set;
    if (!v->by_set)
        return;
    wanted = agreed_copies(set.replication);
    for (const struct set_member *m = set.members; m < set.members + set.count && !(set.flags & SET_IS_DELETED); m++) {
        if (m->role == ROLE_AWAITED || ((set.flags & SET_IS_LOOSE) && members == wanted)) /* the latecomers get no writes */
            continue;
        members++;
        present += m->role == ROLE_FULL ? list_member(k, v, m->place) : takes_writes(k, m->place);
    }
    v->incomplete = present < members || members < wanted;
}

static void put_members(const struct agreed *a, const struct agreed_set *set, enum copy_role role, const char *key, struct jsonw *w)
{
    jsonw_put_array(w, key);
    for (uint32_t i = 0; i < set->count; i++)
        if (set->members[i].role == role)
            jsonw_string(w, bytes_str(a->places[set->members[i].place - 1].server));
    jsonw_array_end(w);
}

static bool has_forfeit_member(struct keeper *k, const struct agreed_set *set)
{
    for (uint32_t i = 0; k->rules && i < set->count; i++)
        if (set->members[i].role == ROLE_FULL && (ledger_place(k, set->members[i].place)->state & PLACE_FORFEIT))
            return true;
    return false;
}

/* A member whose OUT is deferred serves nobody, so it is shown as awaited.  "InSync" tells it from one that has missed writes. */
static void put_roles(struct keeper *k, const struct agreed_set *set, struct jsonw *w)
{
    struct agreed_set shown = *set;
    struct survey s;

    if (has_forfeit_member(k, set) && survey_take(k, set->volume_id, &s))
        SURVEY_EACH(c, &s)
            if (rules_defer_out(&s, c))
                agreed_set_put(&shown, c->place, ROLE_AWAITED);
    put_members(k->agreed, &shown, ROLE_FULL, "Full", w);
    put_members(k->agreed, &shown, ROLE_FILLING, "Filling", w);
    put_members(k->agreed, &shown, ROLE_AWAITED, "Awaited", w);
    if (agreed_set_count(&shown, ROLE_FULL) < agreed_set_count(set, ROLE_FULL))
        put_members(k->agreed, set, ROLE_FULL, "InSync", w);
}

static void put_set(struct keeper *k, const struct agreed_set *set, struct jsonw *w)
{
    jsonw_object(w);
    jsonw_put_u64(w, "Id", set->volume_id);
    jsonw_put_u64(w, "Generation", set->generation);
    jsonw_put_bool(w, "Loose", set->flags & SET_IS_LOOSE);
    if (set->flags & SET_IS_UNSURE)
        jsonw_put_bool(w, "Unsure", true);
    jsonw_put_printf(w, "Replication", "%03u", set->replication);
    put_roles(k, set, w);
    jsonw_object_end(w);
}

/* Every server that the log knows, and whether all its folders are drained. */
static void put_servers(const struct agreed *a, struct jsonw *w)
{
    jsonw_put_object(w, "Drained");
    for (uint32_t i = 0; i < a->place_count; i++) {
        bool first = true, drained = true;

        for (uint32_t k = 0; k < a->place_count && first; k++) {
            if (strcmp(a->places[k].server, a->places[i].server) != 0)
                continue;
            first = k >= i;
            drained &= a->places[k].use != PLACE_IN_USE;
        }
        if (first)
            jsonw_put_bool(w, a->places[i].server, drained);
    }
    jsonw_object_end(w);
}

/* For `dfs undo` and `dfs purge`: who may have files of that volume, besides its members. */
static void put_others(struct keeper *k, uint32_t volume_id, struct jsonw *w)
{
    const struct agreed *a = k->agreed;
    struct agreed_set set;

    put_servers(a, w);
    if (!agreed_sets_next(&a->sets, volume_id - 1, &set) || set.volume_id != volume_id || !(set.flags & SET_IS_DELETED))
        return;
    jsonw_put_array(w, "Leftover");
    for (uint32_t i = 0; i < set.count; i++)
        if (!k->rules || !(ledger_place_state(k, set.members[i].place) & PLACE_GONE))
            jsonw_string(w, bytes_str(a->places[set.members[i].place - 1].server));
    jsonw_array_end(w);
}

void listing_json(struct keeper *k, uint32_t first, uint32_t last, struct jsonw *w)
{
    const struct agreed *a = k->agreed;
    struct agreed_set set = {.volume_id = first > 0 ? first - 1 : 0};
    uint32_t count = 0;

    jsonw_object(w);
    jsonw_put_u64(w, "Level", a->level);
    jsonw_put_array(w, "Sets");
    while (agreed_sets_next(&a->sets, set.volume_id, &set) && set.volume_id <= last && count++ < LISTING_SETS_MAX)
        if (!(set.flags & SET_IS_DELETED))
            put_set(k, &set, w);
    jsonw_array_end(w);
    if (first == last)
        put_others(k, first, w);
    if (count > LISTING_SETS_MAX)
        jsonw_put_u64(w, "Next", set.volume_id);
    jsonw_object_end(w);
}
