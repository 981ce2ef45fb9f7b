/* dfs balance, dfs volume drain, dfs volume accept, dfs cluster repair: one request to the leader each, which finds the words. */
#include <stdio.h>
#include <string.h>

#include "bench/tools/survey.h"
#include "bench/tools/tool_run.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define TARGET_MAX (ADDR_TEXT_MAX + 100u)
#define LOOK_EVERY_MS 500u
#define LOOKS_A_LINE 20u
#define FAILED_LOOKS_MAX 20u /* in a row: an election is over long before */

static json_t *read_answer(const char *tool, const struct surveyed *master, const struct sync_answer *a)
{
    json_t *answer = json_loadb(a->body, a->body_n, 0, NULL);

    if (a->status == 200 && json_is_object(answer))
        return answer;
    if (survey_text(answer, "error")[0] != '\0')
        tool_complain(tool, "%s", survey_text(answer, "error"));
    else
        tool_complain(tool, "%s answers %d%s", master->name, a->status, a->status == 404 ? ": it is an older dfs" : "");
    json_decref(answer);
    return NULL;
}

static json_t *ask_master(const char *tool, const struct tool_options *o, const struct surveyed *master, const char *target)
{
    struct sync_client *c = tool_client(tool, o);
    json_t *answer = NULL;
    struct sync_answer a;
    int rc;

    if (c == NULL)
        return NULL;
    rc = sync_call(c, &(struct sync_request){.addr = &master->at, .method = HTTP_POST, .target = target}, &a);
    if (rc == 0) {
        answer = read_answer(tool, master, &a);
        sync_answer_release(&a);
    } else {
        tool_complain(tool, "cannot call %s: %s", master->name, dfs_err_text(rc));
    }
    sync_client_free(c);
    return answer;
}

/* The leader's answer, or a line and NULL. */
static json_t *ask(const char *tool, const struct tool_options *o, const char *target)
{
    struct survey *s;
    json_t *answer;

    if (survey_group(tool, o, &s) != 0)
        return NULL;
    answer = ask_master(tool, o, survey_best(s), target);
    survey_free(s);
    return answer;
}

/* Takes the answer, which may be NULL; the exit status. */
static int print_answer(const struct tool_options *o, json_t *answer)
{
    if (answer == NULL)
        return 1;
    if (o->json)
        survey_print_json(json_incref(answer));
    else
        survey_print_lines(json_object_get(answer, "Story"));
    fflush(stdout);
    json_decref(answer);
    return 0;
}

static bool read_server(const char *word, char out[ADDR_TEXT_MAX])
{
    struct addr a;

    if (addr_parse(bytes_str(word), &a) != 0)
        return false;
    addr_format(&a, out);
    return true;
}

int tool_balance(const struct tool_options *o)
{
    const char *target = o->apply ? "/vol/balance?apply=true" : o->cancel ? "/vol/balance?cancel=true" : "/vol/balance";

    if (o->apply && o->cancel)
        return tool_usage("balance", "say -apply or -cancel, not both");
    return print_answer(o, ask("balance", o, target));
}

int tool_repair(const struct tool_options *o)
{
    if (!o->now)
        return tool_usage("cluster", "repair goes on by itself; `repair -now` ends the wait for servers that are away");
    return print_answer(o, ask("cluster", o, "/vol/repair"));
}

static int wait_until_drained(const struct tool_options *o, const char *server)
{
    char target[TARGET_MAX];

    snprintf(target, sizeof target, "/vol/drain?server=%s", server);
    for (uint32_t looks = 1, failed = 0; failed < FAILED_LOOKS_MAX; looks++) {
        json_t *answer = ask("volume drain", o, target);
        bool done = json_is_true(json_object_get(answer, "MayBeStopped"));
        bool called_off = json_is_false(json_object_get(answer, "Draining"));

        failed = answer == NULL ? failed + 1 : 0;
        if (done || called_off || looks % LOOKS_A_LINE == 0)
            print_answer(o, answer);
        else
            json_decref(answer);
        if (done || called_off)
            return done ? 0 : 1;
        clock_sleep_ms(LOOK_EVERY_MS);
    }
    return tool_complain("volume drain", "the drain goes on when the masters do: `dfs cluster status` tells how far it is");
}

int tool_drain(const struct tool_options *o, int argc, char **argv)
{
    char server[ADDR_TEXT_MAX], target[TARGET_MAX];
    int status;

    if (argc != 1 || !read_server(argv[0], server))
        return tool_usage("volume drain", "name one volume server as host:port");
    snprintf(target, sizeof target, "/vol/drain?server=%s&%s=true", server, o->cancel ? "cancel" : "apply");
    status = print_answer(o, ask("volume drain", o, target));
    return status != 0 || o->cancel || !o->wait ? status : wait_until_drained(o, server);
}

int tool_accept(const struct tool_options *o, int argc, char **argv)
{
    char server[ADDR_TEXT_MAX] = "none", target[TARGET_MAX];
    int status = 0;

    if (argc != 2 || argv[0][0] == '\0' || argv[0][strspn(argv[0], "0123456789")] != '\0' ||
        (strcmp(argv[1], server) != 0 && !read_server(argv[1], server)))
        return tool_usage("volume accept", "name a volume by its number, and its server as host:port, or `none`");
    for (int apply = 0; status == 0 && apply <= !o->dry_run; apply++) { /* the warning comes first */
        snprintf(target, sizeof target, "/vol/accept?volumeId=%.20s&server=%s&apply=%d", argv[0], server, apply);
        status = print_answer(o, ask("volume accept", o, target));
    }
    return status;
}
