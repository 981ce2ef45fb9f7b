/* Marks the replicas that lookups return, and writes the JSON of /vol/sets. */
#include "master/sets/listing.h"

#include <string.h>

#include "master/machines/removed_directories.h"
#include "master/sets/rules.h"
#include "master/sets/soft_state.h"
#include "master/topology/volume_layout.h"

static bool lies_at(const struct replica *r, const struct fsm_location *location)
{
    const struct data_node *n = r->node;

    for (uint32_t i = 0; i < n->uuid_count; i++)
        if (strcmp(n->uuids[i].text, location->uuid) == 0)
            return true;
    return n->uuid_count == 0 && strcmp(n->url, location->server) == 0;
}

/* Whether the member's replica is there. */
static bool list_member(const struct controller *controller, struct topo_volume *v, uint32_t location)
{
    for (struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++) {
        if (r->outside && lies_at(r, &controller->fsm->locations[location - 1])) {
            r->outside = false;
            return true;
        }
    }
    return false;
}

/* Only the leader knows, and only it assigns. */
static bool takes_writes(struct controller *controller, const struct topo_volume *v, uint32_t location)
{
    const struct session *session = controller->rules ? soft_state_location(controller, location)->owner : NULL;

    return session != NULL && !data_node_is_avoided(session->node, v->layout->disk_type);
}

static bool is_usable(const struct topo_volume *v, const struct replica *r)
{
    return !r->outside && !data_node_is_avoided(r->node, v->layout->disk_type);
}

/* Whether the volume, which has no set yet, is about to get an under-replicated one that accepts puts (rules.c).  An assign does
 * not wait for that set. */
static bool is_created_degraded(const struct controller *controller, const struct topo_volume *v)
{
    uint32_t wanted = replica_placement_copies(v->layout->placement);
    const struct fsm_plan *plan;

    if (v->replica_count >= wanted || v->replica_count < min_replicas_required(controller->fsm->min_replicas, wanted))
        return false;
    for (const struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++)
        if (r->file_count != 0 || !r->node->attends)
            return false;
    plan = fsm_plan(controller->fsm, v->id);
    return plan == NULL || plan->count <= v->replica_count;
}

/* A put waits for the OUT of the members that it cannot reach, which an unconfirmed set cannot commit. */
static bool is_degraded(const struct controller *controller, const struct topo_volume *v, const struct set_record *set,
                        uint32_t members)
{
    uint32_t wanted = set_coding_replicas(&set->coding, set->replication);
    uint32_t required = min_replicas_required(controller->fsm->min_replicas, wanted);
    uint32_t usable = 0, avoided = 0;

    for (const struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++) {
        usable += is_usable(v, r);
        avoided += !r->outside && !is_usable(v, r);
    }
    if (!(set->flags & SET_MAY_DEGRADE) || ((set->flags & SET_IS_UNCONFIRMED) && usable < members))
        return false;
    return (v->incomplete || avoided > 0) && required < wanted && usable >= required;
}

static bool is_low_on_space(const struct session *session, uint32_t volume_id)
{
    const struct replica_note *note = session != NULL ? soft_state_find(session, volume_id) : NULL;

    return note != NULL && note->report.low_space;
}

/* For new data, a member that is low on space counts like one that is down. */
static void judge_space(struct controller *controller, struct topo_volume *v, const struct set_record *set, uint32_t members)
{
    uint32_t wanted = set_coding_replicas(&set->coding, set->replication);
    uint32_t required = min_replicas_required(controller->fsm->min_replicas, wanted);
    uint32_t low = 0, with_space = 0;

    for (const struct set_member *m = set->members; m < set->members + set->count; m++)
        low += m->role != ROLE_EXPECTED && is_low_on_space(soft_state_location(controller, m->location)->owner, v->id);
    if (low == 0)
        return;
    for (const struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++)
        with_space += is_usable(v, r) && !is_low_on_space(r->node->session, v->id);
    if ((set->flags & (SET_MAY_DEGRADE | SET_IS_UNCONFIRMED)) != SET_MAY_DEGRADE || required == wanted || with_space < required) {
        v->lacks_space = members < wanted + low;
        return;
    }
    v->degraded = true;
    for (struct replica *r = v->replicas; r < v->replicas + v->replica_count; r++)
        r->bypassed = is_low_on_space(r->node->session, v->id);
}

void listing_judge(void *arg, struct topo_volume *v)
{
    struct controller *controller = arg;
    struct set_record set;
    uint32_t wanted, members = 0, present = 0;

    v->by_set = fsm_sets_find(&controller->fsm->sets, v->id, &set) && (set.flags & (SET_WAS_MANAGED | SET_IS_DELETED));
    for (uint32_t i = 0; i < v->replica_count; i++) {
        v->replicas[i].outside = v->by_set;
        v->replicas[i].bypassed = false;
    }
    v->lacks_space = false;
    v->coded = set_record_is_coded(&set);
    v->degraded = set.generation == 0 && is_created_degraded(controller, v);
    if (!v->by_set)
        return;
    wanted = set_coding_replicas(&set.coding, set.replication);
    for (const struct set_member *m = set.members; m < set.members + set.count && !(set.flags & SET_IS_DELETED); m++) {
        if (m->role == ROLE_EXPECTED || ((set.flags & SET_IS_UNMANAGED) && members == wanted)) /* extra replicas get no writes */
            continue;
        members++;
        present += m->role == ROLE_FULL ? list_member(controller, v, m->location) : takes_writes(controller, v, m->location);
    }
    v->incomplete = present < members || members < wanted;
    v->degraded = is_degraded(controller, v, &set, members);
    if (controller->rules && !(set.flags & (SET_IS_UNMANAGED | SET_IS_DELETED)))
        judge_space(controller, v, &set, members);
}

bool listing_replication(void *arg, const struct topo_volume *v, struct replica_placement *out)
{
    const struct controller *controller = arg;
    struct set_record set;

    return fsm_sets_find(&controller->fsm->sets, v->id, &set) && !(set.flags & (SET_IS_UNMANAGED | SET_IS_DELETED)) &&
           set.count > 1 && set.collection == fsm_collection_hash(v->layout->collection) &&
           replica_placement_from_byte(set.replication, out) == 0;
}

static bool is_backup(const struct fsm *fsm, const struct set_member *m)
{
    return fsm_location_is_backup(&fsm->locations[m->location - 1]);
}

static void put_members(const struct fsm *fsm, const struct set_record *set, enum replica_role role, const char *key,
                        struct jsonw *w)
{
    jsonw_put_array(w, key);
    for (uint32_t i = 0; i < set->count; i++)
        if (set->members[i].role == role && !is_backup(fsm, &set->members[i]))
            jsonw_string(w, bytes_str(fsm->locations[set->members[i].location - 1].server));
    jsonw_array_end(w);
}

static bool has_fenced_member(struct controller *controller, const struct set_record *set)
{
    for (uint32_t i = 0; controller->rules && i < set->count; i++)
        if (set->members[i].role == ROLE_FULL &&
            (soft_state_location(controller, set->members[i].location)->state & LOCATION_FENCED))
            return true;
    return false;
}

/* A member whose OUT is deferred is not serving, so it is shown as expected.  "InSync" distinguishes it from a stale one. */
static void put_roles(struct controller *controller, const struct set_record *set, struct jsonw *w)
{
    struct set_record shown = *set;
    struct set_view s;

    if (has_fenced_member(controller, set) && set_view_get(controller, set->volume_id, &s))
        FOREACH_REPLICA (replica, &s)
            if (rules_defer_out(&s, replica))
                set_record_put(&shown, replica->location, ROLE_EXPECTED);
    put_members(controller->fsm, &shown, ROLE_FULL, "Full", w);
    put_members(controller->fsm, &shown, ROLE_BACKFILLING, "Filling", w);
    put_members(controller->fsm, &shown, ROLE_EXPECTED, "Awaited", w);
    if (set_record_count(&shown, ROLE_FULL) < set_record_count(set, ROLE_FULL))
        put_members(controller->fsm, set, ROLE_FULL, "InSync", w);
}

static void put_set(struct controller *controller, const struct set_record *set, struct jsonw *w)
{
    jsonw_object(w);
    jsonw_put_u64(w, "Id", set->volume_id);
    jsonw_put_u64(w, "Generation", set->generation);
    jsonw_put_bool(w, "Loose", set->flags & SET_IS_UNMANAGED);
    if (set->flags & SET_IS_UNCONFIRMED)
        jsonw_put_bool(w, "Unsure", true);
    if (set->count == 1 && is_backup(controller->fsm, &set->members[0]))
        jsonw_put_bool(w, "AwaitsRestore", true);
    jsonw_put_printf(w, "Replication", "%03u", set->replication);
    put_roles(controller, set, w);
    jsonw_object_end(w);
}

/* Every server that the log knows, and whether all its directories are drained. */
static void put_servers(const struct fsm *fsm, struct jsonw *w)
{
    jsonw_put_object(w, "Drained");
    for (uint32_t i = 0; i < fsm->location_count; i++) {
        bool first = true, drained = true;

        for (uint32_t k = 0; k < fsm->location_count && first; k++) {
            if (strcmp(fsm->locations[k].server, fsm->locations[i].server) != 0)
                continue;
            first = k >= i;
            drained &= fsm->locations[k].use != LOCATION_IN_USE;
        }
        if (first && !fsm_location_is_backup(&fsm->locations[i]))
            jsonw_put_bool(w, fsm->locations[i].server, drained);
    }
    jsonw_object_end(w);
}

/* Those of them that have left the cluster. */
static void put_removed_servers(const struct fsm *fsm, struct jsonw *w)
{
    jsonw_put_array(w, "Removed");
    for (const struct fsm_location *l = fsm->locations; l < fsm->locations + fsm->location_count; l++)
        if (removed_directory(&fsm->machines, l->uuid, l->server) != NULL && !has_directory_at(fsm, l->server, false))
            jsonw_string(w, bytes_str(l->server));
    jsonw_array_end(w);
}

/* For `dfs undo` and `dfs purge`: who may have files of that volume, besides its members. */
static void put_others(struct controller *controller, uint32_t volume_id, struct jsonw *w)
{
    const struct fsm *fsm = controller->fsm;
    struct set_record set;

    put_servers(fsm, w);
    put_removed_servers(fsm, w);
    if (!fsm_sets_next(&fsm->sets, volume_id - 1, &set) || set.volume_id != volume_id || !(set.flags & SET_IS_DELETED))
        return;
    jsonw_put_array(w, "Leftover");
    for (uint32_t i = 0; i < set.count; i++)
        if (!is_backup(fsm, &set.members[i]) &&
            (!controller->rules || !(soft_state_location_state(controller, set.members[i].location) & LOCATION_GONE)))
            jsonw_string(w, bytes_str(fsm->locations[set.members[i].location - 1].server));
    jsonw_array_end(w);
}

void listing_json(struct controller *controller, uint32_t first, uint32_t last, struct jsonw *w)
{
    const struct fsm *fsm = controller->fsm;
    struct set_record set = {.volume_id = first > 0 ? first - 1 : 0};
    uint32_t count = 0;

    jsonw_object(w);
    jsonw_put_u64(w, "Level", fsm->feature_version);
    jsonw_put_bool(w, "MayLackSets", fsm->may_lack_sets);
    jsonw_put_array(w, "Sets");
    while (fsm_sets_next(&fsm->sets, set.volume_id, &set) && set.volume_id <= last && count++ < LISTING_SETS_MAX)
        if (!(set.flags & SET_IS_DELETED))
            put_set(controller, &set, w);
    jsonw_array_end(w);
    if (first == last)
        put_others(controller, first, w);
    if (count > LISTING_SETS_MAX)
        jsonw_put_u64(w, "Next", set.volume_id);
    jsonw_object_end(w);
}
