/* Derives those states from the heartbeats, the findings, the Raft log and the planner's counts. */
#include "master/inventory/node_state.h"

#include <stdio.h>
#include <string.h>

#include "master/base/locations.h"
#include "master/inventory/inventory.h"
#include "master/machines/removed_directories.h"
#include "master/repair/disk_drain.h"
#include "master/sets/node_health.h"
#include "master/sets/verdict.h"
#include "net/health/events.h"

const char *const node_state_names[] = {
    "up", "starting", "unresponsive", "down", "rejected", "leader", "standby", "maintenance", "draining", "drained", NULL,
};

const char *const disk_state_names[] = {
    [DISK_REPORT_OK] = "ok",
    [DISK_REPORT_LOADING] = "loading",
    [DISK_REPORT_FULL] = "full",
    [DISK_REPORT_READ_ONLY] = "read-only",
    [DISK_REPORT_STALLED] = "stalled",
    [DISK_REPORT_FAILED] = "failed",
    [DISK_REPORT_MISSING] = "missing",
    [DISK_REPORT_UNKNOWN] = "unknown",
    [DISK_DOWN] = "down",
    [DISK_DRAINING] = "draining",
    [DISK_DRAINED] = "drained",
    NULL,
};

/* ---- servers ---- */

/* Whether the finding is the consequence of a verdict, or a verdict with a known cause.  It then says nothing new of its server. */
static bool is_part_of_verdict(const struct findings *all, const struct finding *f)
{
    const struct finding *cause = findings_cause_of(all, f);

    return cause != NULL && (cause->is_faulty_node || f->is_faulty_node);
}

/* Falls back to the server's own findings, for which the cluster's list may have had no room.  NULL: there is none. */
static const struct finding *worst_finding(const struct findings *all, const struct data_node *n)
{
    const struct node_health *own = n->health;

    for (const struct finding *f = all->list; f < all->list + all->count; f++)
        if (strcmp(f->server, n->url) == 0 && !is_part_of_verdict(all, f))
            return f;
    return all->left_out > 0 && n->up && own != NULL && own->report_up_ms == n->up_ms && own->count > 0 ? own->list : NULL;
}

static const char *worst_problem(const struct findings *all, const struct data_node *n)
{
    for (const struct finding *f = all->list; all->faulty_nodes > 0 && f < all->list + all->count; f++)
        if (strcmp(f->server, n->url) == 0 && f->severity != SEVERITY_FINE && !is_part_of_verdict(all, f))
            return node_health_words(f);
    return all->faulty_nodes > 0 && all->left_out == 0 ? NULL : node_health_problem(n);
}

static uint32_t states_of_server(const struct inventory *inventory, const struct data_node *n)
{
    uint32_t states;

    if (!n->up && data_node_is_rejected(n, loop_now_ms(inventory->loop)))
        states = STATE_BIT(NODE_REJECTED);
    else if (!n->up)
        states = STATE_BIT(node_is_faulty(inventory->controller, n, NULL) ? NODE_UNRESPONSIVE : NODE_DOWN);
    else if (n->loading &&
             node_health_is_heard(inventory->loop, inventory->self, n)) /* the last health check may date from before its start */
        states = STATE_BIT(NODE_STARTING);
    else
        states = STATE_BIT(n->loading || node_health_is_unresponsive(n) ? NODE_UNRESPONSIVE : NODE_UP);
    if (n->maintenance)
        states |= STATE_BIT(NODE_MAINTENANCE);
    if (n->draining) {
        uint32_t left = n->volume_count + (n->repair_node != NULL ? n->repair_node->last.to_drain + n->repair_node->shards : 0);

        states |= STATE_BIT(left > 0 || n->loading || !planner_knows_shards(inventory->repair) ? NODE_DRAINING : NODE_DRAINED);
    }
    /* A server that has moved, or a removed one that nothing depends on, has no state, and so appears in no list. */
    bool is_spent =
        states == (STATE_BIT(NODE_DOWN) | STATE_BIT(NODE_DRAINED)) || (states == STATE_BIT(NODE_DOWN) && !n->away && n->up_ms != 0);

    return is_spent && !has_directory_at(raft_cluster_fsm(inventory->raft), n->url, false) ? 0 : states;
}

static const char *words_of_server(const struct loop *loop, const struct data_node *n, const struct finding *worst)
{
    if (data_node_is_rejected(n, loop_now_ms(loop)))
        return "rejected and not in use; see /dir/status";
    if (!n->up && (worst == NULL || !worst->is_faulty_node))
        return "down";
    if (worst != NULL && worst->severity != SEVERITY_FINE)
        return node_health_words(worst);
    return n->draining ? "being drained" : n->maintenance ? "in maintenance" : n->loading ? "starting" : "up";
}

struct state_row state_of_server(const struct inventory *inventory, const struct findings *all, const struct data_node *n)
{
    if (n == NULL)
        return (struct state_row){.states = STATE_BIT(NODE_DOWN), .severity = SEVERITY_AT_RISK, .words = "down"};
    const struct finding *worst = worst_finding(all, n);
    const char *words = words_of_server(inventory->loop, n, worst);
    struct state_row row = {.states = states_of_server(inventory, n), .problem = worst_problem(all, n), .is_measured = n->up};

    if (worst != NULL)
        row.severity = worst->severity;
    else
        row.severity = !n->up && all->verdict != SEVERITY_FINE ? SEVERITY_AT_RISK : SEVERITY_FINE;
    if (n->up && n->rejected.count > 0)
        snprintf(row.words, sizeof row.words, "%s; %u volumes accepted and %u rejected; see /dir/status", words, n->volume_count,
                 n->rejected.count);
    else
        snprintf(row.words, sizeof row.words, "%s", words);
    return row;
}

/* ---- disks ---- */

static bool is_draining(struct inventory *inventory, const struct data_node *n, const char *uuid)
{
    uint32_t number = master_leads(inventory->self) && uuid[0] != '\0' ? locations_find(inventory->locations, uuid, n->url) : 0;
    const struct fsm_location *location = number != 0 ? &raft_cluster_fsm(inventory->raft)->locations[number - 1] : NULL;

    return location != NULL && (fsm_location_server_drains(location) || fsm_location_disk_drains(location));
}

static uint32_t states_of_disk(struct inventory *inventory, const struct data_node *n, const struct disk_report *d)
{
    uint32_t states = STATE_BIT(n->up ? (unsigned)d->state : DISK_DOWN);

    if (is_draining(inventory, n, d->uuid)) {
        bool is_empty = d->path != NULL ? d->volumes == 0 && d->state != DISK_REPORT_LOADING : n->volume_count == 0;

        if (d->number < n->uuid_count && n->uuids[d->number].draining && n->repair_node != NULL) {
            struct stats_server left = disk_drain_left(inventory->repair, n->repair_node, d->number);

            is_empty = stats_server_is_drained(&left);
        } else if (n->repair_node != NULL && d->number < n->uuid_count) {
            is_empty &= n->repair_node->dirs[d->number].shards == 0 && planner_knows_shards(inventory->repair);
        }
        states |= STATE_BIT(is_empty ? DISK_DRAINED : DISK_DRAINING);
    }
    return states;
}

static bool is_filling_up(const struct data_node *n, const struct disk_report *d)
{
    for (uint32_t i = 0; node_health_is_current(n) && i < n->health->count; i++) {
        const struct finding *f = &n->health->list[i];

        if (f->kind == FINDING_SPACE && f->severity != SEVERITY_FINE && f->disk == d->space + 1)
            return true;
    }
    return false;
}

struct state_row state_of_disk(struct inventory *inventory, const struct findings *all, const struct data_node *n,
                               const struct disk_report *d)
{
    bool works = d->state == DISK_REPORT_OK || d->state == DISK_REPORT_LOADING;
    struct state_row row = {.states = states_of_disk(inventory, n, d), .severity = works ? SEVERITY_FINE : SEVERITY_AT_RISK};
    const char *words = disk_state_names[d->state];

    if (!n->up || node_health_is_unresponsive(n)) {
        struct state_row server = state_of_server(inventory, all, n);

        row.states = server.states != 0 ? row.states : 0;
        row.severity = server.severity;
        memcpy(row.words, server.words, sizeof row.words);
        return row;
    }
    if (works && (d->draining || n->draining)) {
        words = "being drained";
    } else if (works && is_filling_up(n, d)) {
        row.severity = SEVERITY_AT_RISK;
        words = "filling up";
    }
    row.is_measured = d->state != DISK_REPORT_MISSING;
    snprintf(row.words, sizeof row.words, "%s", words);
    return row;
}
