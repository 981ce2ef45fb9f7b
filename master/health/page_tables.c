/* Turns servers and volumes into table rows, each with its state. */
#include "master/health/page_tables.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "master/health/health.h"
#include "master/health/monitor.h"
#include "master/inventory/inventory.h"
#include "master/inventory/list_page.h"
#include "master/inventory/node_state.h"
#include "master/inventory/volume_severity.h"
#include "master/lookup/collections.h"
#include "master/policy/settings.h"
#include "master/raft/raft_cluster.h"
#include "master/sets/controller.h"
#include "master/sets/node_health.h"
#include "master/sets/set_view.h"
#include "master/topology/disk_report.h"
#include "master/topology/volume_layout.h"
#include "net/page/html.h"
#include "net/sys/clock.h"

#define SETS_PER_STEP 1024u
#define DISKS_PER_STEP      1024u
#define COLLECTION_CELL_MAX 256u

static const struct table_spec servers_spec = {
    "servers", "Servers", "Address, rack, state, version", VIEW_LOCATIONS,
    {{"Server", COLUMN_SERVER}, {"State", COLUMN_STATE}, {"Data center", COLUMN_TEXT}, {"Rack", COLUMN_TEXT},
     {"Volumes", COLUMN_COUNT}, {"Free slots", COLUMN_COUNT}, {"Stored", COLUMN_BYTES}, {"Available", COLUMN_BYTES},
     {"Disks used", COLUMN_PERCENT}, {"Version", COLUMN_TEXT}},
};

static const struct table_spec disks_spec = {
    "directories",
    "Disks",
    "Server, state, path, type",
    VIEW_DISKS,
    {{"Server", COLUMN_SERVER},
     {"State", COLUMN_STATE},
     {"Directory", COLUMN_TEXT},
     {"Type", COLUMN_TEXT},
     {"Volumes", COLUMN_COUNT},
     {"Size", COLUMN_BYTES},
     {"Available", COLUMN_BYTES},
     {"Used", COLUMN_PERCENT}},
};

static const struct table_spec volumes_spec = {
    "volumes", "Volumes", "Id, collection, server", VIEW_VOLUMES,
    {{"Volume", COLUMN_ID}, {"State", COLUMN_STATE}, {"Collection", COLUMN_TEXT}, {"Replication", COLUMN_TEXT},
     {"Servers", COLUMN_TEXT}, {"Blobs", COLUMN_COUNT}, {"Size", COLUMN_BYTES}, {"Deleted", COLUMN_BYTES}},
};

static const struct table_spec collections_spec = {
    "collections", "Collections", "Name, state or replication", VIEW_COLLECTIONS,
    {{"Collection", COLUMN_TEXT}, {"State", COLUMN_STATE}, {"Used by", COLUMN_TEXT}, {"Replication", COLUMN_TEXT},
     {"Volumes", COLUMN_COUNT}, {"Blobs", COLUMN_COUNT}, {"Size", COLUMN_BYTES}, {"Stored", COLUMN_BYTES}, {"Policy", COLUMN_TEXT}},
};

/* ---- servers ---- */

void page_table_of_servers(struct monitor *monitor, const struct view *view, struct table *out)
{
    table_init(out, &servers_spec, view);
    TOPOLOGY_FOREACH_NODE(n, monitor->topology) {
        struct node_version_text version = node_version_describe(&n->version);
        struct node_space space = data_node_space(n);
        struct state_row state = state_of_server(monitor->inventory, health_findings(monitor), n);
        struct table_row row = {
            .severity = state.severity,
            .unmeasured = !state.is_measured,
            .cells = {{.text = n->url}, {.text = state.words}, {.text = n->data_center}, {.text = n->rack},
                      {.number = n->volume_count}, {.number = data_node_free_slots(n)}, {.number = n->stored_bytes},
                      {.number = space.available_bytes}, {.number = percent_used(space.free_bytes, space.total_bytes)},
                      {.text = n->up || n->away ? version.text : ""}},
        };

        if (state.states != 0)
            table_offer(out, &row);
    }
}

/* ---- disks ---- */

/* A journal directory adds nothing to the cluster's capacity, but it has room for journals. */
static uint64_t available_as_shown(const struct data_node *n, const struct disk_report *d)
{
    if (d->disk_type != DISK_TYPE_JOURNAL)
        return data_node_available_on(n, d);
    return d->free_bytes - min_u64(d->free_bytes, d->reserve_bytes);
}

static void offer_disk(struct monitor *monitor, const struct data_node *n, const struct disk_report *d, struct table *table)
{
    struct state_row state = state_of_disk(monitor->inventory, health_findings(monitor), n, d);
    struct table_row row = {
        .severity = state.severity,
        .unmeasured = !state.is_measured,
        .cells = {{.text = n->url},
                  {.text = state.words},
                  {.text = d->path},
                  {.text = disk_types_shown(&monitor->topology->disk_types, d->disk_type)},
                  {.number = d->volumes},
                  {.number = d->total_bytes},
                  {.number = available_as_shown(n, d)},
                  {.number = percent_used(d->free_bytes, d->total_bytes)}},
    };

    if (state.states != 0)
        table_offer(table, &row);
}

bool page_table_of_disks(struct monitor *monitor, const struct view *view, struct disk_table *d)
{
    const struct topology *t = monitor->topology;

    if (d->table.spec == NULL)
        table_init(&d->table, &disks_spec, view);
    for (uint32_t offered = 0; d->node < t->node_count && offered < DISKS_PER_STEP; d->node++) {
        const struct data_node *n = t->node_array[d->node];

        for (uint32_t i = 0; i < n->disk_count; i++)
            offer_disk(monitor, n, &n->disks[i], &d->table);
        if (n->up && n->disk_count == 0)
            d->table.caveat = "Some servers do not report their disks.";
        offered += n->disk_count;
    }
    return d->node >= t->node_count;
}

/* ---- volumes ---- */

struct server_list {
    char text[FSM_MEMBERS_MAX * ADDR_TEXT_MAX];
};

static void list_server(struct server_list *list, const char *url)
{
    size_t used = strlen(list->text), size = strlen(url) + 1;

    if (used + 2 + size <= sizeof list->text)
        memcpy(mempcpy(list->text + used, ", ", used > 0 ? 2 : 0), url, size);
}

static const char *volume_state(const struct topo_volume *v, enum severity severity)
{
    const char *why_not;

    if (severity == SEVERITY_AT_RISK && v->degraded && v->writable)
        return "under-replicated, writable";
    if (severity != SEVERITY_FINE)
        return severity == SEVERITY_AT_RISK ? "under-replicated" : "no current replica online";
    why_not = volume_layout_why_not(v->layout->topology, v);
    return why_not != NULL ? why_not : "writable";
}

static void offer_reported(struct topo_volume *v, void *arg)
{
    struct volume_walk *w = arg;
    uint32_t replicas = topo_volume_named(v);
    bool lost = volume_may_be_lost(v);
    enum severity severity = volume_severity(v);
    struct replica first = replicas > 0 ? v->replicas[0] : (struct replica){0};
    struct server_list servers;
    char replication[4];
    struct table_row row = {
        .severity = severity,
        .unmeasured = replicas == 0,
        .cells = {{.number = v->id}, {.text = lost ? "may be lost: see its server" : volume_state(v, severity)},
                  {.text = v->layout->collection}, {.text = replication}, {.text = servers.text},
                  {.number = replica_live_files(&first)}, {.number = first.size_bytes}, {.number = first.deleted_bytes}},
    };

    servers.text[0] = '\0';
    for (uint32_t i = 0; i < replicas; i++)
        list_server(&servers, v->replicas[i].node->url);
    replica_placement_format(v->layout->placement, replication);
    table_offer(&w->table, &row);
}

static void offer_missed(struct monitor *monitor, uint32_t id, struct table *table)
{
    struct replica_placement placement = {0};
    struct server_list servers = {""};
    const char *collection;
    struct set_view s;
    char replication[4];
    struct table_row row = {
        .severity = SEVERITY_UNREADABLE,
        .unmeasured = true,
        .cells = {{.number = id}, {.text = "no replica online"}, {.text = "?"}, {.text = replication}, {.text = servers.text}},
    };

    if (!set_view_get(monitor->controller, id, &s) || s.being_made || set_view_has_expired(&s))
        return;
    FOREACH_REPLICA (replica, &s)
        if (replica->role == ROLE_FULL)
            list_server(&servers, replica->url);
    collection = collection_name_of(monitor->lookups, s.collection);
    if (collection != NULL)
        row.cells[2].text = collection;
    replica_placement_from_byte(s.replication, &placement);
    replica_placement_format(placement, replication);
    table_offer(table, &row);
}

bool page_table_of_volumes(struct monitor *monitor, const struct view *view, struct volume_walk *w)
{
    struct topology *t = monitor->topology;
    struct set_record set;

    if (w->is_complete)
        return true;
    /* Restarts if the topology has grown, because the scan would visit some volumes twice. */
    if (w->bucket_count != t->bucket_count) {
        table_release(&w->table);
        *w = (struct volume_walk){.bucket_count = t->bucket_count};
        table_init(&w->table, &volumes_spec, view);
        if (!master_leads(monitor->self))
            w->table.caveat = "Only the leader lists volumes that have no replica online.";
    }
    if (topology_scan(t, &w->cursor, offer_reported, w) && w->cursor < t->bucket_count)
        return false;
    for (uint32_t i = 0; i < SETS_PER_STEP; i++) {
        w->is_complete =
            !controller_is_active(monitor->controller) || !fsm_sets_next(&raft_cluster_fsm(monitor->raft)->sets, w->set_id, &set);
        if (w->is_complete)
            return true;
        w->set_id = set.volume_id;
        if (topology_find(t, set.volume_id) != NULL)
            continue;
        offer_missed(monitor, set.volume_id, &w->table);
        i += t->layout_count / 64; /* the search for its collection's name walks the layouts */
    }
    return false;
}

/* ---- collections ---- */

/* Appends to a list with commas, which has COLLECTION_CELL_MAX bytes. */
static __attribute__((format(printf, 2, 3))) void add_item(char *list, const char *fmt, ...)
{
    size_t used = strlen(list);
    va_list ap;

    if (used > 0 && used + sizeof ", " < COLLECTION_CELL_MAX)
        used = (size_t)(stpcpy(list + used, ", ") - list);
    va_start(ap, fmt);
    vsnprintf(list + used, COLLECTION_CELL_MAX - used, fmt, ap);
    va_end(ap);
}

static void describe_policy(const struct collection_policy *p, char *out)
{
    for (const struct policy_setting *s = policy_settings; s->bit != 0; s++)
        if (policy_sets(p, s->bit))
            add_item(out, "%s %s", s->label, policy_setting_phrase(s, p).text);
}

static void note_offline(struct collection_table *c, const struct collection_entry *e)
{
    if (e->role == COLLECTION_S3 && c->offline_count < OFFLINE_COLLECTIONS_MAX)
        c->offline_hashes[c->offline_count++] = e->hash;
    else if (e->role == COLLECTION_S3 || collection_holds_journals(e->role))
        c->affects_all_buckets = true;
}

/* The page has no "ok" beside "under-replicated". */
static void offer_collection(struct collection_table *c, const struct collection_entry *e)
{
    bool is_at_risk = (e->states & 1u << COLLECTION_UNDER_REPLICATED) != 0;
    bool is_offline = (e->states & (1u << COLLECTION_UNAVAILABLE | 1u << COLLECTION_PARTLY_UNAVAILABLE)) != 0;
    uint32_t states = is_at_risk ? e->states & ~(1u << COLLECTION_OK) : e->states;
    const char *name = e->name == NULL ? "?" : e->name[0] == '\0' ? "\"\"" : e->name;
    static const char *const users[] = {[COLLECTION_USER] = "", [COLLECTION_S3] = "S3", [COLLECTION_FS] = "file systems"};
    const char *used_by = collection_holds_journals(e->role) ? "journals of gateways" : users[e->role];
    char state[COLLECTION_CELL_MAX] = "", replications[COLLECTION_CELL_MAX] = "", policy[COLLECTION_CELL_MAX] = "";
    struct table_row row = {
        .severity = is_offline ? SEVERITY_UNREADABLE : is_at_risk ? SEVERITY_AT_RISK : SEVERITY_FINE,
        .unmeasured = (e->states & 1u << COLLECTION_UNAVAILABLE) != 0,
        .cells = {{.text = name}, {.text = state}, {.text = used_by}, {.text = replications},
                  {.number = e->usage.volumes + e->offline_volumes}, {.number = e->usage.files}, {.number = e->live_bytes},
                  {.number = e->usage.disk_bytes}, {.text = policy}},
    };

    for (unsigned i = 0; collection_state_names[i] != NULL; i++)
        if (states & 1u << i)
            add_item(state, "%s", collection_state_names[i]);
    for (uint32_t i = 0; i < e->replication_count; i++)
        add_item(replications, "%s", e->replications[i]);
    describe_policy(e->policy, policy);
    table_offer(&c->table, &row);
    if (is_offline)
        note_offline(c, e);
}

bool page_table_of_collections(struct inventory *inventory, const struct view *view, struct collection_table *c)
{
    uint64_t until_ns = clock_mono_ns() + INVENTORY_SLICE_NS;
    struct collection_entry e;

    if (c->table.spec == NULL) {
        table_init(&c->table, &collections_spec, view);
        collection_walk_init(&c->walk, 0, UINT64_MAX);
    }
    while (!c->is_complete && clock_mono_ns() < until_ns) {
        enum walk_result result = collection_walk_step(&c->walk, inventory, &e);

        if (result == WALK_ENTRY)
            offer_collection(c, &e);
        c->table.failed |= result == WALK_OUT_OF_MEMORY;
        c->is_complete = result == WALK_DONE || result == WALK_OUT_OF_MEMORY;
    }
    return c->is_complete;
}
