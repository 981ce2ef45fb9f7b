/* The view of the group as JSON, HTML and metrics. */
#include "master/health/cluster_status.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "master/health/raft_findings.h"
#include "master/health/replica_status.h"
#include "master/master.h"
#include "master/relay.h"
#include "needle/check.h"
#include "net/page/html.h"
#include "net/text/reporter.h"
#include "net/tls/setup.h"

/* ---- /cluster/status ---- */

static void put_member(struct jsonw *w, const struct group_view *v, const struct group_member *m)
{
    jsonw_object(w);
    jsonw_put_str(w, "Address", m->address);
    jsonw_put_printf(w, "Id", "%016" PRIx64, m->id);
    jsonw_put_str(w, "State", member_state(v, m));
    jsonw_put_bool(w, "Voter", m->voter);
    jsonw_put_bool(w, "Up", m->up);
    jsonw_put_u64(w, "LastIndex", m->last_index);
    jsonw_put_u64(w, "Level", m->level);
    if (!m->up)
        jsonw_put_u64(w, "DownSinceSecond", m->down_since_s);
    jsonw_object_end(w);
}

static void put_group(const struct master_server *m, struct jsonw *w)
{
    static const char *const roles[] = {[GROUP_SEEKING] = "seeking", [GROUP_FOLLOWER] = "follower", [GROUP_LEADER] = "leader",
                                        [GROUP_REMOVED] = "removed", [GROUP_HALTED] = "halted"};
    const struct group_view *v = group_view(m->group);
    const struct agreed *a = group_agreed(m->group);

    jsonw_put_object(w, "Group");
    jsonw_put_array(w, "Summary");
    group_words(v, loop_wall_s(m->loop), report_to_json, w);
    jsonw_array_end(w);
    jsonw_put_str(w, "Health", group_health(v));
    jsonw_put_str(w, "Self", m->self_grpc);
    jsonw_put_str(w, "Role", roles[v->role]);
    jsonw_put_u64(w, "SinceSecond", v->since_s);
    jsonw_put_u64(w, "Term", v->term);
    jsonw_put_u64(w, "LastIndex", v->last_index);
    jsonw_put_u64(w, "AppliedIndex", v->applied_index);
    jsonw_put_u64(w, "StateDigest", agreed_digest(a));
    jsonw_put_printf(w, "KeyCeiling", "%" PRIu64, a->ids.key_ceiling);
    jsonw_put_u64(w, "Level", a->level);
    jsonw_put_u64(w, "OpenPlans", a->plan_count);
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
static void put_peers(const struct master_server *m, const struct group_view *v, struct jsonw *w)
{
    jsonw_put_array(w, "Peers");
    for (uint32_t i = 0; i < v->member_count; i++) {
        const char *address = v->members[i].address;

        if (strcmp(address, m->self_grpc) != 0 && member_named(v, address) == &v->members[i])
            report_to_json(w, master_name(address).text);
    }
    jsonw_array_end(w);
}

/* For the tools, whose requests the HTTP port refuses when there is an admin port. */
static void put_admin_address(const struct master_options *o, struct jsonw *w)
{
    const char *host = o->ip_admin[0] != '\0' ? o->ip_admin : o->ip_bind;
    char address[ADDR_TEXT_MAX];

    if (o->port_admin == 0)
        return;
    addr_join(bytes_str(addr_text_is_any(host) ? o->ip : host), o->port_admin, address);
    jsonw_put_str(w, "AdminAddress", address);
}

void cluster_status_json(const struct master_server *m, struct jsonw *w)
{
    const struct group_view *v = group_view(m->group);

    jsonw_object(w);
    jsonw_put_bool(w, "IsLeader", v->role == GROUP_LEADER);
    jsonw_put_str(w, "Leader", v->leader);
    if (v->member_count > 1)
        put_peers(m, v, w);
    put_admin_address(&m->options, w);
    tls_status(w);
    jsonw_put_u64(w, "MaxVolumeId", sequencer_max_volume_id(m->sequencer));
    jsonw_put_str(w, "TopologyId", sequencer_cluster_id(m->sequencer));
    put_group(m, w);
    replica_status_json(m, w);
    gate_status(&m->gate, w);
    jsonw_object_end(w);
}

/* ---- the page ---- */

static void write_members(const struct group_view *v, struct text_buffer *out)
{
    text_printf(out, "<table><tr><th>Master</th><th>State</th><th class='amount'>Log entries</th></tr>");
    for (const struct group_member *member = v->members; member < v->members + v->member_count; member++) {
        bool well = member->up && !member->cannot_write;

        text_printf(out, "<tr class='%s'><td>", html_class(well ? SEVERITY_FINE : SEVERITY_AT_RISK));
        html_server(out, master_name(member->address).text);
        text_printf(out, "</td><td class='state'>%s</td><td class='amount'>%" PRIu64 "</td></tr>", member_state(v, member),
                    member->last_index);
    }
    text_printf(out, "</table>");
}

void cluster_status_page(const struct master_server *m, struct text_buffer *out)
{
    const struct group_view *v = group_view(m->group);

    text_printf(out, "<section id='masters'><h2>Masters</h2>");
    group_words(v, loop_wall_s(m->loop), say_in_html, out);
    if (v->member_count > 1)
        write_members(v, out);
    text_printf(out, "</section>\n");
}

/* ---- metrics ---- */

static uint32_t members_up(const struct group_view *v)
{
    uint32_t up = 0;

    for (uint32_t i = 0; i < v->member_count; i++)
        up += v->members[i].up;
    return up;
}

void group_status_metrics(const struct master_server *m, struct text_buffer *out)
{
    const struct group_view *v = group_view(m->group);
    const struct {
        const char *name, *type, *help;
        uint64_t value;
    } rows[] = {
        {"SeaweedFS_master_is_leader", "gauge", "whether this master leads", v->role == GROUP_LEADER},
        {"SeaweedFS_master_leader_changes", "counter", "changes of the leader that this master has seen", v->leader_changes},
        {"dfs_master_has_leader", "gauge", "whether this master knows of a leader", v->leader[0] != '\0'},
        {"dfs_master_members", "gauge", "masters in the group", v->member_count},
        {"dfs_master_members_up", "gauge", "those of them that this master hears", members_up(v)},
        {"dfs_master_notices", "gauge", "things that /cluster/status asks an operator to look at", v->notice_count},
        {"dfs_master_term", "gauge", "term of the log", v->term},
        {"dfs_master_log_last_index", "gauge", "last entry of the log", v->last_index},
        {"dfs_master_log_applied_index", "gauge", "last entry that was applied", v->applied_index},
        {"dfs_master_raft_refused_total", "counter", "connections refused at the Raft port", v->refused_connections},
        {"dfs_master_passing_on", "gauge", "requests that wait for a leader or for its answer", m->relay->count},
        {"dfs_master_passed_on_total", "counter", "requests that were for the leader to answer", m->relay->begun},
        {"dfs_master_passed_on_failed_total", "counter", "those of them that were refused for lack of one", m->relay->failed},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        metric_text_head(out, rows[i].name, rows[i].type, rows[i].help);
        metric_text_u64(out, rows[i].name, "", rows[i].value);
    }
    metric_text_head(out, "dfs_master_losses_left", "gauge", "voters that may still fail; below 0 there is no majority");
    metric_text_i64(out, "dfs_master_losses_left", "", group_losses_left(v));
}
