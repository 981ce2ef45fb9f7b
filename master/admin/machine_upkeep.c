/* Each sweep looks at a few servers and processes in turn, because each look walks the lists.  A later turn or another leader
 * repeats what has failed. */
#include "master/admin/machine_upkeep.h"

#include "master/base/locations.h"
#include "master/machines/removed_directories.h"
#include "master/repair/drain.h"
#include "master/sets/node_health.h"
#include "net/sys/log.h"
#include "net/sys/loop.h"

#define LOOKS_PER_SWEEP 8u

/* ---- volume servers that will not return ---- */

static bool is_drained(const struct repair *r, const struct data_node *n)
{
    if (!planner_ready(r) || n->repair_node == NULL || !n->repair_node->last.draining)
        return false;
    struct stats_server left = drain_left(r, n->repair_node);

    return stats_server_is_drained(&left) && (n->health == NULL || n->health->sole.data.needles == 0);
}

/* The server then counts as it would after a restart of this master.  A log without a leader, or on a full disk, may just lack its
 * directories. */
static void forget_if_gone(struct machines *m, const struct repair *r, struct data_node *n)
{
    bool is_log_current = raft_view(m->raft)->leader[0] != '\0' && raft_view(m->raft)->trouble[0] == '\0';

    if (n->away && (is_drained(r, n) || (is_log_current && !has_directory_at(raft_cluster_fsm(m->raft), n->url, true)))) {
        n->away = false;
        m->topology->nodes_away--;
    }
}

/* ---- running machines: each function adds records to the change that has begun, and returns whether it has ---- */

/* A removed directory is used again under a machine that has joined since, or once its drain was cancelled. */
static bool take_back_directories(struct machines *m, struct repair *r, const struct fsm_machine *record, const struct data_node *n)
{
    const struct fsm *state = raft_cluster_fsm(m->raft);
    bool has_changed = false;

    for (uint32_t i = 0; i < n->uuid_count; i++) {
        const struct fsm_machine *removed = removed_directory(&state->machines, n->uuids[i].text, n->url);
        uint32_t number = removed != NULL ? locations_find(r->deps.locations, n->uuids[i].text, n->url) : 0;

        if (number == 0 || strcmp(state->locations[number - 1].server, n->url) != 0)
            continue;
        struct fsm_machine returned = *removed;

        returned.joined_s = loop_wall_s(m->loop);
        if (!fsm_location_server_drains(&state->locations[number - 1])) {
            log_info("the directory %s of %s is in use again", n->uuids[i].text, n->url);
            machines_put(m, &returned);
            has_changed = true;
        } else if (record->joined_s >= removed->removed_s) {
            (void)drain_set_directory(r, &state->locations[number - 1], false);
        }
    }
    return has_changed;
}

/* A machine without a volume server takes the name of its master.  One that has moved loses the id of its token, so that it
 * replaces nobody at its new address, and machines can swap theirs. */
static bool rename_record(struct machines *m, const struct fsm_machine *record, const struct machine_process *p, bool serves)
{
    const struct fsm *state = raft_cluster_fsm(m->raft);
    struct fsm_machine renamed = *record;

    if (strcmp(record->name, p->name) == 0 || (serves && !has_directory_at(state, p->name, false)))
        return false;
    if (machine_at(m, record->name) == record &&
        (has_directory_at(state, record->name, false) || (!serves && is_same_host(record->name, p->name))))
        return false;
    memcpy(renamed.name, p->name, sizeof renamed.name);
    renamed.token_id = machine_is_named(record, p->name) ? record->token_id : 0;
    machines_put(m, &renamed);
    return true;
}

/* It drains nothing, because the machine may have lost only its dfs.key.  The rotation ends all tokens, so it waits for those.  A
 * master waits until its successor is the member of the Raft cluster. */
static bool remove_predecessor(struct machines *m, const struct fsm_machine *record, const struct machine_process *p)
{
    const struct fsm_machines *list = machines_list(m);
    bool is_due = record->token_id != 0 && machine_is_named(record, p->name);

    for (uint32_t i = 0; i < m->next->token_count; i++)
        is_due &= m->next->tokens[i].uses_left == 0;
    for (const struct fsm_machine *old = list->all; old < list->all + list->count; old++) {
        if (old->removed_s != 0 || old->joined_s >= record->joined_s ||
            !(machine_is_named(old, p->name) || machine_is_named(old, p->master)) ||
            machines_process_of(m, old->public_key) != NULL)
            continue;
        memcpy(m->predecessor, old->public_key, sizeof m->predecessor);
        if (is_due && shared_secrets_master(&m->next->shared, old->public_key) == NULL) {
            machines_remove(m, old);
            machines_start_rotation(m);
            return true;
        }
    }
    return false;
}

static bool follow_process(struct machines *m, struct repair *r, const struct machine_process *p)
{
    const struct fsm_machine *record = machines_record_of(m, p);
    const struct data_node *n = topology_node_at(m->topology, bytes_str(p->name));
    bool serves = n != NULL && n->up;

    if (record == NULL || record->removed_s != 0 || (!serves && strcmp(p->name, p->master) != 0) ||
        machine_at(m, p->name) != record)
        return false;
    return (serves && take_back_directories(m, r, record, n)) ||
           (machines_knows_processes(m) && (rename_record(m, record, p, serves) || remove_predecessor(m, record, p)));
}

void machines_upkeep(struct machines *m, struct repair *r)
{
    struct topology *t = m->topology;
    char why[RAFT_TEXT_MAX];

    for (uint32_t i = 0; t->nodes_away > 0 && i < min_u64(LOOKS_PER_SWEEP, t->node_count); i++)
        forget_if_gone(m, r, t->node_array[m->server_turn++ % t->node_count]);
    if (machines_process_of(m, m->predecessor) != NULL)
        memset(m->predecessor, 0, sizeof m->predecessor);
    if (machines_begin(m, why) != 0)
        return;
    for (uint32_t i = 0; i < min_u64(LOOKS_PER_SWEEP, m->process_count); i++) {
        if (follow_process(m, r, &m->processes[m->process_turn++ % m->process_count])) {
            machines_commit(m, NULL, NULL);
            return;
        }
    }
}
