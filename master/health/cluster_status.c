/* The view of the Raft cluster as JSON, HTML and metrics. */
#include "master/health/cluster_status.h"

#include <inttypes.h>
#include <string.h>

#include "master/base/relay.h"
#include "master/base/sequencer.h"
#include "master/health/cluster_findings.h"
#include "master/health/coding_health.h"
#include "master/health/health.h"
#include "master/health/raft_findings.h"
#include "master/health/replica_status.h"
#include "net/auth/allowlist.h"
#include "net/auth/gate.h"
#include "net/clock/cluster_clock.h"
#include "net/keyring.h"
#include "net/page/html.h"
#include "net/text/reporter.h"
#include "net/tls/setup.h"

#define ALLOWLIST_SHOWN_MAX 4096u /* the commands read a status of at most 64 KiB */

/* ---- /cluster/status ---- */

static void put_member(struct jsonw *w, const struct raft_view *v, const struct raft_member *m)
{
    jsonw_object(w);
    jsonw_put_str(w, "Address", m->address);
    jsonw_put_printf(w, "Id", "%016" PRIx64, m->id);
    jsonw_put_str(w, "State", member_state(v, m));
    jsonw_put_bool(w, "Voter", m->voter);
    jsonw_put_bool(w, "Up", m->up);
    jsonw_put_u64(w, "LastIndex", m->last_index);
    jsonw_put_u64(w, "Level", m->feature_version);
    jsonw_put_str(w, "MinReplicas", min_replicas_option_name(m->min_replicas));
    jsonw_put_str(w, "Release", m->version.release);
    jsonw_put_str(w, "Commit", m->version.commit);
    jsonw_put_str(w, "DataCenter", m->data_center);
    if (!m->up)
        jsonw_put_u64(w, "DownSinceSecond", m->down_since_s);
    jsonw_object_end(w);
}

/* Writes the cluster's list for backups.  During an upgrade it is in effect before the log has it. */
static void put_allowlist(bool is_shown, struct jsonw *w)
{
    struct text_buffer list = {0};

    allowlist_write(ALLOWLIST_OF_MASTER, ALLOWLIST_PART_CLUSTER, &list);
    if (list.len != 0 || list.failed)
        jsonw_put_str(w, "Allowlist", is_shown && !list.failed && list.len <= ALLOWLIST_SHOWN_MAX ? list.data : "withheld");
    text_release(&list);
}

static void put_group(const struct monitor *monitor, bool shows_allowlist, struct jsonw *w)
{
    static const char *const roles[] = {[MASTER_SEEKING] = "seeking",
                                        [MASTER_FOLLOWER] = "follower",
                                        [MASTER_LEADER] = "leader",
                                        [MASTER_REMOVED] = "removed",
                                        [MASTER_HALTED] = "halted"};
    const struct raft_view *v = raft_view(monitor->raft);
    const struct fsm *fsm = raft_cluster_fsm(monitor->raft);
    struct reporter reporter = {loop_wall_s(monitor->loop), report_to_json, w};
    char time[CLOCK_READING_TEXT_MAX];

    clock_reading_format(cluster_clock_reading(), time);
    jsonw_put_object(w, "Group");
    jsonw_put_array(w, "Summary");
    raft_say_summary(v, &reporter);
    health_report(monitor, check_masters, &reporter);
    jsonw_array_end(w);
    jsonw_put_str(w, "Health", group_health(v));
    jsonw_put_bool(w, "Starting", health_is_starting(monitor));
    jsonw_put_str(w, "Self", monitor->self->grpc_address);
    jsonw_put_str(w, "Role", roles[v->role]);
    jsonw_put_u64(w, "SinceSecond", v->since_s);
    jsonw_put_str(w, "Time", time);
    jsonw_put_u64(w, "Term", v->term);
    jsonw_put_u64(w, "LastIndex", v->last_index);
    jsonw_put_u64(w, "AppliedIndex", v->applied_index);
    jsonw_put_u64(w, "StateDigest", fsm_digest(fsm));
    jsonw_put_printf(w, "KeyCeiling", "%" PRIu64, fsm->ids.key_high_water);
    jsonw_put_u64(w, "Level", fsm->feature_version);
    jsonw_put_str(w, "MinReplicas", min_replicas_name(fsm->min_replicas));
    put_allowlist(shows_allowlist, w);
    jsonw_put_u64(w, "BalanceMode", fsm->balance.mode);
    jsonw_put_bool(w, "AutoReplication", fsm->replication.stage != REPLICATION_UNMANAGED);
    jsonw_put_u64(w, "OpenPlans", fsm->plan_count);
    jsonw_put_str(w, "Trouble", v->trouble);
    jsonw_put_array(w, "Notices");
    for (uint32_t i = 0; i < v->notice_count; i++)
        report_to_json(w, v->notices[i]);
    jsonw_array_end(w);
    jsonw_put_u64(w, "RefusedConnections", v->refused_connections);
    jsonw_put_array(w, "Members");
    for (uint32_t i = 0; i < v->member_count; i++)
        put_member(w, v, &v->members[i]);
    jsonw_array_end(w);
    jsonw_object_end(w);
}

/* The other masters, each once. */
static void put_peers(const struct master_node *self, const struct raft_view *v, struct jsonw *w)
{
    jsonw_put_array(w, "Peers");
    for (uint32_t i = 0; i < v->member_count; i++) {
        const char *address = v->members[i].address;

        if (strcmp(address, self->grpc_address) != 0 && member_named(v, address) == &v->members[i])
            report_to_json(w, master_name(address).text);
    }
    jsonw_array_end(w);
}

/* For the tools, whose admin requests the HTTP port rejects when there is an admin port. */
static void put_admin_address(const struct master_options *o, struct jsonw *w)
{
    const char *host = o->ip_admin[0] != '\0' ? o->ip_admin : o->ip_bind;
    char address[ADDR_TEXT_MAX];

    if (o->port_admin == 0)
        return;
    addr_join(bytes_str(addr_text_is_any(host) ? o->ip : host), o->port_admin, address);
    jsonw_put_str(w, "AdminAddress", address);
}

void cluster_status_json(const struct monitor *monitor, bool is_caller_listed, struct jsonw *w)
{
    const struct raft_view *v = raft_view(monitor->raft);

    jsonw_object(w);
    jsonw_put_bool(w, "IsLeader", v->role == MASTER_LEADER);
    jsonw_put_str(w, "Leader", v->leader);
    if (v->member_count > 1)
        put_peers(monitor->self, v, w);
    put_admin_address(&monitor->self->options, w);
    jsonw_put_bool(w, "RequiresKey", keyring_enforced()); /* cli/machine/first_contact.h */
    tls_status(w);
    jsonw_put_u64(w, "MaxVolumeId", sequencer_max_volume_id(monitor->sequencer));
    jsonw_put_str(w, "TopologyId", sequencer_cluster_id(monitor->sequencer));
    put_group(monitor, is_caller_listed || keyring_enforced(), w);
    replica_status_json(monitor, w);
    coding_status_json(monitor->coding, w);
    gate_status(monitor->gate, w);
    jsonw_object_end(w);
}

/* ---- the page ---- */

static void write_members(const struct raft_view *v, struct text_buffer *out)
{
    text_printf(out, "<table><tr><th>Master</th><th>State</th><th class='amount'>Log entries</th><th>Version</th></tr>");
    for (const struct raft_member *member = v->members; member < v->members + v->member_count; member++) {
        bool well = member->up && !member->cannot_write;

        text_printf(out, "<tr class='%s'><td>", html_class(well ? SEVERITY_FINE : SEVERITY_AT_RISK));
        html_server(out, master_name(member->address).text);
        text_printf(out, "</td><td class='state'>%s</td><td class='amount'>%" PRIu64 "</td>", member_state(v, member),
                    member->last_index);
        html_text(out, "<td>", member->version.release[0] != '\0' ? node_version_describe(&member->version).text : "",
                  "</td></tr>");
    }
    text_printf(out, "</table>");
}

void cluster_status_page(const struct monitor *monitor, struct text_buffer *out)
{
    const struct raft_view *v = raft_view(monitor->raft);

    text_printf(out, "<section id='masters'><h2>Masters</h2>");
    raft_say_summary(v, &(struct reporter){loop_wall_s(monitor->loop), say_in_html, out});
    if (v->member_count > 1)
        write_members(v, out);
    text_printf(out, "</section>\n");
}

/* ---- metrics ---- */

static uint32_t members_up(const struct raft_view *v)
{
    uint32_t up = 0;

    for (uint32_t i = 0; i < v->member_count; i++)
        up += v->members[i].up;
    return up;
}

void cluster_status_metrics(const struct monitor *monitor, struct text_buffer *out)
{
    const struct raft_view *v = raft_view(monitor->raft);
    struct metric_family f;

    metric_put_gauge(out, "SeaweedFS_master_is_leader", "1 if this master is the leader.", v->role == MASTER_LEADER);
    metric_put_counter(out, "SeaweedFS_master_leader_changes", "Leader changes that this master has seen.", v->leader_changes);
    metric_put_gauge(out, "dfs_master_has_leader", "1 if this master knows a leader.", v->leader[0] != '\0');
    metric_put_gauge(out, "dfs_master_members", "Masters in the Raft cluster.", v->member_count);
    metric_put_gauge(out, "dfs_master_members_up", "Masters that are online, as seen by this master.", members_up(v));
    metric_put_gauge(out, "dfs_master_notices", "Notices in /cluster/status that need an operator.", v->notice_count);
    metric_put_gauge(out, "dfs_master_term", "Current Raft term.", v->term);
    metric_put_gauge(out, "dfs_master_log_last_index", "Index of the last Raft log entry.", v->last_index);
    metric_put_gauge(out, "dfs_master_log_applied_index", "Index of the last applied Raft log entry.", v->applied_index);
    metric_put_counter(out, "dfs_master_raft_refused_total", "Connections rejected at the Raft port.", v->refused_connections);
    metric_put_gauge(out, "dfs_master_passing_on", "Forwarded requests that wait for a leader or its response.",
                     monitor->relay->count);
    metric_put_counter(out, "dfs_master_passed_on_total", "Requests that had to be forwarded to the leader.",
                       monitor->relay->begun);
    metric_put_counter(out, "dfs_master_block_assigns_total", "Assigns that this master served as a follower, from blocks of ids.",
                       monitor->self->counts[COUNT_ASSIGN_FROM_BLOCK]);
    metric_put_counter(out, "dfs_master_passed_on_failed_total", "Requests rejected for lack of a leader.", monitor->relay->failed);
    f = metric_family(out, METRIC_GAUGE, "dfs_master_losses_left", "Voters that may still fail; negative without a quorum.");
    metric_put_double(f, NULL, group_losses_left(v));
}
