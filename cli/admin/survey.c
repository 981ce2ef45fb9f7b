/* Asking all masters for their status. */
#include "cli/admin/survey.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/tool_run.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/http/http_client.h"

/* The leader knows who is down, so the others are not waited for much longer. */
#define AFTER_LEADER_MS 1000u

const char *survey_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));

    return text != NULL ? text : "";
}

void survey_print_json(json_t *document)
{
    json_dumpf(document, stdout, JSON_INDENT(2));
    putchar('\n');
    json_decref(document);
}

void survey_print_lines(const json_t *texts)
{
    for (size_t i = 0; json_is_string(json_array_get(texts, i)); i++) {
        advice_print(stdout, json_string_value(json_array_get(texts, i)), json_string_length(json_array_get(texts, i)));
        putchar('\n');
    }
}

static bool leads(const struct surveyed *m)
{
    return json_is_true(json_object_get(m->status, "IsLeader"));
}

static int on_body(void *arg, struct http_call *call, struct bytes in)
{
    struct surveyed *m = arg;

    (void)call;
    if (in.n > sizeof m->answer - m->answer_bytes)
        return DFS_ETOOBIG;
    memcpy(m->answer + m->answer_bytes, in.p, in.n);
    m->answer_bytes += in.n;
    return 0;
}

static void on_done(void *arg, struct http_call *call, int rc, int status)
{
    struct surveyed *m = arg;

    (void)call;
    if (rc == 0 && status == 200)
        m->status = json_loadb(m->answer, m->answer_bytes, 0, NULL);
    bool is_withheld = json_object_get(m->status, "error") != NULL; /* the response for probes */
    if (is_withheld) {
        json_decref(m->status);
        m->status = NULL;
    }
    m->group = json_object_get(m->status, "Group");
    if (rc == DFS_EUNAVAILABLE)
        m->error = "no connection";
    else if (status == 400)
        m->error = "it is no master, or wants TLS: see -security";
    else if (status == 401 || is_withheld)
        m->error = "it wants the cluster's key or an address on its white list";
    else if (m->status == NULL)
        m->error = rc == 0 ? "what listens there is no master" : dfs_err_text(rc == DFS_ECANCELLED ? DFS_ETIMEOUT : rc);
    if (--m->survey->pending == 0)
        loop_stop(m->survey->loop);
    else if (leads(m))
        loop_timer_set(&m->survey->enough, AFTER_LEADER_MS);
}

static void on_enough(void *arg)
{
    struct survey *s = arg;

    http_client_stop(s->client);
}

static int add_master(struct bytes entry, void *arg)
{
    struct survey *s = arg;
    struct surveyed *m;

    if (s->count == SURVEY_MASTERS_MAX)
        return DFS_ETOOBIG;
    m = &s->masters[s->count++];
    m->survey = s;
    if (addr_parse(entry, &m->at) != 0)
        return DFS_EINVAL;
    addr_format(&m->at, m->name);
    m->at.role = ADDR_OF_MASTER;
    if (addr_look_up(&m->at) != 0)
        m->error = "its name is not known";
    return 0;
}

static void ask(struct surveyed *m, uint32_t timeout_ms)
{
    static const struct http_call_ops ops = {.on_body = on_body, .on_done = on_done};
    struct http_call_request call = {.addr = &m->at, .method = HTTP_GET, .target = BYTES_LIT("/cluster/status"),
                                     .deadline_ms = timeout_ms, .ops = &ops, .arg = m};
    int rc = http_call_start(m->survey->client, &call, NULL);

    if (rc == 0)
        m->survey->pending++;
    else
        m->error = dfs_err_text(rc);
}

/* Only the leader knows of the copies.  One that cannot be reached from here is left out again. */
static void ask_leader(struct survey *s, uint32_t timeout_ms)
{
    const struct surveyed *best = survey_best(s);
    struct surveyed *leader = &s->masters[s->count];
    bool is_new;

    if (best == NULL || best->group == NULL || leads(best) || s->count == SURVEY_MASTERS_MAX)
        return;
    is_new = add_master(bytes_str(survey_text(best->status, "Leader")), s) == 0 && leader->error == NULL;
    for (const struct surveyed *m = s->masters; m < leader; m++)
        is_new &= strcmp(m->name, leader->name) != 0;
    if (is_new)
        ask(leader, timeout_ms);
    if (s->pending != 0)
        loop_run(s->loop);
    s->count -= leader->status == NULL;
}

static int survey_take(const char *masters, uint32_t timeout_ms, struct survey **out)
{
    struct survey *s = calloc(1, sizeof *s);
    struct http_client_options o;
    int rc;

    if (s == NULL)
        return DFS_ENOMEM;
    rc = addr_list_each(bytes_str(masters), add_master, s);
    if (rc == 0)
        rc = s->count != 0 ? loop_new("client", &s->loop) : DFS_EINVAL;
    http_client_options_init(&o);
    o.loop = s->loop;
    if (rc == 0)
        rc = http_client_new(&o, &s->client);
    if (rc != 0) {
        survey_free(s);
        return rc;
    }
    loop_timer_init(&s->enough, s->loop, on_enough, s);
    for (uint32_t i = 0; i < s->count; i++)
        if (s->masters[i].error == NULL)
            ask(&s->masters[i], timeout_ms);
    if (s->pending != 0)
        loop_run(s->loop);
    ask_leader(s, timeout_ms);
    loop_timer_release(&s->enough);
    *out = s;
    return 0;
}

int survey_masters(const char *tool, const struct tool_options *o, struct survey **out)
{
    int rc = survey_take(o->server, o->status_timeout_ms, out);

    if (rc == DFS_EINVAL || rc == DFS_ETOOBIG) {
        tool_usage(tool, "-master takes 1 to 16 masters as host:port");
        return 2;
    }
    if (rc != 0)
        tool_complain(tool, "cannot ask the masters: %s", dfs_err_text(rc));
    return rc != 0;
}

int survey_group(const char *tool, const struct tool_options *o, struct survey **out)
{
    struct survey *s = NULL;
    const struct surveyed *best;
    int status = survey_masters(tool, o, &s);

    if (status != 0)
        return status;
    best = survey_best(s);
    if (best != NULL && best->group != NULL) {
        *out = s;
        return 0;
    }
    if (best == NULL)
        tool_complain(tool, "no master answers (%s: %s): start them, or name them with -master", s->masters[0].name,
                      s->masters[0].error);
    else
        tool_complain(tool, "%s tells of no group: it is a master of SeaweedFS, or of an older dfs", best->name);
    survey_free(s);
    return 1;
}

void survey_free(struct survey *s)
{
    for (uint32_t i = 0; i < s->count; i++)
        json_decref(s->masters[i].status);
    http_client_free(s->client);
    loop_free(s->loop);
    free(s);
}

static uint64_t standing(const struct surveyed *m)
{
    bool member = leads(m) || strcmp(survey_text(m->group, "Role"), "follower") == 0;
    uint64_t term = member ? (uint64_t)json_integer_value(json_object_get(m->group, "Term")) + 1 : 0;

    return 3 * term + leads(m) + (survey_text(m->status, "Leader")[0] != '\0');
}

const struct surveyed *survey_best(const struct survey *s)
{
    const struct surveyed *best = NULL;

    for (uint32_t i = 0; i < s->count; i++)
        if (s->masters[i].status != NULL && (best == NULL || standing(&s->masters[i]) > standing(best)))
            best = &s->masters[i];
    return best;
}
