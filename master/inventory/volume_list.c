/* /vol/ls: the volumes in the order of their ids, including those that only the replica sets know. */
#include <stdio.h>
#include <stdlib.h>

#include "master/inventory/inventory.h"
#include "master/inventory/list_page.h"
#include "master/lookup/collections.h"
#include "master/repair/planner.h"
#include "master/sets/node_health.h"
#include "master/topology/disk_report.h"
#include "master/topology/volume_layout.h"
#include "needle/fid.h"
#include "needle/order.h"

#define IDS_MAX 4096u
/* A request ends after this many ids, even if the filter has let none of them pass, unless it is measuring a gap. */
#define EXAMINED_MAX 65536u

enum volume_state {
    WRITABLE, FULL, SEALED, READ_ONLY, UNAVAILABLE,
    UNDER_REPLICATED, OVER_REPLICATED, MISPLACED, BACKFILLING, MOVING, INCONSISTENT, CORRUPT, CODED,
};

static const char *const state_names[] = {
    "writable", "full", "sealed", "read-only", "unavailable",
    "under-replicated", "over-replicated", "misplaced", "backfilling", "moving", "inconsistent", "corrupt", "coded", NULL,
};

struct volume_walk {
    uint32_t after, examined;
    uint32_t gap_length, gap_end; /* ids tried since the last one in the topology; the least greater one seen meanwhile, or 0 */
    bool by_collection;
    char collection[COLLECTION_NAME_MAX + 1];
    uint64_t collection_hash;
    uint32_t ids[IDS_MAX], id_count; /* the parameter volumeId, sorted */
};

struct replica_entry {
    const char *url;
    const struct data_node *node;  /* up or down; NULL if it has never registered with this master */
    const struct replica *replica; /* NULL if no heartbeat lists it */
    const char *state;
};

/* Its pointers are valid for the current step of the loop. */
struct volume_entry {
    uint32_t id, states;
    const struct topo_volume *volume; /* NULL if no heartbeat lists it */
    uint64_t collection_hash;         /* only without `volume` */
    struct replica_placement placement;
    const char *not_writable;
    uint32_t count, serving;
    struct replica_entry replicas[VIEW_REPLICAS_MAX];
};

static const char replica_ok[] = "ok";

/* ---- the state of a volume ---- */

/* Heartbeats go on listing the replicas of a missing directory, as read-only. */
static bool is_in_missing_directory(const struct replica *r)
{
    const struct disk_report *disk = r != NULL && r->read_only ? data_node_disk(r->node, r->disk_id) : NULL;

    return disk != NULL && disk->state == DISK_REPORT_MISSING;
}

static void add_replica(struct volume_entry *e, struct replica_entry r)
{
    if (is_in_missing_directory(r.replica))
        r.state = "lost";
    e->serving += r.state == replica_ok;
    e->replicas[e->count++] = r;
}

static void describe_from_heartbeats(struct volume_entry *e)
{
    const struct topo_volume *v = e->volume;
    uint32_t listed = topo_volume_named(v);

    e->count = e->serving = 0;
    for (uint32_t i = 0; i < v->replica_count && i < VIEW_REPLICAS_MAX; i++) {
        const struct data_node *n = v->replicas[i].node;
        const char *state = i >= listed ? "unused" : node_health_is_unresponsive(n) ? "offline" : replica_ok;

        add_replica(e, (struct replica_entry){n->url, n, &v->replicas[i], state});
    }
}

static const char *member_state(const struct replica_view *replica)
{
    if (replica_serves(replica))
        return replica_ok;
    if (replica_is_lost(replica) || (replica->role == ROLE_FULL && replica->missing))
        return "lost";
    if (replica->role == ROLE_OUTSIDE)
        return "unused";
    if (replica->node == NULL || !(replica->heard || replica->legacy))
        return "offline";
    return replica->role == ROLE_BACKFILLING ? "backfilling" : "stale";
}

static uint32_t states_of_traits(unsigned traits)
{
    static const struct {
        enum trait trait;
        enum volume_state state;
    } same[] = {{TRAIT_OVER_REPLICATED, OVER_REPLICATED}, {TRAIT_MISPLACED, MISPLACED},       {TRAIT_BACKFILLING, BACKFILLING},
                {TRAIT_MOVING, MOVING},                   {TRAIT_INCONSISTENT, INCONSISTENT}, {TRAIT_CORRUPT, CORRUPT}};
    uint32_t states = 0;

    for (size_t i = 0; i < sizeof same / sizeof *same; i++)
        states |= (traits >> same[i].trait & 1u) << same[i].state;
    return states;
}

/* Returns false, with e unchanged, if the volume has no set or is not expected to exist. */
static bool describe_from_set(struct inventory *inventory, struct volume_entry *e, const struct work_item *item)
{
    struct condition condition;

    if (!planner_look(inventory->repair, e->id, &condition) || condition.set_view.being_made ||
        set_view_has_expired(&condition.set_view))
        return false;
    e->collection_hash = condition.set_view.collection;
    if (e->volume == NULL)
        e->placement = condition.rp;
    e->count = e->serving = 0;
    FOREACH_REPLICA (replica, &condition.set_view) {
        const struct data_node *n =
            replica->node != NULL ? replica->node : topology_node_at(inventory->topology, bytes_str(replica->url));

        add_replica(e, (struct replica_entry){replica->url, n, replica->replica, member_state(replica)});
    }
    e->states = states_of_traits(condition.traits | (item != NULL ? item->traits & TRAIT(MOVING) : 0));
    if (set_record_is_coded(&condition.set_view.set))
        e->states |= STATE_BIT(CODED) | ((condition.traits & TRAIT(UNDER_REPLICATED)) != 0 ? STATE_BIT(UNDER_REPLICATED) : 0);
    return true;
}

/* A heartbeat does not say why a replica is read-only.  An operator has sealed it if nothing else explains that. */
static bool is_sealed(const struct topology *t, const struct replica *r)
{
    const struct disk_report *disk;

    if (!r->read_only || (r->can_delete && r->size_bytes >= t->size_limit_bytes))
        return false;
    disk = data_node_disk(r->node, r->disk_id);
    if (disk != NULL ? disk->state != DISK_REPORT_OK : r->node->no_room[0] != '\0')
        return false;
    return r->can_delete || !node_health_has_read_only_fault(r->node);
}

static enum volume_state access_of(const struct topology *t, struct volume_entry *e)
{
    const struct topo_volume *v = e->volume;

    if (v == NULL || e->serving == 0)
        return UNAVAILABLE;
    e->not_writable = volume_layout_why_not(t, v);
    if (e->not_writable == NULL)
        return WRITABLE;
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (is_sealed(t, &v->replicas[i]))
            return SEALED;
    return v->coded || topo_volume_size(v) >= t->size_limit_bytes ? FULL : READ_ONLY;
}

/* Returns false if there is no such volume.  The replica set is slower to read, and adds nothing about a healthy volume. */
static bool describe(struct inventory *inventory, const struct topo_volume *v, uint32_t id, struct volume_entry *e)
{
    bool has_sets = v != NULL ? planner_ready(inventory->repair) : controller_is_active(inventory->controller);
    const struct work_item *item = has_sets ? id_table_find(&inventory->repair->work_items, id) : NULL;

    e->id = id;
    e->volume = v;
    e->states = 0;
    e->not_writable = NULL;
    if (v == NULL) {
        if (!has_sets || id_table_find(&raft_cluster_fsm(inventory->raft)->sets.rows, id) == NULL ||
            !describe_from_set(inventory, e, item))
            return false;
    } else {
        e->placement = v->layout->placement;
        describe_from_heartbeats(e);
        if (has_sets && (item != NULL || e->serving != e->count || e->count != replica_placement_copies(e->placement)))
            describe_from_set(inventory, e, item);
    }
    e->states |= STATE_BIT(access_of(inventory->topology, e));
    if (v != NULL && v->coded)
        e->states |= STATE_BIT(CODED);
    if (e->serving > 0 && e->serving < replica_placement_copies(e->placement))
        e->states |= STATE_BIT(UNDER_REPLICATED);
    return true;
}

/* ---- filters ---- */

static bool replica_matches(const struct list_page *p, const struct replica_entry *r)
{
    if (p->disk_type != DISK_TYPE_ANY && (r->replica == NULL || r->replica->disk_type != p->disk_type))
        return false;
    return list_page_wants_server(p, r->url, r->node);
}

static bool matches(const struct list_page *p, const struct volume_entry *e)
{
    const struct volume_walk *w = p->walk;

    if ((e->states & p->states) == 0 || (w->by_collection && e->volume == NULL && e->collection_hash != w->collection_hash))
        return false;
    for (uint32_t i = 0; i < e->count; i++)
        if (replica_matches(p, &e->replicas[i]))
            return true;
    return false;
}

/* ---- JSON ---- */

static void put_contents(struct jsonw *w, const struct topology *t, const struct topo_volume *v)
{
    const struct replica *largest = v->replicas;
    char ttl[TTL_TEXT_MAX];

    for (uint32_t i = 1; i < topo_volume_named(v); i++)
        if (v->replicas[i].size_bytes > largest->size_bytes)
            largest = &v->replicas[i];
    jsonw_put_str(w, "DiskType", disk_types_shown(&t->disk_types, v->layout->disk_type));
    jsonw_put_string(w, "Ttl", bytes_of(ttl, ttl_format(v->layout->ttl, ttl)));
    jsonw_put_u64(w, "Bytes", largest->size_bytes);
    jsonw_put_u64(w, "GarbageBytes", min_u64(largest->deleted_bytes, largest->size_bytes));
    jsonw_put_u64(w, "Files", replica_live_files(largest));
}

static void put_collection(struct list_page *p, const struct volume_entry *e)
{
    const struct volume_walk *w = p->walk;
    const char *name;

    if (e->volume != NULL)
        jsonw_put_str(&p->w, "Collection", e->volume->layout->collection);
    else if ((name = w->by_collection ? w->collection : collection_name_of(p->inventory->lookups, e->collection_hash)) != NULL)
        jsonw_put_str(&p->w, "Collection", name);
}

static void put_code(struct list_page *p, uint32_t volume_id)
{
    const struct fsm *state = raft_cluster_fsm(p->inventory->raft);
    struct shard_record current;
    struct set_record set;

    if (fsm_sets_find(&state->sets, volume_id, &set) &&
        fsm_shards_find(&state->shards, volume_id, set_coding_find(&set.coding, SHARD_SET_CURRENT), &current))
        jsonw_put_str(&p->w, "Code", code_name(current.data_shards, current.parity_shards).text);
}

static void put_volume(struct list_page *p, const struct volume_entry *e)
{
    struct jsonw *w = &p->w;
    char replication[4];

    list_page_add(p);
    jsonw_put_u64(w, "Id", e->id);
    put_collection(p, e);
    list_page_put_states(p, e->states);
    if (e->not_writable != NULL && (e->states & STATE_BIT(READ_ONLY)) != 0)
        jsonw_put_str(w, "NotWritable", e->not_writable);
    replica_placement_format(e->placement, replication);
    jsonw_put_str(w, "Replication", replication);
    if ((e->states & STATE_BIT(CODED)) != 0)
        put_code(p, e->id);
    if (e->volume != NULL)
        put_contents(w, p->inventory->topology, e->volume);
    jsonw_put_array(w, "Replicas");
    for (const struct replica_entry *r = e->replicas; r < e->replicas + e->count; r++) {
        jsonw_object(w);
        jsonw_put_str(w, "Node", r->url);
        if (r->replica != NULL && r->replica->located)
            jsonw_put_u64(w, "Disk", r->replica->disk_id);
        jsonw_put_str(w, "State", r->state);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
    jsonw_object_end(w);
}

/* ---- the walk ---- */

static void read_ids(struct list_page *p, struct volume_walk *w)
{
    for (struct bytes rest = http_params_get(p->params, "volumeId"); rest.n > 0 && p->status == 0;) {
        struct bytes word = list_page_next_item(&rest);

        if (w->id_count == IDS_MAX)
            list_page_fail(p, 400, "at most %u volume ids can be listed at once", IDS_MAX);
        else if (volume_id_parse(word, &w->ids[w->id_count++]) != 0)
            list_page_fail(p, 400, "'%.*s' is not a volume id", BYTES_SHOWN(word, 100));
    }
    qsort(w->ids, w->id_count, sizeof *w->ids, order_by_u32);
}

static void begin(struct list_page *p)
{
    struct bytes collection = http_params_get(p->params, "collection");
    struct volume_walk *w = p->walk;
    uint64_t after = 0;

    if (http_params_u64(p->params, "after", 0, &after) != 0 || after > UINT32_MAX)
        list_page_fail(p, 400, "after must be a volume id");
    w->after = (uint32_t)after;
    read_ids(p, w);
    w->by_collection = collection.p != NULL;
    if (w->by_collection && collection_name_text(collection, w->collection) != 0)
        list_page_fail(p, 400, "'%.*s' is not a valid collection name", BYTES_SHOWN(collection, 100));
    else
        w->collection_hash = fsm_collection_hash(w->collection);
}

/* 0 stands for no id. */
static uint32_t lesser_id(uint32_t a, uint32_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

/* Returns the next id to examine, or 0 at the end.  The topology is a hash table, so consecutive ids are tried.  A gap that is as
 * long as the table has shown every bucket, and so the id at which the gap ends. */
static uint32_t next_id(const struct inventory *inventory, struct volume_walk *w)
{
    const struct topology *t = inventory->topology;
    uint32_t id = w->after + 1, least;
    const uint32_t *logged;

    if (id == 0)
        return 0;
    if (w->id_count > 0) {
        uint32_t at = lower_bound_u32(w->ids, sizeof *w->ids, w->id_count, id);

        return at < w->id_count ? w->ids[at] : 0;
    }
    least = topology_least_in_bucket(t, id);
    if (least != id && w->gap_end != id) {
        w->gap_end = lesser_id(w->gap_end, least);
        if (id <= t->greatest_id && ++w->gap_length < t->bucket_count)
            return id;
        logged = id_table_next(&raft_cluster_fsm(inventory->raft)->sets.rows, w->after);
        id = lesser_id(w->gap_end, logged != NULL ? *logged : 0);
        if (id != w->gap_end)
            return id; /* the gap goes on behind it */
    }
    w->gap_length = w->gap_end = 0;
    return id;
}

static bool step(struct list_page *p)
{
    struct volume_walk *w = p->walk;
    uint32_t id = next_id(p->inventory, w);
    const struct topo_volume *v;
    struct volume_entry e;

    if (id == 0)
        return true;
    if (list_page_is_full(p) || w->examined++ >= EXAMINED_MAX + (uint64_t)w->gap_length) {
        snprintf(p->next, sizeof p->next, "%u", w->after);
        return true;
    }
    w->after = id;
    v = topology_find(p->inventory->topology, id);
    if (v != NULL && w->by_collection && strcmp(v->layout->collection, w->collection) != 0)
        return false;
    if (describe(p->inventory, v, id, &e) && matches(p, &e))
        put_volume(p, &e);
    return false;
}

const struct list_kind inventory_volumes = {"Volumes", state_names, true, sizeof(struct volume_walk), begin, step, NULL};
