/* Admin requests about replicas.  Each responds with {"Story": [sentences]}, and may be repeated. */
#include <stdlib.h>

#include "master/admin/stop_check.h"
#include "master/api/master_req.h"
#include "master/coding/coding.h"
#include "master/coding/shard_balance.h"
#include "master/coding/shard_drain.h"
#include "master/health/replica_status.h"
#include "master/health/unused_servers.h"
#include "master/lookup/unseen_volumes.h"
#include "master/repair/accept.h"
#include "master/repair/balancer.h"
#include "master/repair/drain.h"
#include "needle/err.h"

struct repair *master_req_planner(struct master_req *q)
{
    if (planner_ready(q->api->repair))
        return q->api->repair;
    master_reply_rejected(q, 503, "starting", REPLICA_STATUS_NOT_READY);
    return NULL;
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
    return (struct reporter){loop_wall_s(q->api->loop), report_to_json, w};
}

static void end_array_and_reply(struct master_req *q, struct jsonw *w)
{
    jsonw_array_end(w);
    jsonw_object_end(w);
    master_reply_json(q, 200, w);
}

void master_repair(struct master_req *q)
{
    struct repair *r = master_req_planner(q);
    struct jsonw w;

    if (r == NULL)
        return;
    uint32_t lost = unseen_volumes_give_up(q->api->lookups);
    struct reporter reporter = master_req_begin_story(q, &w);

    if (lost > 0)
        reportf(&reporter, "%s now declared lost.", phrase_count(lost, "missing directory is", "missing directories are").text);
    r->hurry_ms = planner_now_ms(r);
    planner_wake(r);
    coding_wake(q->api->coding);
    reportf(&reporter,
            "Missing replicas are now rebuilt without waiting for -repairDelay; `dfs cluster status` shows the progress.");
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

static void end_balance_document(const struct master_req *q, struct jsonw *w, const struct balance_plan *plan)
{
    const struct repair *r = q->api->repair;
    bool has_ended = !balancer_is_running(r) && asks(q, "apply");
    bool has_failed = r->balancer.run == BALANCE_RUN_CANCELLED || r->balancer.failures > 0;

    jsonw_array_end(w);
    jsonw_put_bool(w, "Done", has_ended && !has_failed);
    jsonw_put_bool(w, "Failed", has_ended && has_failed);
    jsonw_put_bool(w, "Automatic", balancer_is_automatic(r));
    jsonw_put_u64(w, "PinnedVolumes", raft_cluster_fsm(q->api->raft)->balance.pins.count);
    jsonw_put_array(w, "Moves");
    if (plan != NULL)
        put_moves(w, plan);
    jsonw_array_end(w);
    jsonw_object_end(w);
}

static void follow_balance(struct master_req *q, struct repair *r)
{
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);

    balancer_say_run(r, &reporter);
    end_balance_document(q, &w, NULL);
    master_reply_json(q, 200, &w);
}

static void on_balance_configured(void *arg, int rc, const char *why)
{
    struct master_req *q = arg;
    struct jsonw w;

    if (rc == 0) {
        struct reporter reporter = master_req_begin_story(q, &w);

        balancer_note_mode(q->api->repair);
        if (asks(q, "unpin"))
            reportf(&reporter, "A balance may now move every volume.");
        balancer_say_mode(q->api->repair, &reporter);
        end_balance_document(q, &w, NULL);
        master_reply_json(q, 200, &w);
    } else {
        master_reply_rejected(q, 503, "leader", "%s", why);
    }
    http_req_drop(q->http);
}

static void configure_balance(struct master_req *q, struct bytes mode)
{
    bool unpins = asks(q, "unpin"), is_on = bytes_eq(mode, bytes_str("on"));
    struct entry e = unpins ? ENTRY_BALANCE(BALANCE_FIELD_PIN, balance_pin_value(0, 0))
                            : ENTRY_BALANCE(BALANCE_FIELD_MODE, is_on ? BALANCE_MODE_ON : BALANCE_MODE_OFF);

    if ((mode.n > 0) + unpins + asks(q, "apply") + asks(q, "cancel") > 1)
        http_reply_error(q->http, 406, "give only one of auto, unpin, apply and cancel");
    else if (!unpins && !is_on && !bytes_eq(mode, bytes_str("off")))
        http_reply_error(q->http, 406, "auto must be on or off");
    else if (raft_cluster_propose(q->api->raft, &e, on_balance_configured, q) != 0)
        master_reply_rejected(q, 503, "leader", "the Raft log cannot take an entry now: try again");
    else
        http_req_hold(q->http);
}

static void begin_balance(struct master_req *q, const struct balance_plan *plan, const struct reporter *reporter)
{
    struct repair *r = q->api->repair;
    uint32_t shard_moves = shard_balance_describe(q->api->coding, reporter);

    if (!asks(q, "apply"))
        balancer_say_mode(r, reporter);
    if (plan->count > 0 || shard_moves == 0)
        balance_describe(plan, reporter);
    unused_servers_report(q->api->monitor, reporter);
    if (!repair_stats_settled(&r->repair_stats))
        reportf(reporter, "Volumes that are being repaired, moved or compared were skipped.");
    if (asks(q, "apply") && planner_ready(r))
        balancer_request(r, plan);
    if (plan->count + shard_moves > 0)
        reportf(reporter, "%s",
                asks(q, "apply") ? "Started: `dfs cluster status` shows the progress."
                                 : "This was a dry run: -apply makes these moves.");
}

static void cancel_balance(struct repair *r, const struct reporter *reporter)
{
    bool was_running = balancer_is_running(r), was_automatic = balancer_is_automatic(r);

    reportf(reporter, "%s", was_running ? "The balance is cancelled." : "No balance is in progress.");
    balancer_cancel(r);
    if (was_running && was_automatic)
        balancer_say_mode(r, reporter);
}

/* A response that waits until the state of the run is in the log. */
struct balance_reply {
    struct master_req *request;
    struct jsonw document;
};

static void send_balance_reply(struct balance_reply *reply, int rc, const char *why)
{
    if (rc == 0) {
        master_reply_json(reply->request, 200, &reply->document);
    } else {
        jsonw_release(&reply->document);
        master_reply_rejected(reply->request, 503, "leader", "%s", why);
    }
    free(reply);
}

static void on_balance_saved(void *arg, int rc, const char *why)
{
    struct balance_reply *reply = arg;
    struct http_req *http = reply->request->http;

    send_balance_reply(reply, rc, why);
    http_req_drop(http);
}

static void reply_balance(struct master_req *q, struct repair *r, const struct balance_plan *plan)
{
    struct balance_reply *reply = malloc(sizeof *reply);

    if (reply == NULL) {
        http_reply_error(q->http, 500, "%s", dfs_err_text(DFS_ENOMEM));
        return;
    }
    struct reporter reporter = master_req_begin_story(q, &reply->document);

    reply->request = q;
    if (asks(q, "cancel")) {
        cancel_balance(r, &reporter);
    } else if (plan != NULL) {
        begin_balance(q, plan, &reporter);
    } else {
        reportf(&reporter,
                "A balance is in progress: `dfs cluster status` shows its progress, and `dfs balance -cancel` stops it.");
        if (asks(q, "apply"))
            balancer_request(r, NULL);
        if (r->balancer.pause != NULL)
            balancer_say_run(r, &reporter);
    }
    end_balance_document(q, &reply->document, plan);

    bool is_saved = !planner_ready(r) || r->balancer.run == raft_cluster_fsm(q->api->raft)->balance.run;

    if (is_saved || !(asks(q, "apply") || asks(q, "cancel")))
        send_balance_reply(reply, 0, NULL);
    else if (balancer_save(r, on_balance_saved, reply) != 0)
        send_balance_reply(reply, DFS_EAGAIN, "the Raft log cannot take an entry now: try again");
    else
        http_req_hold(q->http);
}

void master_balance(struct master_req *q)
{
    struct bytes mode = http_params_get(&q->params, "auto");
    bool cancel = asks(q, "cancel"), follow = asks(q, "follow") && !cancel;
    struct balance_plan plan;

    if (mode.n > 0 || asks(q, "unpin")) {
        configure_balance(q, mode);
        return;
    }
    struct repair *r = master_req_planner(q);

    if (r == NULL)
        return;
    if (follow) {
        follow_balance(q, r);
    } else if (cancel || balancer_is_running(r)) {
        reply_balance(q, r, NULL);
    } else if (!shard_balance_can_plan(q->api->coding)) {
        master_reply_rejected(q, 503, "starting", "the leader is counting the shards: try again");
    } else {
        balance_plan(r, false, &plan);
        reply_balance(q, r, &plan);
    }
}

static void reply_drain(struct master_req *q, bool on)
{
    uint32_t disks = drain_count_disks(q->api->repair, server_of(q));
    bool checked = asks(q, "check") && !asks(q, "apply") && !asks(q, "cancel");
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);
    struct data_node *n = topology_find_node(q->api->topology, bytes_str(server_of(q)));
    struct stop_verdict verdict = {0};

    if (n != NULL && (on || checked))
        stop_check_drain(q->api->policies, n, NULL, &reporter);
    bool done = on && drain_say(q->api->repair, server_of(q), &reporter);

    if (done && n != NULL && n->up)
        stop_check_retirement(q->api->stop_checker, n, &verdict);
    stop_verdict_report(&verdict, &reporter);
    if (!on && checked)
        shard_drain_say_dry_run(q->api->coding, n, DIR_NONE, &reporter);
    if (!on && checked)
        drain_say_dry_run(q->api->repair, server_of(q), &reporter);
    else if (!on)
        reportf(&reporter, "%s is not being drained.", server_of(q));
    if (!on && disks > 0)
        reportf(&reporter, "%s still drained: `dfs disk drain -cancel` ends that.",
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

    planner_wake(q->api->repair);
    if (rc == 0 && asks(q, "cancel"))
        drain_note_cancelled(q->api->repair, server_of(q));
    if (rc == 0)
        reply_drain(q, !asks(q, "cancel"));
    else
        master_reply_rejected(q, 503, "leader", "%s", why);
    http_req_drop(q->http);
}

void master_drain(struct master_req *q)
{
    struct repair *r = master_req_planner(q);
    struct stats_examples missing = {0};
    bool on = false, cancel = asks(q, "cancel");
    const char *url = server_of(q);

    if (r == NULL)
        return;
    struct reporter reporter = planner_speaker(r, &missing);

    if (drain_is_on(r, url, &on) != 0)
        http_reply_error(q->http, 404, "unknown volume server '%.100s': `dfs node ls` lists the servers", url);
    else if (!cancel && !on && (asks(q, "apply") || asks(q, "check")) && !server_drain_is_possible(q->api->coding, url, &reporter))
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
    struct repair *r = master_req_planner(q);
    struct stats_examples said = {0};
    struct jsonw w;
    uint64_t id;

    if (r == NULL)
        return;
    if (http_params_u64(&q->params, "volumeId", 0, &id) != 0 || id == 0 || id > UINT32_MAX || server_of(q)[0] == '\0') {
        http_reply_error(q->http, 406, "volumeId and server are required");
        return;
    }
    struct reporter reporter = planner_speaker(r, &said);
    int rc = accept_replica(r, (uint32_t)id, server_of(q), asks(q, "apply"), &reporter);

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
