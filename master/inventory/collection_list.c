/* /col/ls: the collections with their totals and policies. */
#include <inttypes.h>
#include <stdio.h>

#include "master/coding/coding.h"
#include "master/inventory/collection_walk.h"
#include "master/inventory/inventory.h"
#include "master/inventory/list_page.h"
#include "master/lookup/lookup.h"
#include "master/policy/policy.h"

struct collection_page {
    struct collection_walk walk;
    struct bytes name; /* the parameter collection; p is NULL without it */
    char text[COLLECTION_NAME_MAX + 1];
    bool has_found;
};

static void put_room(struct jsonw *w, struct collection_room room)
{
    if (room.smallest_disk_bytes == 0)
        return;
    jsonw_put_u64(w, "RoomBytes", room.usable_bytes);
    jsonw_put_u64(w, "FreeBytes", room.free_bytes);
    jsonw_put_u64(w, "ReclaimableBytes", room.usable_bytes - room.free_bytes);
    jsonw_put_u64(w, "CapacityBytes", room.capacity_bytes);
}

static void put_collection(struct list_page *p, const struct collection_entry *e)
{
    static const char *const roles[] = {[COLLECTION_USER] = "user",
                                        [COLLECTION_JOURNAL_LOG] = "journal-log",
                                        [COLLECTION_JOURNAL_DATA] = "journal-data",
                                        [COLLECTION_S3] = "s3",
                                        [COLLECTION_FS] = "fs"};
    struct coding_counts coded = coding_counts_of(p->inventory->coding, e->hash);
    struct jsonw *w = &p->w;

    list_page_add(p);
    if (e->name != NULL)
        jsonw_put_str(w, "Collection", e->name);
    list_page_put_states(p, e->states);
    jsonw_put_str(w, "Role", roles[e->role]);
    jsonw_put_u64(w, "Volumes", e->usage.volumes + e->offline_volumes);
    jsonw_put_u64(w, "OfflineVolumes", e->offline_volumes);
    if ((e->states & STATE_BIT(COLLECTION_UNAVAILABLE)) == 0) {
        jsonw_put_u64(w, "Files", e->usage.files);
        jsonw_put_u64(w, "Bytes", e->live_bytes);
        jsonw_put_u64(w, "StoredBytes", e->usage.disk_bytes + coded.shard_bytes);
    }
    if (e->name != NULL)
        put_room(w, policy_room_of(p->inventory->policies, e->name));
    jsonw_put_array(w, "Replications");
    for (uint32_t i = 0; i < e->replication_count; i++)
        jsonw_string(w, bytes_str(e->replications[i]));
    jsonw_array_end(w);
    if (e->policy != NULL)
        policy_json(p->inventory->policies, e->policy, w);
    if (policy_sets(e->policy, POLICY_REPLICATION | POLICY_DISK))
        conversion_progress_json(&e->conversion, w);
    if (coded.volumes + coded.unsettled > 0)
        coding_counts_json(&coded, w);
    jsonw_object_end(w);
}

static void begin(struct list_page *p)
{
    struct collection_page *c = p->walk;
    uint64_t first = 0, last = UINT64_MAX;

    c->name = http_params_get(p->params, "collection");
    if (c->name.p != NULL && collection_name_text(c->name, c->text) != 0)
        list_page_fail(p, 400, "'%.*s' is not a valid collection name", BYTES_SHOWN(c->name, 100));
    else if (c->name.p != NULL)
        first = last = fsm_collection_hash(c->text);
    else if (http_params_u64(p->params, "after", 0, &first) != 0)
        list_page_fail(p, 400, "after must be the value of Next in the previous page");
    collection_walk_init(&c->walk, first, last);
}

static void reject_unknown(struct list_page *p, struct bytes name)
{
    if (lookup_may_miss(p->inventory->lookups))
        list_page_fail(p, 503, "collection '%.*s': " LOOKUP_STARTING, BYTES_SHOWN(name, 100));
    else if (lookup_lacks_directory(p->inventory->lookups))
        list_page_fail(p, 503, "collection '%.*s' may be in a data directory that is offline: see `dfs status`",
                       BYTES_SHOWN(name, 100));
    else
        list_page_fail(p, 404, "collection '%.*s' does not exist; `dfs collection ls` lists them", BYTES_SHOWN(name, 100));
}

static bool step(struct list_page *p)
{
    struct collection_page *c = p->walk;
    struct collection_entry e;

    switch (collection_walk_step(&c->walk, p->inventory, &e)) {
    case WALK_BUSY:
        return false;
    case WALK_ENTRY:
        break;
    case WALK_DONE:
        if (c->name.p != NULL && !c->has_found)
            reject_unknown(p, c->name);
        return true;
    case WALK_OUT_OF_MEMORY:
        list_page_fail(p, 503, "out of memory");
        return true;
    }
    if (list_page_is_full(p)) {
        snprintf(p->next, sizeof p->next, "%" PRIu64, e.hash); /* the next page begins with this entry */
        return true;
    }
    c->has_found = true;
    if (c->name.p != NULL)
        e.name = c->text; /* the log has only the hash of a name */
    if ((e.states & p->states) != 0)
        put_collection(p, &e);
    return false;
}

static void release(struct list_page *p)
{
    collection_walk_release(&((struct collection_page *)p->walk)->walk);
}

const struct list_kind inventory_collections = {
    "Collections", collection_state_names, true, sizeof(struct collection_page), begin, step, release,
};
