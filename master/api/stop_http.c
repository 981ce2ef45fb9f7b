/* The request of `dfs ok-to-stop`, which may also plan the stop, or end a planned one.  It may be repeated. */
#include <stdio.h>

#include "master/admin/stop_check.h"
#include "master/admin/stop_targets.h"
#include "master/api/master_req.h"
#include "master/base/planned_stops.h"
#include "master/coding/coding.h"
#include "master/lookup/lookup.h"
#include "master/raft/members.h"
#include "master/repair/planner.h"
#include "needle/err.h"
#include "net/address_forms.h"

/* The planned stops that change. */
struct stop_plan {
    uint32_t locations[PLANNED_STOPS_MAX]; /* one of each volume server */
    uint32_t count;
    const struct raft_member *masters[RAFT_MEMBERS_MAX];
    uint32_t master_count;
};

static const char *text_of(const struct master_req *q, const char *key)
{
    struct bytes value = http_params_get(&q->params, key);

    return value.n > 0 ? value.p : "";
}

static bool cancels(const struct master_req *q)
{
    return http_params_bool(&q->params, "cancel", false);
}

/* ---- the targets ---- */

struct naming {
    struct stop_targets *targets;
    const struct reporter *why;
};

static int add_name(struct bytes entry, void *arg)
{
    const struct naming *naming = arg;
    struct bytes node = address_authority(entry);
    char name[ADDR_TEXT_MAX];
    uint16_t port;

    if (!address_split(node, name, &port) || port != 0)
        (void)snprintf(name, sizeof name, "%.*s", (int)min_u64(node.n, sizeof name), node.p);
    return stop_targets_add_name(naming->targets, name, naming->why);
}

/* Returns false after responding with an error. */
static bool find_targets(struct master_req *q, struct stop_targets *t)
{
    const char *data_center = text_of(q, "dataCenter"), *rack = text_of(q, "rack");
    struct stats_examples said = {0};
    struct reporter why = planner_speaker(q->api->repair, &said);
    int rc = addr_list_each(bytes_str(text_of(q, "nodes")), add_name, &(struct naming){t, &why});

    if (rc == 0 && (data_center[0] != '\0' || rack[0] != '\0'))
        rc = stop_targets_add_domain(t, data_center, rack, &why);
    if (rc == 0 && t->addresses.count + t->hosts.count > 0)
        return true;
    if (rc == 0)
        http_reply_error(q->http, 400, "nodes, rack or dataCenter is required");
    else if (said.count == 0)
        http_reply_error(q->http, 500, "%s", dfs_err_text(rc));
    else
        http_reply_error(q->http, rc == DFS_ENOTFOUND ? 404 : 400, "%s", said.first[0]);
    return false;
}

/* ---- the response ---- */

static void report_plans(const struct stop_targets *t, const struct reporter *reporter)
{
    struct planned_stop stop;

    for (uint32_t cursor = 0; planned_stops_next(t->checker->stops, &cursor, &stop);)
        if (stop_targets_have_address(t, stop.server))
            reportf(reporter, "The repair of %s is suspended until %s.", stop.server,
                    phrase_time(reporter->now_s + stop.left_s).text);
}

static void reply_verdict(struct master_req *q, const struct stop_targets *t, const struct stop_verdict *verdict)
{
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);

    reportf(&reporter, "%s", verdict->obstacles == 0 ? "OK to stop." : "NOT OK to stop.");
    stop_verdict_report(verdict, &reporter);
    report_plans(t, &reporter);
    jsonw_array_end(&w);
    stop_verdict_json(verdict, &w);
    jsonw_put_array(&w, "Servers");
    for (const struct stop_server *x = id_table_next(&t->servers, 0); x != NULL; x = id_table_next(&t->servers, x->number))
        report_to_json(&w, x->node->url);
    jsonw_array_end(&w);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

static void reply_cancelled(struct master_req *q)
{
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);

    reportf(&reporter, "No stop is planned there any longer, so -repairDelay applies.");
    jsonw_array_end(&w);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* ---- planned stops ---- */

static void respond(struct master_req *q, uint32_t seconds, bool changes_plan);

static void on_planned(void *arg, int rc, const char *why)
{
    struct master_req *q = arg;

    q->api->is_planning_stop = false;
    planner_wake(q->api->repair);
    coding_wake(q->api->coding);
    if (rc == 0)
        respond(q, 0, false);
    else
        master_reply_rejected(q, 503, "leader", "%s", why);
    http_req_drop(q->http);
}

static bool plan_has(const struct fsm *state, const struct stop_plan *plan, const char *server)
{
    for (uint32_t i = 0; i < plan->count; i++)
        if (strcmp(state->locations[plan->locations[i] - 1].server, server) == 0)
            return true;
    return false;
}

/* Lists the planned stops of the targets, and then with `adds` their other servers.  False: there would be too many. */
static bool make_plan(const struct stop_targets *t, bool adds, struct stop_plan *plan)
{
    const struct fsm *state = raft_cluster_fsm(t->checker->raft);
    struct planned_stop stop;
    uint32_t others = 0;

    for (uint32_t cursor = 0; plan->count < PLANNED_STOPS_MAX && planned_stops_next(t->checker->stops, &cursor, &stop);) {
        if (stop_targets_have_address(t, stop.server))
            plan->locations[plan->count++] = stop.location;
        else
            others++;
    }
    for (const struct fsm_location *l = state->locations; adds && l < state->locations + state->location_count; l++) {
        if (l->use == LOCATION_REPLACED || !stop_targets_have_address(t, l->server) || plan_has(state, plan, l->server))
            continue;
        if (plan->count + others >= PLANNED_STOPS_MAX)
            return false;
        plan->locations[plan->count++] = l->number;
    }
    return true;
}

static void plan_masters(const struct stop_targets *t, bool adds, struct stop_plan *plan)
{
    const struct raft_view *v = raft_view(t->checker->raft);

    for (const struct raft_member *member = v->members; member < v->members + v->member_count; member++) {
        struct master_name name = master_name(member->address);

        if (!stop_targets_have_address(t, name.text))
            continue;
        if (planned_stop_is_pending_for(t->checker->stops, member) || (adds && !stop_targets_have_server_beside(t, name.text)))
            plan->masters[plan->master_count++] = member;
    }
}

static int propose_plan(struct master_req *q, const struct stop_targets *t, const struct stop_plan *plan, uint32_t seconds)
{
    const struct fsm *state = raft_cluster_fsm(q->api->raft);
    uint32_t left = plan->count + plan->master_count;
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < plan->count; i++) {
        bool includes_host = stop_targets_have_host(t, state->locations[plan->locations[i] - 1].server);

        left--;
        rc = planned_stop_propose(q->api->stops, plan->locations[i], seconds, includes_host, left == 0 ? on_planned : NULL, q);
    }
    for (uint32_t i = 0; rc == 0 && i < plan->master_count; i++) {
        left--;
        rc = planned_stop_propose_for(q->api->stops, plan->masters[i], seconds, left == 0 ? on_planned : NULL, q);
    }
    return rc;
}

/* Returns false if nothing has to change, and the caller is to respond. */
static bool change_plan(struct master_req *q, const struct stop_targets *t, uint32_t seconds)
{
    struct stop_plan plan = {0};

    if (!make_plan(t, seconds > 0, &plan)) {
        http_reply_error(q->http, 409, "at most %u servers can have a planned stop at a time", PLANNED_STOPS_MAX);
        return true;
    }
    plan_masters(t, seconds > 0, &plan);
    if (plan.count + plan.master_count == 0)
        return false;
    if (propose_plan(q, t, &plan, seconds) != 0) {
        master_reply_rejected(q, 503, "leader", "the Raft log cannot take an entry now: try again");
        return true;
    }
    q->api->is_planning_stop = true;
    http_req_hold(q->http);
    return true;
}

/* ---- the request ---- */

static void respond_for(struct master_req *q, const struct stop_targets *t, uint32_t seconds, bool changes_plan)
{
    struct stop_verdict verdict;

    if (cancels(q)) {
        if (!changes_plan || !change_plan(q, t, 0))
            reply_cancelled(q);
        return;
    }
    stop_check(t, &verdict);
    if (!changes_plan || verdict.obstacles != 0 || !change_plan(q, t, seconds))
        reply_verdict(q, t, &verdict);
}

static void respond(struct master_req *q, uint32_t seconds, bool changes_plan)
{
    struct stop_targets t = {.checker = q->api->stop_checker};

    if (find_targets(q, &t))
        respond_for(q, &t, seconds, changes_plan);
    stop_targets_release(&t);
}

void master_ok_to_stop(struct master_req *q)
{
    struct master_api *api = q->api;
    uint64_t seconds;

    if (http_params_u64(&q->params, "seconds", 0, &seconds) != 0 || seconds > PLANNED_STOP_MAX_S) {
        http_reply_error(q->http, 400, "seconds must be a number up to %u", PLANNED_STOP_MAX_S);
        return;
    }
    if (!planner_ready(api->repair)) {
        master_reply_rejected(q, 503, "starting", "the leader is still counting the replicas: try again");
        return;
    }
    bool changes_plan = seconds > 0 || cancels(q);

    if (changes_plan && api->is_planning_stop) /* neither of two plans would be judged with the other */
        master_reply_rejected(q, 503, "changing", "another stop is being planned: try again");
    else
        respond(q, (uint32_t)seconds, changes_plan);
}
