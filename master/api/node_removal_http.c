/* The request of `dfs node rm`.  It drains the machine's volume servers, takes its master out of the Raft cluster, and removes its
 * record, which rotates the key.  Each request takes the steps that are left, so the client repeats it, also at another leader.
 * The record goes last, because the machine then loses the key.  A daemon without a record gets the other steps. */
#include <inttypes.h>
#include <stdio.h>

#include "master/api/master_req.h"
#include "master/base/locations.h"
#include "master/coding/shard_drain.h"
#include "master/machines/machines.h"
#include "master/machines/removed_directories.h"
#include "master/raft/members.h"
#include "master/repair/drain.h"
#include "master/sets/node_health.h"
#include "needle/err.h"
#include "net/address_forms.h"

#define NO_ENTRY_TEXT "the Raft log cannot take an entry now: try again"

struct removal {
    struct master_req *q;
    struct machines *m;
    const struct fsm *state;
    const struct raft_view *view;
    const char *node;                /* a host, "host:port" or an id */
    const struct fsm_machine *owner; /* of that address, or NULL */
};

/* ---- what leaves ---- */

/* Whether the request names that address, or its host. */
static bool names(const struct removal *r, const char *address)
{
    char host[ADDR_HOST_MAX + 1];
    uint16_t port;

    return strcmp(r->node, address) == 0 || (address_split(bytes_str(address), host, &port) && strcmp(r->node, host) == 0);
}

static bool names_id(const struct removal *r, const struct fsm_machine *record)
{
    char id[sizeof "5be10a77"];

    snprintf(id, sizeof id, "%08" PRIx32, machine_id(record->public_key));
    return strcmp(r->node, id) == 0;
}

/* A server without the key only shares the host of a machine, unless that is listed under its address. */
static const struct fsm_machine *owner_of(const struct machines *m, const char *address)
{
    const struct data_node *n = topology_node_at(m->topology, bytes_str(address));
    const struct fsm_machine *record = machine_at(m, address);

    return record != NULL && n != NULL && n->claim.is_keyless && strcmp(record->name, address) != 0 ? NULL : record;
}

static bool runs(const struct removal *r, const char *address)
{
    const struct data_node *n = topology_node_at(r->m->topology, bytes_str(address));
    const struct raft_member *member = member_named(r->view, address);

    return n != NULL ? n->up : member != NULL && member->up;
}

static bool is_target(const struct removal *r, const struct fsm_machine *record)
{
    if (machine_is_removed_directory(record))
        return false;
    if (record == r->owner || names_id(r, record) || names(r, record->name))
        return true;
    for (const struct machine_process *p = r->m->processes; p < r->m->processes + r->m->process_count; p++)
        if (memcmp(p->public_key, record->public_key, MACHINE_KEY_BYTES) == 0 && (names(r, p->name) || names(r, p->master)))
            return true;
    return false;
}

/* Returns a daemon for which a target keeps its key, or NULL.  That is one on another host, as with a clone or after a move, or one
 * that runs while the named daemon does not.  The operator has not given those up. */
static const char *find_survivor(const struct removal *r, const struct fsm_machine *record)
{
    if (record->removed_s != 0 || names_id(r, record))
        return NULL;
    for (const struct machine_process *p = r->m->processes; p < r->m->processes + r->m->process_count; p++)
        if (memcmp(p->public_key, record->public_key, MACHINE_KEY_BYTES) == 0 && !names(r, p->name) && !names(r, p->master) &&
            runs(r, p->name) && !(is_same_host(p->name, r->node) && runs(r, r->node)))
            return p->name;
    bool has_data_elsewhere = !is_same_host(record->name, r->node) && has_directory_at(r->state, record->name, false);

    return has_data_elsewhere && machine_at(r->m, record->name) == record ? record->name : NULL;
}

static bool machine_leaves(const struct removal *r, const struct fsm_machine *record)
{
    return record != NULL && is_target(r, record) && find_survivor(r, record) == NULL;
}

/* The master in the process of that volume server, or "". */
static const char *master_beside(const struct removal *r, const char *server)
{
    const struct data_node *n = topology_node_at(r->m->topology, bytes_str(server));

    return n != NULL && n->health != NULL ? n->health->daemons.addresses[OWN_MASTER] : "";
}

/* For a volume server or a master.  Without a record, only their common process links the two. */
static bool daemon_leaves(const struct removal *r, const char *address)
{
    const struct fsm_machine *owner = owner_of(r->m, address);

    if (names(r, address) || owner != NULL)
        return names(r, address) || machine_leaves(r, owner);
    return names(r, master_beside(r, address)) || strcmp(master_beside(r, r->node), address) == 0;
}

/* The next directory that leaves; NULL gives the first.  One that has just appeared at another address stays. */
static const struct fsm_location *next_directory(const struct removal *r, const struct fsm_location *after)
{
    for (uint32_t i = after != NULL ? after->number : 0; i < r->state->location_count; i++) {
        const struct fsm_location *l = &r->state->locations[i];
        const struct data_node *n = topology_uuid_owner(r->m->topology, NULL, bytes_str(l->uuid));

        if (l->use != LOCATION_REPLACED && (n == NULL || strcmp(n->url, l->server) == 0) && daemon_leaves(r, l->server))
            return l;
    }
    return NULL;
}

/* ---- the steps: each returns false once it has responded ---- */

/* Rejects a "host:port" that would remove a machine which the operator may not mean. */
static bool is_unambiguous(const struct removal *r)
{
    const struct fsm_machines *list = &r->state->machines;

    if (!machine_leaves(r, r->owner) || r->owner->removed_s != 0 || addr_parse(bytes_str(r->node), &(struct addr){0}) != 0)
        return true;
    const struct machine_process *p = machines_process_of(r->m, r->owner->public_key);
    bool is_server = has_directory_at(r->state, r->node, true), has_other_server = false;
    bool is_daemon = is_server || p != NULL || member_named(r->view, r->node) != NULL || strcmp(r->owner->name, r->node) == 0;

    for (const struct fsm_machine *old = list->all; p != NULL && old < list->all + list->count; old++) {
        if (old->removed_s == 0 && machine_is_named(old, p->name) && machines_process_of(r->m, old->public_key) == NULL) {
            http_reply_error(r->q->http, 409, "%08" PRIx32 " runs there too; to remove the offline machine: dfs node rm %08" PRIx32,
                             machine_id(p->public_key), machine_id(old->public_key));
            return false;
        }
    }
    for (const struct fsm_location *l = NULL; is_server && (l = next_directory(r, l)) != NULL;)
        has_other_server |= !names(r, l->server) && !runs(r, l->server) && has_directory_at(r->state, l->server, false);
    if (is_daemon && !has_other_server)
        return true;
    http_reply_error(r->q->http, 409, "%s; to remove the whole machine %s: dfs node rm %s%08" PRIx32,
                     is_daemon ? "another offline volume server would leave too, unless you start it" : "no daemon has that port",
                     r->owner->name, http_params_bool(&r->q->params, "force", false) ? "-force " : "",
                     machine_id(r->owner->public_key));
    return false;
}

/* A directory that a running server lacks may still return, so it is given up last. */
static bool start_drains(const struct removal *r, bool with_missing)
{
    int rc = 0;

    for (const struct fsm_location *l = NULL; rc == 0 && (l = next_directory(r, l)) != NULL;)
        if (!fsm_location_server_drains(l) && (with_missing || !locations_is_lost(r->q->api->locations, l)))
            rc = drain_set_directory(r->q->api->repair, l, true);
    if (rc != 0)
        master_reply_rejected(r->q, 503, "leader", NO_ENTRY_TEXT);
    return rc == 0;
}

static void reply_story(struct master_req *q, const struct stats_examples *said, bool is_done)
{
    struct jsonw w;

    master_req_begin_story(q, &w);
    for (uint32_t i = 0; i < said->count; i++)
        report_to_json(&w, said->first[i]);
    jsonw_array_end(&w);
    jsonw_put_bool(&w, is_done ? "Done" : "Draining", true);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* The drain of an offline server would declare it lost, so that nobody waited for its later writes.  Only -force says that. */
static bool finish_drains(const struct removal *r)
{
    struct master_req *q = r->q;
    struct repair *repair = q->api->repair;
    struct stats_examples progress = {0};
    bool must_start = false;

    for (const struct fsm_location *l = NULL; (l = next_directory(r, l)) != NULL;) {
        struct stats_examples said = {0};
        struct reporter reporter = planner_speaker(repair, &said);
        const struct repair_node *node = repair_nodes_find(&repair->repair_nodes, l->server);
        bool is_on = false, lacks_data = node != NULL && node->last.lost > 0;

        if (master_req_planner(q) == NULL)
            return false;
        if (!lacks_data && drain_is_on(repair, l->server, &is_on) == 0 && is_on && drain_say(repair, l->server, &reporter))
            continue;
        if (lacks_data || !runs(r, l->server)) {
            http_reply_error(q->http, 409, "%s %s may still hold data: bring that back, or add -force if it is lost", l->server,
                             lacks_data ? "lacks a directory that" : "is offline, and");
        } else if (!http_params_bool(&q->params, "drain", false)) {
            http_reply_error(q->http, 409, "%s may still hold data: run `dfs volume drain %s` first", l->server, l->server);
        } else if (!is_on && !server_drain_is_possible(q->api->coding, l->server, &reporter)) {
            http_reply_error(q->http, 409, "%s cannot be drained. %s", l->server, said.first[0]);
        } else {
            must_start |= !is_on;
            progress = said;
            continue;
        }
        return false;
    }
    if (!must_start && progress.count == 0)
        return true;
    if (start_drains(r, false))
        reply_story(q, &progress, false);
    return false;
}

/* The log keeps their order, so the drains are committed before the records. */
static void remove_records(const struct removal *r)
{
    const struct fsm_machines *list = &r->state->machines;
    struct master_req *q = r->q;
    struct stats_examples said = {0};
    struct reporter reporter = planner_speaker(q->api->repair, &said);
    bool has_list = machines_vault(r->m) != NULL, has_machine = false, rotates = false, has_news = false;

    for (const struct fsm_location *l = NULL; (l = next_directory(r, l)) != NULL;) {
        struct fsm_machine record = removed_directory_record(l, loop_wall_s(q->api->loop));
        bool is_due = has_list && list->count < FSM_MACHINES_MAX && removed_directory(list, l->uuid, l->server) == NULL;

        if (is_due)
            machines_put(r->m, &record);
        has_news |= is_due || !fsm_location_server_drains(l);
    }
    reportf(&reporter, "%.300s is removed. Stop it if it still runs.", r->node);
    for (const struct fsm_machine *record = list->all; has_list && record < list->all + list->count; record++) {
        if (!is_target(r, record))
            continue;
        const char *survivor = find_survivor(r, record);

        has_machine |= survivor == NULL;
        if (survivor != NULL) {
            reportf(&reporter, "Its dfs.key stays valid, because %s has it too. To remove both: dfs node rm %08" PRIx32, survivor,
                    machine_id(record->public_key));
        } else if (record->removed_s == 0) {
            machines_remove(r->m, record);
            rotates = true;
        }
    }
    if (has_list && !has_machine && said.count == 1)
        reportf(&reporter,
                "No machine is listed there, so no key has changed. If it has a dfs.key, remove its id in `dfs key status`.");
    if (rotates)
        machines_start_rotation(r->m);
    if (has_list && (rotates || has_news))
        master_req_commit_machines(q, has_machine ? master_reply_key_status : master_node_remove);
    else if (has_news)
        master_reply_rejected(q, 503, "changing", "its drain has begun: try again");
    else if (has_machine)
        master_reply_key_status(q);
    else
        reply_story(q, &said, true);
}

static void on_master_removed(void *arg, int rc, const char *why)
{
    struct master_req *q = arg;

    q->reply = master_node_remove;
    if (rc == 0 || rc == DFS_ENOTFOUND)
        q->reply(q);
    else if (rc == DFS_EDENIED)
        http_reply_error(q->http, 409, "%s", why);
    else
        master_reply_rejected(q, 503, "changing", "%s", why);
    http_req_drop(q->http);
}

static void take_steps(const struct removal *r)
{
    const struct fsm_machines *list = &r->state->machines;
    const struct raft_member *leaving = NULL;
    struct master_req *q = r->q;
    bool keeps_master = false, is_known = q->reply != NULL; /* after a step, nothing of that name may be left */

    for (const struct raft_member *member = r->view->members; member < r->view->members + r->view->member_count; member++) {
        const struct master_name name = master_name(member->address);

        if (daemon_leaves(r, name.text))
            leaving = member;
        else
            keeps_master |= machines_vault(r->m) == NULL || machine_at(r->m, name.text) != NULL;
    }
    if (q->reply == NULL && !is_unambiguous(r))
        return;
    for (const struct fsm_machine *record = list->all; record < list->all + list->count; record++)
        is_known |= is_target(r, record);
    if (!is_known && leaving == NULL && next_directory(r, NULL) == NULL)
        http_reply_error(q->http, 404, "no machine has that name or id; `dfs key status` and `dfs node ls` list them");
    else if (!keeps_master)
        http_reply_error(q->http, 409, "that would remove every master; name one daemon by its address, or a machine by its id");
    else if (!http_params_bool(&q->params, "force", false) && !finish_drains(r))
        return;
    else if (leaving != NULL && raft_cluster_remove(q->api->raft, leaving->address, on_master_removed, q) == 0)
        http_req_hold(q->http);
    else if (leaving != NULL)
        master_reply_rejected(q, 503, "leader", NO_ENTRY_TEXT);
    else if (start_drains(r, true))
        remove_records(r);
}

void master_node_remove(struct master_req *q)
{
    struct machines *m = q->api->machines;
    struct bytes node = http_params_get(&q->params, "node");
    char why[RAFT_TEXT_MAX];
    int rc = machines_begin(m, why);

    if (node.n == 0 || node.p[0] == '\0')
        http_reply_error(q->http, 400, "node is required");
    else if (rc == 0 && !machines_knows_processes(m))
        master_reply_rejected(q, 503, "starting", UNKNOWN_PROCESSES_TEXT);
    else if (rc == DFS_ENOTFOUND || master_req_has_begun(q, rc, why))
        take_steps(&(struct removal){q, m, raft_cluster_fsm(m->raft), raft_view(m->raft), node.p, owner_of(m, node.p)});
}
