/* Turns the outcome of a survey into messages and exit statuses. */
#include "cli/admin/survey.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/client/master_start.h"
#include "net/client/survey_rejection.h"
#include "net/health/advice.h"
#include "net/sys/clock.h"

#define START_POLL_MS 100u

uint64_t survey_number(const json_t *object, const char *key)
{
    json_int_t n = json_integer_value(json_object_get(object, key));

    return n > 0 ? (uint64_t)n : 0;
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

int survey_masters(const char *tool, const struct tool_options *o, struct survey **out)
{
    masters_await_port(o->server, o->status_timeout_ms);
    int rc = survey_take(o->server, o->status_timeout_ms, out);

    if (rc == DFS_EINVAL || rc == DFS_ETOOBIG) {
        tool_usage(tool, "-master takes 1 to 16 masters as host:port");
        return 2;
    }
    if (rc != 0)
        tool_complain(tool, "cannot query the masters: %s", dfs_err_text(rc));
    return rc != 0;
}

static bool is_starting(const struct survey *s)
{
    const struct surveyed *best = survey_best(s);

    return best != NULL && json_is_true(json_object_get(best->group, "Starting"));
}

int survey_started_masters(const char *tool, const struct tool_options *o, struct survey **out)
{
    uint64_t until_ms = clock_mono_ms() + o->status_timeout_ms;
    int status = survey_masters(tool, o, out);

    if (status == 0 && is_starting(*out) && isatty(STDERR_FILENO))
        fprintf(stderr, "dfs %s: waiting for the cluster to start\n", tool);
    while (status == 0 && is_starting(*out) && clock_mono_ms() + START_POLL_MS < until_ms) {
        survey_free(*out);
        clock_sleep_ms(START_POLL_MS);
        status = survey_masters(tool, o, out);
    }
    return status;
}

bool survey_is_guess(const struct tool_options *o)
{
    return o->unreadable_conf != NULL || strcmp(o->server, DEFAULT_MASTER_ADDRESS) == 0;
}

void survey_advise(const struct tool_options *o, char out[SURVEY_ADVICE_MAX])
{
    if (!survey_is_guess(o))
        snprintf(out, SURVEY_ADVICE_MAX, "start the masters, or name them with -master or DFS_MASTER");
    else if (o->unreadable_conf == NULL)
        snprintf(out, SURVEY_ADVICE_MAX,
                 "only loopback was tried: if the masters have other addresses or still wait for their peers, name them with "
                 "-master or DFS_MASTER; otherwise start them");
    else
        snprintf(out, SURVEY_ADVICE_MAX,
                 "this user may not read %.200s, which names the masters: run dfs as root or as a member of that file's group, or "
                 "set DFS_MASTER",
                 o->unreadable_conf);
}

static void report_no_master(const char *tool, const struct tool_options *o, const struct survey *s)
{
    const struct surveyed *m = survey_first_failure(s);
    char advice[SURVEY_ADVICE_MAX];

    survey_advise(o, advice);
    if (m->is_denied)
        tool_complain(tool, "%s rejects this command: %s", m->name, m->error);
    else
        tool_complain(tool, "no master responds (%s: %s); %s", m->name, m->error, advice);
}

void survey_explain_failure(const char *tool, const struct tool_options *o)
{
    struct survey *s;

    if (o->unreadable_conf == NULL || survey_take(o->server, o->status_timeout_ms, &s) != 0)
        return;
    if (survey_best(s) == NULL)
        report_no_master(tool, o, s);
    survey_free(s);
}

int survey_group(const char *tool, const struct tool_options *o, bool awaits_start, struct survey **out)
{
    struct survey *s = NULL;
    const struct surveyed *best;
    int status = awaits_start ? survey_started_masters(tool, o, &s) : survey_masters(tool, o, &s);

    if (status != 0)
        return status;
    best = survey_best(s);
    if (best != NULL && best->group != NULL) {
        *out = s;
        return 0;
    }
    if (best == NULL)
        report_no_master(tool, o, s);
    else
        tool_complain(tool, "%s reports no Raft cluster: it is a master of SeaweedFS", best->name);
    survey_free(s);
    return 1;
}
