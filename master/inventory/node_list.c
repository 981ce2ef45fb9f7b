/* /node/ls and /disk/ls: the masters, and the volume servers or their data directories in the order of the servers' addresses. */
#include <stdio.h>
#include <stdlib.h>

#include "master/base/key_reports.h"
#include "master/base/sequencer.h"
#include "master/coding/coding.h"
#include "master/inventory/inventory.h"
#include "master/inventory/list_page.h"
#include "master/inventory/selection.h"
#include "master/raft/members.h"
#include "master/repair/planner.h"
#include "master/topology/disk_report.h"

/* ---- the walk over the volume servers ---- */

/* A pass offers the addresses of all servers to the selection, and then writes those that were selected. */
struct server_walk {
    struct selection urls;
    char after[ADDR_TEXT_MAX];
    uint32_t node, location, written; /* indexes into topology.node_array, fsm.locations and urls.rows */
};

static int order_by_address(const void *a, const void *b)
{
    return strverscmp(a, b);
}

static void begin_walk(struct list_page *p)
{
    struct bytes after = http_params_get(p->params, "after");
    struct server_walk *w = p->walk;

    w->urls = (struct selection){.order = order_by_address, .row_bytes = ADDR_TEXT_MAX, .limit = p->limit + 1};
    snprintf(w->after, sizeof w->after, "%.*s", BYTES_SHOWN(after, ADDR_TEXT_MAX - 1));
}

static void release_walk(struct list_page *p)
{
    selection_clear(&((struct server_walk *)p->walk)->urls);
}

static void offer(struct list_page *p, const char *url, const struct data_node *n)
{
    struct server_walk *w = p->walk;

    if (list_page_wants_server(p, url, n) && order_by_address(url, w->after) > 0)
        selection_get(&w->urls, url, strlen(url));
}

/* Whether a server that has never registered with this master is missed.  The log also has servers that were given up long ago. */
static bool is_missed(struct inventory *inventory, const struct fsm_location *location)
{
    const struct repair_node *node;

    if (location->use == LOCATION_REPLACED || topology_node_at(inventory->topology, bytes_str(location->server)) != NULL)
        return false;
    if (!controller_is_active(inventory->controller))
        return location->use == LOCATION_IN_USE && inventory->topology->nodes_up < sequencer_servers(inventory->sequencer);
    node = repair_nodes_find(&inventory->repair->repair_nodes, location->server);
    return node != NULL && node->last.absent > 0;
}

/* put() gets NULL for a server that is known only from the log. */
static bool step_walk(struct list_page *p, void (*put)(struct list_page *p, const char *url, const struct data_node *n))
{
    const struct fsm *fsm = raft_cluster_fsm(p->inventory->raft);
    struct topology *t = p->inventory->topology;
    struct server_walk *w = p->walk;

    if (w->written == 0 && w->node < t->node_count) {
        const struct data_node *n = t->node_array[w->node++];

        offer(p, n->url, n);
    } else if (w->written == 0 && w->location < fsm->location_count) {
        const struct fsm_location *location = &fsm->locations[w->location++];

        if (is_missed(p->inventory, location))
            offer(p, location->server, NULL);
    } else if (w->urls.failed) {
        list_page_fail(p, 503, "out of memory");
    } else if (w->written == w->urls.count) {
        if (!w->urls.has_more)
            return true;
        selection_clear(&w->urls);
        w->node = w->location = w->written = 0;
    } else if (list_page_is_full(p) && w->after[0] != '\0') {
        memcpy(p->next, w->after, sizeof p->next);
        return true;
    } else {
        memcpy(w->after, w->urls.rows[w->written++], sizeof w->after);
        put(p, w->after, topology_node_at(t, bytes_str(w->after)));
    }
    return false;
}

/* ---- nodes ---- */

static void put_version(struct jsonw *w, const struct node_version *v)
{
    jsonw_put_str(w, "Program", v->release[0] != '\0' ? "dfs" : "SeaweedFS");
    jsonw_put_str(w, "Release", v->release);
    jsonw_put_str(w, "Commit", v->commit);
}

/* The fault in the keys of the process that has the daemon at that address, or NULL. */
static const char *key_problem(const struct list_page *p, const char *address)
{
    const struct key_report *r = key_reports_find(p->inventory->key_reports, address, loop_now_ms(p->inventory->loop));

    return r != NULL ? key_fault_words(key_report_fault(r)) : NULL;
}

/* Gateways are no nodes, so one in a process of its own is listed only while its keys have a fault. */
static void put_gateways(struct list_page *p)
{
    uint64_t now_ms = loop_now_ms(p->inventory->loop);

    for (const struct key_report *r = NULL; (r = key_reports_next(p->inventory->key_reports, r, now_ms)) != NULL;) {
        bool is_listed = r->is_master || topology_node_at(p->inventory->topology, bytes_str(r->name)) != NULL;

        if (is_listed || key_report_fault(r) == KEY_FAULT_NONE || (p->states & STATE_BIT(NODE_UP)) == 0)
            continue;
        list_page_add(p);
        jsonw_put_str(&p->w, "Node", r->name);
        jsonw_put_str(&p->w, "Role", "gateway");
        list_page_put_states(p, STATE_BIT(NODE_UP));
        jsonw_put_str(&p->w, "Problem", key_fault_words(key_report_fault(r)));
        jsonw_object_end(&p->w);
    }
}

static void put_master(struct list_page *p, const struct raft_view *v, const struct raft_member *m)
{
    uint32_t states = STATE_BIT(m->up ? NODE_UP : NODE_DOWN);

    if (!m->voter || (m->up && member_leads(v, m)))
        states |= STATE_BIT(m->voter ? NODE_LEADER : NODE_STANDBY);
    if ((states & p->states) == 0)
        return;
    list_page_add(p);
    jsonw_put_str(&p->w, "Node", master_name(m->address).text);
    jsonw_put_str(&p->w, "Role", "master");
    list_page_put_states(p, states);
    const char *problem = m->up && m->cannot_write ? "cannot write its log" : key_problem(p, master_name(m->address).text);

    if (problem != NULL)
        jsonw_put_str(&p->w, "Problem", problem);
    if (m->version.release[0] != '\0')
        put_version(&p->w, &m->version);
    if (m->data_center[0] != '\0')
        jsonw_put_str(&p->w, "DataCenter", m->data_center);
    jsonw_object_end(&p->w);
}

static int order_members(const void *a, const void *b)
{
    return order_by_address((*(const struct raft_member *const *)a)->address, (*(const struct raft_member *const *)b)->address);
}

static void begin_nodes(struct list_page *p)
{
    const struct raft_view *v = raft_view(p->inventory->raft);
    const struct raft_member *members[RAFT_MEMBERS_MAX];
    struct server_walk *w = p->walk;

    begin_walk(p);
    if (w->after[0] != '\0' || !placement_filter_empty(&p->where))
        return;
    for (uint32_t i = 0; i < v->member_count; i++)
        members[i] = &v->members[i];
    qsort(members, v->member_count, sizeof(const struct raft_member *), order_members);
    for (uint32_t i = 0; i < v->member_count; i++)
        put_master(p, v, members[i]);
    put_gateways(p);
}

/* Directories on one device share its space, but the sums of a heartbeat count it for each of them. */
static void put_shards(struct jsonw *w, struct shard_usage usage)
{
    if (usage.shards == 0)
        return;
    jsonw_put_u64(w, "Shards", usage.shards);
    jsonw_put_u64(w, "ShardBytes", usage.bytes);
}

static void put_space(struct jsonw *w, const struct data_node *n)
{
    struct node_space space = data_node_space(n);

    if (n->disk_count == 0 && n->disk_total_bytes == 0) /* the server reports no sizes */
        return;
    jsonw_put_u64(w, "TotalBytes", space.total_bytes);
    jsonw_put_u64(w, "FreeBytes", space.free_bytes);
    jsonw_put_u64(w, "AvailableBytes", space.available_bytes);
}

static void put_server(struct list_page *p, const char *url, const struct data_node *n)
{
    struct state_row state = state_of_server(p->inventory, p->inventory->findings(p->inventory->arg), n);
    struct jsonw *w = &p->w;

    if ((state.states & p->states) == 0)
        return;
    list_page_add(p);
    jsonw_put_str(w, "Node", url);
    jsonw_put_str(w, "Role", "volume");
    list_page_put_states(p, state.states);
    if (state.problem == NULL)
        state.problem = key_problem(p, url);
    if (state.problem != NULL)
        jsonw_put_str(w, "Problem", state.problem);
    if (n != NULL && (n->up || n->away)) { /* a rejected server has never registered */
        put_version(w, &n->version);
        jsonw_put_str(w, "DataCenter", n->data_center);
        jsonw_put_str(w, "Rack", n->rack);
    }
    if (n != NULL && n->disk_count + n->uuid_count > 0)
        jsonw_put_u64(w, "Disks", n->disk_count > 0 ? n->disk_count : n->uuid_count);
    if (n != NULL && n->up) {
        struct shard_usage shards = coding_shard_usage(p->inventory->coding, n, DIR_NONE);

        jsonw_put_u64(w, "Volumes", n->volume_count);
        put_shards(w, shards);
        jsonw_put_u64(w, "FreeSlots", data_node_free_slots(n));
        jsonw_put_u64(w, "StoredBytes", n->stored_bytes + shards.bytes);
        put_space(w, n);
    }
    jsonw_object_end(w);
}

static bool step_nodes(struct list_page *p)
{
    return step_walk(p, put_server);
}

const struct list_kind inventory_nodes = {
    "Nodes", node_state_names, false, sizeof(struct server_walk), begin_nodes, step_nodes, release_walk,
};

/* ---- disks ---- */

static void put_latency(struct jsonw *w, const char *name, enum disk_latency latency)
{
    if (latency != DISK_LATENCY_UNKNOWN)
        jsonw_put_str(w, name, latency == DISK_LATENCY_SLOW ? "slow" : "fast");
}

/* d->path is NULL for a server that reports only the uuids of its directories. */
static void put_disk(struct list_page *p, const struct data_node *n, const struct disk_report *d)
{
    uint32_t states = state_of_disk(p->inventory, p->inventory->findings(p->inventory->arg), n, d).states;
    struct jsonw *w = &p->w;

    if ((states & p->states) == 0 || (p->disk_type != DISK_TYPE_ANY && d->disk_type != p->disk_type))
        return;
    list_page_add(p);
    jsonw_put_str(w, "Node", n->url);
    jsonw_put_u64(w, "Disk", d->number);
    jsonw_put_str(w, "Uuid", d->uuid);
    list_page_put_states(p, states);
    if (d->path != NULL) {
        jsonw_put_str(w, "Path", d->path);
        jsonw_put_str(w, "DiskType", disk_types_shown(&p->inventory->topology->disk_types, d->disk_type));
        jsonw_put_u64(w, "Volumes", d->volumes);
        put_shards(w, coding_shard_usage(p->inventory->coding, n, d->number));
        jsonw_put_u64(w, "FreeSlots", d->free_slots);
        jsonw_put_u64(w, "TotalBytes", d->total_bytes);
        jsonw_put_u64(w, "FreeBytes", d->free_bytes);
        jsonw_put_u64(w, "TrashBytes", d->trash_bytes);
        jsonw_put_u64(w, "AvailableBytes", data_node_available_on(n, d));
        put_latency(w, "Reads", d->latencies.reads);
        put_latency(w, "Flushes", d->latencies.flushes);
    }
    jsonw_object_end(w);
}

static void put_disks(struct list_page *p, const char *, const struct data_node *n)
{
    for (uint32_t i = 0; n != NULL && i < n->disk_count; i++)
        put_disk(p, n, &n->disks[i]);
    for (uint32_t i = 0; n != NULL && n->disk_count == 0 && i < n->uuid_count; i++) {
        struct disk_report d = {.number = i, .state = DISK_REPORT_UNKNOWN, .disk_type = n->uuids[i].disk_type};

        memcpy(d.uuid, n->uuids[i].text, sizeof d.uuid);
        put_disk(p, n, &d);
    }
}

static bool step_disks(struct list_page *p)
{
    return step_walk(p, put_disks);
}

const struct list_kind inventory_disks = {
    "Disks", disk_state_names, false, sizeof(struct server_walk), begin_walk, step_disks, release_walk,
};
