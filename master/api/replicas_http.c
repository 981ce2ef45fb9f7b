/* Admin requests about replicas.  Each responds with {"Story": [sentences]}, and may be repeated. */
#include "master/api/master_req.h"
#include "master/coding/coding.h"
#include "master/coding/shard_balance.h"
#include "master/coding/shard_drain.h"
#include "master/health/replica_status.h"
#include "master/health/stop_check.h"
#include "master/health/unused_servers.h"
#include "master/repair/accept.h"
#include "master/repair/balance.h"
#include "master/repair/drain.h"
#include "needle/err.h"

static bool has_one_server_with_disks(const struct topology *t)
{
    return t->node_count == 1 && t->nodes->up && t->nodes->disk_count > 1;
}

struct repair *master_req_planner(struct master_req *q, bool for_plan)
{
    struct master_server *m = q->master;
    bool is_alone = has_one_server_with_disks(&m->topology);
    bool lacks_sets = is_alone && raft_cluster_fsm(m->raft)->sets.rows.count < m->topology.volume_count; /* they have just begun */

    if (controller_is_active(m->controller) ? planner_ready(m->repair) && !(for_plan && lacks_sets) : for_plan && is_alone)
        return m->repair;
    if (controller_is_active(q->master->controller))
        master_reply_rejected(q, 503, "starting", "%s", replica_status_why_not_ready(q->master));
    else
        http_reply_error(q->http, 409, "%s", replica_status_why_not_ready(q->master));
    return NULL;
}

bool master_req_may_move(struct master_req *q)
{
    if (planner_ready(q->master->repair))
        return true;
    raft_cluster_want_sets(q->master->raft);
    master_reply_rejected(q, 503, "starting", "the masters are starting to keep replica sets, which all of them must support");
    return false;
}

static bool asks(const struct master_req *q, const char *what)
{
    return http_params_bool(&q->params, what, false);
}

static const char *server_of(const struct master_req *q)
{
    struct bytes server = http_params_get(&q->params, "server");

    return server.n > 0 ? server.p : "";
}

struct reporter master_req_begin_story(const struct master_req *q, struct jsonw *w)
{
    jsonw_init(w, master_req_pretty(q));
    jsonw_object(w);
    jsonw_put_array(w, "Story");
    return (struct reporter){loop_wall_s(q->master->loop), report_to_json, w};
}

static void end_array_and_reply(struct master_req *q, struct jsonw *w)
{
    jsonw_array_end(w);
    jsonw_object_end(w);
    master_reply_json(q, 200, w);
}

/* A single server has nothing to repair from, and can only give its missing directories up. */
void master_repair(struct master_req *q)
{
    struct master_server *m = q->master;
    uint32_t lost = !controller_is_active(m->controller) || planner_ready(m->repair) ? unseen_volumes_give_up(m) : 0;
    struct repair *r = lost > 0 && !controller_is_active(m->controller) ? NULL : master_req_planner(q, false);
    struct jsonw w;

    if (r == NULL && lost == 0)
        return;
    struct reporter s = master_req_begin_story(q, &w);

    if (lost > 0)
        reportf(&s, "%s now declared lost.", phrase_count(lost, "missing directory is", "missing directories are").text);
    if (r != NULL) {
        r->hurry_ms = planner_now_ms(r);
        planner_wake(r);
        coding_wake(m->coding);
        reportf(&s, "Missing replicas are now rebuilt without waiting for -repairDelay; `dfs cluster status` shows the progress.");
    }
    end_array_and_reply(q, &w);
}

static void put_moves(struct jsonw *w, const struct balance_plan *plan)
{
    for (const struct balance_move *m = plan->moves; m < plan->moves + plan->count; m++) {
        jsonw_object(w);
        jsonw_put_u64(w, "Id", m->volume_id);
        jsonw_put_u64(w, "Size", m->bytes);
        jsonw_put_str(w, "From", m->from->url);
        jsonw_put_str(w, "To", m->to->url);
        jsonw_put_u64(w, "FromDisk", m->from_dir);
        jsonw_put_u64(w, "ToDisk", m->to_dir);
        jsonw_object_end(w);
    }
}

static void end_balance_reply(struct master_req *q, struct jsonw *w, const struct balance_plan *plan)
{
    const struct balance *b = &q->master->repair->balance;
    bool has_ended = b->was_asked && !b->on && !shard_balance_is_on(q->master->coding) && asks(q, "apply");

    jsonw_array_end(w);
    jsonw_put_bool(w, "Done", has_ended && !b->cancelled && b->failures == 0);
    jsonw_put_bool(w, "Failed", has_ended && (b->cancelled || b->failures > 0));
    jsonw_put_array(w, "Moves");
    put_moves(w, plan);
    end_array_and_reply(q, w);
}

/* A balance ends with its leader, so the next one plans again for a client that follows it. */
static void follow_balance(struct master_req *q, struct repair *r)
{
    struct balance_plan plan = {0};
    struct jsonw w;
    struct reporter s = master_req_begin_story(q, &w);

    if (!r->balance.was_asked && asks(q, "apply") && balance_may_resume(r)) {
        balance_plan(r, &plan);
        balance_apply(r, &plan);
        shard_balance_set(q->master->coding, true);
    }
    if (shard_balance_is_on(q->master->coding) && !r->balance.on)
        reportf(&s, "The balance is moving shards.");
    else
        balance_say(r, &s);
    end_balance_reply(q, &w, &plan);
}

static void begin_balance(struct master_req *q, const struct balance_plan *plan, const struct reporter *s)
{
    struct repair *r = q->master->repair;
    uint32_t shard_moves = shard_balance_describe(q->master->coding, s);

    if (plan->count > 0 || shard_moves == 0)
        balance_describe(plan, s);
    unused_servers_report(q->master, s);
    if (!repair_stats_settled(&r->repair_stats))
        reportf(s, "Volumes that are being repaired, moved or compared were skipped.");
    if (asks(q, "apply")) {
        balance_apply(r, plan);
        shard_balance_set(q->master->coding, true);
    }
    if (plan->count + shard_moves > 0)
        reportf(s, "%s",
                asks(q, "apply") ? "Started: `dfs cluster status` shows the progress."
                                 : "This was a dry run: -apply makes these moves.");
}

void master_balance(struct master_req *q)
{
    bool cancel = asks(q, "cancel"), follow = asks(q, "follow") && !cancel;
    struct repair *r = master_req_planner(q, !cancel && !follow);
    struct balance_plan plan = {0};
    struct jsonw w;

    if (r == NULL)
        return;
    if (follow) {
        follow_balance(q, r);
        return;
    }
    bool is_on = r->balance.on || shard_balance_is_on(q->master->coding);

    if (!cancel && !is_on && !shard_balance_can_plan(q->master->coding)) {
        master_reply_rejected(q, 503, "starting", "the leader is counting the shards: try again");
        return;
    }
    if (!cancel && !is_on)
        balance_plan(r, &plan);
    if (plan.count > 0 && asks(q, "apply") && !master_req_may_move(q))
        return;
    struct reporter s = master_req_begin_story(q, &w);

    if (cancel) {
        reportf(&s, "%s", is_on ? "The balance is cancelled." : "No balance is in progress.");
        r->balance.cancelled |= is_on;
        balance_cancel(r);
        shard_balance_set(q->master->coding, false);
    } else if (is_on) {
        reportf(&s, "A balance is in progress: `dfs cluster status` shows its progress, and `dfs balance -cancel` stops it.");
    } else {
        begin_balance(q, &plan, &s);
    }
    end_balance_reply(q, &w, &plan);
}

static void reply_drain(struct master_req *q, bool on)
{
    uint32_t disks = drain_count_disks(q->master->repair, server_of(q));
    bool checked = asks(q, "check") && !asks(q, "apply") && !asks(q, "cancel");
    struct jsonw w;
    struct reporter s = master_req_begin_story(q, &w);
    bool done = on && drain_say(q->master->repair, server_of(q), &s);
    struct data_node *n = topology_find_node(&q->master->topology, bytes_str(server_of(q)));
    struct stop_verdict verdict = {0};

    if (done && n != NULL && n->up)
        stop_check_retirement(q->master, n, &verdict);
    stop_verdict_report(&verdict, &s);
    if (!on && checked)
        shard_drain_say_dry_run(q->master->coding, n, DIR_NONE, &s);
    if (!on && checked)
        drain_say_dry_run(q->master->repair, server_of(q), &s);
    else if (!on)
        reportf(&s, "%s is not being drained.", server_of(q));
    if (!on && disks > 0)
        reportf(&s, "%s still drained: `dfs disk drain -cancel` ends that.",
                phrase_count(disks, "of its disks is", "of its disks are").text);
    jsonw_array_end(&w);
    jsonw_put_bool(&w, "Draining", on);
    jsonw_put_bool(&w, "MayBeStopped", done); /* commands wait for it, so it ignores the other daemons */
    if (done)
        stop_verdict_json(&verdict, &w);
    jsonw_put_bool(&w, "Checked", checked);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

static void on_drain_set(void *arg, int rc, const char *why)
{
    struct master_req *q = arg;

    planner_wake(q->master->repair);
    if (rc == 0)
        reply_drain(q, !asks(q, "cancel"));
    else
        master_reply_rejected(q, 503, "leader", "%s", why);
    http_req_drop(q->http);
}

static bool may_drain(const struct master_req *q, const char *url, const struct reporter *s)
{
    struct master_server *m = q->master;

    return drain_is_possible(m->repair, url, s) &&
           shard_drain_is_possible(m->coding, topology_find_node(&m->topology, bytes_str(url)), DIR_NONE, s);
}

void master_drain(struct master_req *q)
{
    struct repair *r = master_req_planner(q, false);
    struct stats_examples missing = {0};
    bool on = false, cancel = asks(q, "cancel");
    const char *url = server_of(q);

    if (r == NULL)
        return;
    struct reporter s = planner_speaker(r, &missing);

    if (drain_is_on(r, url, &on) != 0)
        http_reply_error(q->http, 404, "unknown volume server '%.100s': `dfs node ls` lists the servers", url);
    else if (!cancel && !on && (asks(q, "apply") || asks(q, "check")) && !may_drain(q, url, &s))
        http_reply_error(q->http, 409, "%s cannot be drained. %s", url, missing.first[0]);
    else if (!cancel && !asks(q, "apply"))
        reply_drain(q, on);
    else if (drain_set(r, url, !cancel, on_drain_set, q) != 0)
        master_reply_rejected(q, 503, "leader", "the Raft log cannot take an entry now: try again");
    else
        http_req_hold(q->http);
}

void master_accept(struct master_req *q)
{
    struct repair *r = master_req_planner(q, false);
    struct stats_examples said = {0};
    struct jsonw w;
    uint64_t id;

    if (r == NULL)
        return;
    if (http_params_u64(&q->params, "volumeId", 0, &id) != 0 || id == 0 || id > UINT32_MAX || server_of(q)[0] == '\0') {
        http_reply_error(q->http, 406, "volumeId and server are required");
        return;
    }
    struct reporter s = planner_speaker(r, &said);
    int rc = accept_replica(r, (uint32_t)id, server_of(q), asks(q, "apply"), &s);

    if (rc == DFS_EAGAIN) {
        master_reply_rejected(q, 503, "changing", "%s", said.first[0]);
    } else if (rc != 0) {
        http_reply_error(q->http, rc == DFS_ENOTFOUND ? 404 : 409, "%s", said.first[0]);
    } else {
        master_req_begin_story(q, &w);
        for (uint32_t i = 0; i < said.count; i++)
            report_to_json(&w, said.first[i]);
        end_array_and_reply(q, &w);
    }
}
