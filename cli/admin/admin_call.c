/* Finds the port that accepts an administrator's request, repeats it through an election, and explains failures. */
#include "cli/admin/admin_call.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "cli/admin/tool_run.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/client/master_start.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"
#include "net/version.h"
#include "net/wire_phrases.h"

#define RETRY_EVERY_MS 250u
#define POLL_BACKOFF      ((struct backoff){.first_ms = 50, .limit_ms = 500})
#define PROGRESS_EVERY_MS 2000u

/* ---- targets ---- */

static void put(struct admin_target *t, const char *text, size_t n)
{
    if (t->length + n < sizeof t->text)
        memcpy(t->text + t->length, text, n);
    t->length += n;
}

struct admin_target admin_target(const char *path)
{
    struct admin_target t = {0};

    put(&t, path, strlen(path));
    return t;
}

void admin_target_text(struct admin_target *t, const char *key, const char *value)
{
    char escape[3];

    if (value == NULL)
        return;
    put(t, t->has_query ? "&" : "?", 1);
    put(t, key, strlen(key));
    put(t, "=", 1);
    t->has_query = true;
    for (; *value != '\0'; value++) {
        ascii_put_percent(escape, *value);
        if (ascii_is_alnum(*value) || strchr("-._,:", *value) != NULL)
            put(t, value, 1);
        else
            put(t, escape, sizeof escape);
    }
}

void admin_target_number(struct admin_target *t, const char *key, uint64_t value)
{
    char text[24];

    snprintf(text, sizeof text, "%" PRIu64, value);
    admin_target_text(t, key, text);
}

void admin_target_flag(struct admin_target *t, const char *key, bool value)
{
    admin_target_text(t, key, value ? "true" : NULL);
}

/* ---- one attempt ---- */

struct attempt {
    struct admin *admin;
    const struct admin_request *request;
    json_t *response; /* NULL after a failure */
    bool has_streamed, is_stopped_by_sink, is_transient;
};

static __attribute__((format(printf, 2, 3))) void set_error(struct admin *a, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(a->error, sizeof a->error, fmt, ap);
    va_end(ap);
}

static int on_body(void *arg, struct bytes in)
{
    struct attempt *t = arg;
    int rc = t->request->sink(t->request->arg, in);

    t->has_streamed = true;
    t->is_stopped_by_sink = rc < 0;
    return rc;
}

/* A master answers an unknown path in plain text.  A volume server takes it for a file id, and so does SeaweedFS's. */
static bool is_unknown_route(int status, const char *error)
{
    return (status == 404 && error[0] == '\0') ||
           (status == 400 && (strstr(error, WIRE_NOT_A_FILE_ID) != NULL || strstr(error, WIRE_WEED_NOT_A_FILE_ID) != NULL));
}

static void take_response(struct attempt *t, const char *name, const struct sync_answer *answer)
{
    bool has_no_document = answer->status == 204 || (answer->status / 100 == 2 && t->request->sink != NULL);
    json_t *body = has_no_document ? json_object() : json_loadb(answer->body, answer->body_n, 0, NULL);
    const char *error = survey_text(body, "error");

    t->admin->http_status = answer->status;
    t->admin->is_too_old = is_unknown_route(answer->status, error);
    t->is_transient = answer->status == 502 || answer->status == 503;
    if (answer->status / 100 == 2 && json_is_object(body))
        t->response = json_incref(body);
    else if (t->request->server != NULL && answer->status == 404 && error[0] == '\0')
        set_error(t->admin, "%s is not a volume server; `dfs node ls` lists them", name);
    else if (t->admin->is_too_old)
        set_error(t->admin, "%s runs an older version of dfs, or SeaweedFS: upgrade it to use this command", name);
    else if (error[0] != '\0')
        set_error(t->admin, "%s", error);
    else
        set_error(t->admin, "%s responds with status %d", name, answer->status);
    json_decref(body);
}

static void send_request(struct attempt *t, const struct addr *to, const char *name)
{
    const struct admin_request *q = t->request;
    struct sync_request request = {
        .addr = to,
        .method = q->method,
        .target = q->target->text,
        .headers = BYTES_LIT(DFS_USER_AGENT_LINE),
        .sink = q->sink != NULL ? on_body : NULL,
        .arg = t,
    };
    struct sync_answer answer;
    int rc = sync_call(t->admin->client, &request, &answer);

    if (rc == 0) {
        take_response(t, name, &answer);
        sync_answer_release(&answer);
        return;
    }
    t->admin->http_status = 0;
    t->is_transient = !t->has_streamed;
    set_error(t->admin, "cannot call %s: %s", name, dfs_err_text(rc));
}

static void call_server(struct attempt *t, const char *server)
{
    struct addr at;
    int rc = addr_parse(bytes_str(server), &at);

    if (rc == 0)
        rc = addr_look_up(&at);
    if (rc == 0)
        send_request(t, &at, server);
    else
        set_error(t->admin, "cannot call %.100s: %s", server, dfs_err_text(rc));
}

static bool is_rejected_by_port(const struct admin *a)
{
    return a->http_status == 401 || (a->http_status == 404 && strstr(a->error, WIRE_HTTP_DISABLED) != NULL);
}

/* A request that the HTTP port rejects goes to the admin port of any master: a follower forwards it. */
static void call_master(struct attempt *t)
{
    struct admin *a = t->admin;
    const struct surveyed *best = survey_best(a->survey), *other;
    const char *admin_address = survey_text(best->status, "AdminAddress");
    struct addr admin_port;

    send_request(t, &best->at, best->name);
    if (!is_rejected_by_port(a) || admin_address[0] == '\0')
        return;
    other = survey_find_admin_port(a->survey, a->client, &admin_port);
    if (other != NULL) {
        send_request(t, &admin_port, survey_text(other->status, "AdminAddress"));
        return;
    }
    size_t n = strlen(a->error);

    snprintf(a->error + n, sizeof a->error - n,
             "; the admin port of %s is at %s, which is unreachable from here: run this on that master's machine", best->name,
             admin_address);
}

/* Asks all members of the Raft cluster, so that a command that was given one master outlives that master. */
static void survey_again(struct admin *a)
{
    const json_t *members = json_object_get(survey_best(a->survey)->group, "Members");
    char list[MASTERS_MAX * ADDR_TEXT_MAX + 1] = "";
    const char *lists[] = {a->options->server, list};
    size_t n = 0;

    for (size_t i = 0; i < json_array_size(members) && i < MASTERS_MAX; i++)
        n += (size_t)snprintf(list + n, sizeof list - n, "%s%.*s", i > 0 ? "," : "", (int)ADDR_TEXT_MAX - 1,
                              survey_text(json_array_get(members, i), "Address"));
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        struct survey *s;

        if (survey_take(lists[i], a->options->status_timeout_ms, &s) != 0)
            continue;
        if (survey_best(s) != NULL && survey_best(s)->group != NULL) {
            survey_free(a->survey);
            a->survey = s;
            return;
        }
        survey_free(s);
    }
}

/* ---- calls ---- */

int admin_open_for_servers(struct admin *a, const char *tool, const struct tool_options *o)
{
    *a = (struct admin){.tool = tool, .options = o, .client = tool_client_for_servers(tool, o)};
    return a->client == NULL;
}

int admin_open(struct admin *a, const char *tool, const struct tool_options *o)
{
    struct survey *s;
    int status = survey_group(tool, o, false, &s);

    if (status != 0)
        return status;
    status = admin_open_for_servers(a, tool, o);
    if (status == 0)
        a->survey = s;
    else
        survey_free(s);
    return status;
}

void admin_close(struct admin *a)
{
    if (a->survey != NULL)
        survey_free(a->survey);
    sync_client_free(a->client);
}

/* A command that was typed together with the start of its cluster finds the key only once a master runs. */
static bool must_repeat(const struct attempt *t)
{
    bool has_new_key = masters_may_reopen() && masters_find_late_key();

    return t->is_transient || (has_new_key && t->admin->http_status == 401);
}

json_t *admin_call(struct admin *a, const struct admin_request *request)
{
    struct attempt t = {.admin = a, .request = request};
    uint64_t until_ms = clock_mono_ms() + ADMIN_PATIENCE_MS;

    a->http_status = 0;
    a->is_too_old = false;
    if (request->target->length >= sizeof request->target->text) {
        set_error(a, "the arguments are too long: a request has at most %u bytes", ADMIN_TARGET_MAX - 1);
    } else if (request->server != NULL) {
        call_server(&t, request->server);
    } else {
        for (call_master(&t); must_repeat(&t) && clock_mono_ms() < until_ms; call_master(&t)) {
            clock_sleep_ms(RETRY_EVERY_MS);
            survey_again(a);
        }
    }
    if (t.response == NULL && !t.is_stopped_by_sink && !a->is_quiet)
        tool_complain(a->tool, "%s", a->error);
    return t.response;
}

json_t *admin_get(struct admin *a, const struct admin_target *target)
{
    return admin_call(a, &(struct admin_request){.method = HTTP_GET, .target = target});
}

json_t *admin_post(struct admin *a, const struct admin_target *target)
{
    return admin_call(a, &(struct admin_request){.method = HTTP_POST, .target = target});
}

/* ---- output ---- */

int admin_print(const struct admin *a, json_t *response)
{
    if (response == NULL)
        return 1;
    if (a->options->json)
        survey_print_json(json_incref(response));
    else
        survey_print_lines(json_object_get(response, "Story"));
    fflush(stdout);
    json_decref(response);
    return 0;
}

enum admin_progress admin_judge_done(const json_t *response)
{
    if (json_is_true(json_object_get(response, "Failed")))
        return ADMIN_FAILED;
    return json_is_true(json_object_get(response, "Done")) ? ADMIN_DONE : ADMIN_RUNNING;
}

static bool has_line(const json_t *story, const json_t *line)
{
    for (size_t i = 0; i < json_array_size(story); i++)
        if (json_equal(json_array_get(story, i), line))
            return true;
    return false;
}

/* Text omits the lines that the previous response had, which is NULL at first. */
static void print_progress(const struct admin *a, json_t *response, const json_t *previous)
{
    json_t *story = json_object_get(response, "Story"), *news = json_array();

    for (size_t i = 0; i < json_array_size(story); i++)
        if (!has_line(json_object_get(previous, "Story"), json_array_get(story, i)))
            (void)json_array_append(news, json_array_get(story, i)); /* the last response is printed in full */
    admin_print(a, a->options->json ? json_incref(response) : json_pack("{sO}", "Story", news));
    json_decref(news);
}

int admin_follow(struct admin *a, const struct admin_request *request, enum admin_progress (*judge)(const json_t *response))
{
    uint64_t printed_ms = clock_mono_ms();
    json_t *printed = NULL, *response;
    uint32_t polls = 0;
    enum admin_progress progress = ADMIN_RUNNING;

    while ((response = admin_call(a, request)) != NULL && (progress = judge(response)) == ADMIN_RUNNING) {
        const json_t *story = json_object_get(response, "Story");

        if (clock_mono_ms() - printed_ms >= PROGRESS_EVERY_MS && !json_equal(story, json_object_get(printed, "Story"))) {
            print_progress(a, response, printed);
            json_decref(printed);
            printed = json_incref(response);
            printed_ms = clock_mono_ms();
        }
        json_decref(response);
        clock_sleep_ms(backoff_ms(POLL_BACKOFF, ++polls));
    }
    json_decref(printed);
    if (response == NULL && (a->http_status == 0 || a->http_status >= 500))
        tool_complain(a->tool, "the work may go on in the cluster: repeat the command to follow it");
    return admin_print(a, response) != 0 || progress != ADMIN_DONE;
}
