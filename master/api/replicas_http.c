/* Admin requests about replicas.  Each responds with {"Story": [sentences]}, and may be repeated. */
#include "master/api/master_req.h"
#include "master/health/replica_status.h"
#include "master/repair/accept.h"
#include "master/repair/balance.h"
#include "master/repair/drain.h"
#include "needle/err.h"

/* Returns the planner, or responds with an error and returns NULL. */
static struct repair *planner_of(struct master_req *q)
{
    if (planner_ready(q->master->repair))
        return q->master->repair;
    if (controller_is_active(q->master->controller))
        master_reply_rejected(q, 503, "starting", "%s", replica_status_why_not_ready(q->master));
    else
        http_reply_error(q->http, 409, "%s", replica_status_why_not_ready(q->master));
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

static struct reporter begin_story(const struct master_req *q, struct jsonw *w)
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

/* A single server has nothing to repair from.  Returns false if it has not responded. */
static bool give_up_dirs(struct master_req *q)
{
    uint32_t count = controller_is_active(q->master->controller) ? 0 : locations_give_up_lost(&q->master->grower.plans.locations);
    struct jsonw w;

    if (count == 0)
        return false;
    struct reporter s = begin_story(q, &w);

    reportf(&s, "%s now declared lost.", phrase_count(count, "missing directory is", "missing directories are").text);
    end_array_and_reply(q, &w);
    return true;
}

void master_repair(struct master_req *q)
{
    struct repair *r = give_up_dirs(q) ? NULL : planner_of(q);
    struct jsonw w;

    if (r == NULL)
        return;
    struct reporter s = begin_story(q, &w);

    r->hurry_ms = planner_now_ms(r);
    planner_wake(r);
    reportf(&s, "Missing replicas are now rebuilt without waiting for -repairDelay; `dfs cluster status` shows the progress.");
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
        jsonw_object_end(w);
    }
}

void master_balance(struct master_req *q)
{
    struct repair *r = planner_of(q);
    struct balance_plan plan = {0};
    struct jsonw w;

    if (r == NULL)
        return;
    struct reporter s = begin_story(q, &w);

    if (asks(q, "cancel")) {
        reportf(&s, "%s", r->balance.on ? "The balance is cancelled." : "No balance is in progress.");
        balance_cancel(r);
    } else if (r->balance.on) {
        reportf(&s, "A balance is in progress: `dfs cluster status` shows its progress, and `dfs balance -cancel` stops it.");
    } else {
        balance_plan(r, &plan);
        balance_describe(&plan, &s);
        if (!repair_stats_settled(&r->repair_stats))
            reportf(&s, "Volumes that are being repaired, moved or compared were skipped.");
        if (asks(q, "apply"))
            balance_apply(r, &plan);
    }
    if (plan.count > 0)
        reportf(&s, "%s",
                r->balance.on ? "Started: `dfs cluster status` shows the progress."
                              : "This was a dry run: -apply makes these moves.");
    jsonw_array_end(&w);
    jsonw_put_array(&w, "Moves");
    put_moves(&w, &plan);
    end_array_and_reply(q, &w);
}

static void reply_drain(struct master_req *q, bool on)
{
    struct jsonw w;
    struct reporter s = begin_story(q, &w);
    bool done = on && drain_say(q->master->repair, server_of(q), &s);

    if (!on)
        reportf(&s, "%s is not being drained.", server_of(q));
    jsonw_array_end(&w);
    jsonw_put_bool(&w, "Draining", on);
    jsonw_put_bool(&w, "MayBeStopped", done);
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

void master_drain(struct master_req *q)
{
    struct repair *r = planner_of(q);
    struct stats_examples missing = {0};
    bool on = false, cancel = asks(q, "cancel");
    const char *url = server_of(q);

    if (r == NULL)
        return;
    struct reporter s = planner_speaker(r, &missing);

    if (drain_is_on(r, url, &on) != 0)
        http_reply_error(q->http, 404, "unknown volume server '%.100s': use the address that /dir/status shows", url);
    else if (!cancel && !asks(q, "apply"))
        reply_drain(q, on);
    else if (!cancel && !on && !drain_is_possible(r, url, &s))
        http_reply_error(q->http, 409, "%s cannot be drained. %s", url, missing.first[0]);
    else if (drain_set(r, url, !cancel, on_drain_set, q) != 0)
        master_reply_rejected(q, 503, "leader", "the Raft log cannot take an entry now: try again");
    else
        http_req_hold(q->http);
}

void master_accept(struct master_req *q)
{
    struct repair *r = planner_of(q);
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
        begin_story(q, &w);
        for (uint32_t i = 0; i < said.count; i++)
            report_to_json(&w, said.first[i]);
        end_array_and_reply(q, &w);
    }
}
