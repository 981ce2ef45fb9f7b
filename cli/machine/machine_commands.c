/* Sends the commands to the leader, and prints its responses. */
#include "cli/machine/machine_commands.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"
#include "cli/machine/key_agent.h"
#include "cli/machine/key_socket.h"
#include "cli/s3/s3_commands.h"
#include "conf/option.h"
#include "master/machines/token.h"
#include "net/address_forms.h"
#include "net/health/advice.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"
#include "net/text/text_buffer.h"

#define ID_TEXT       sizeof "5be10a77"
#define POLL_MS       250u
#define DRAIN_POLL_MS 2000u

/* ---- tokens ---- */

/* Standard output gets only the token, so that a script can take it. */
static int print_token(const struct admin *a, json_t *response)
{
    if (response == NULL || a->options->json)
        return admin_print(a, response);
    const char *story = json_string_value(json_array_get(json_object_get(response, "Story"), 0));

    fprintf(stderr, "%s Give it to `dfs join`, or to a daemon as -join.\n", story != NULL ? story : "");
    puts(survey_text(response, "Token"));
    json_decref(response);
    return 0;
}

int tool_token(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = admin_target("/cluster/token");
    const char *verb = argc > 0 ? argv[0] : "";
    bool creates = command_is_verb(verb, "new") && argc <= 2;
    struct join_token token;
    char id[ID_TEXT];
    struct admin a;

    if (creates) {
        admin_target_text(&target, "action", "new");
        admin_target_text(&target, "role", argc == 2 ? argv[1] : NULL);
        admin_target_number(&target, "count", o->token_count);
        admin_target_number(&target, "seconds", ((uint64_t)o->token_life_ms + 999) / 1000);
    } else if (command_is_verb(verb, "ls") && argc == 1) {
        admin_target_text(&target, "action", "ls");
    } else if (command_is_verb(verb, "rm") && argc == 2) {
        if (join_token_parse(argv[1], &token) == 0)
            snprintf(id, sizeof id, "%08" PRIx32, token.id);
        else
            snprintf(id, sizeof id, "%s", strlen(argv[1]) < sizeof id ? argv[1] : "");
        admin_target_text(&target, "action", "rm");
        admin_target_text(&target, "id", id);
    } else {
        return tool_usage("token", "expected new [ROLE], ls, or rm ID");
    }
    int status = admin_open(&a, "token", o);

    if (status != 0)
        return status;
    status = (creates ? print_token : admin_print)(&a, admin_post(&a, &target));
    admin_close(&a);
    return status;
}

/* ---- the key ---- */

static void print_machine(const json_t *m)
{
    uint64_t joined_s = survey_number(m, "JoinedAt"), removed_s = survey_number(m, "RemovedAt");
    const char *state = json_is_true(json_object_get(m, "Running")) ? "running" : "offline";
    char line[1024];
    int n = snprintf(line, sizeof line, "%-8.8s  %-7.7s  %-7s  %-23s  %.300s", survey_text(m, "Id"), survey_text(m, "Role"),
                     removed_s != 0 ? "removed" : state,
                     removed_s + joined_s != 0 ? phrase_time(removed_s != 0 ? removed_s : joined_s).text : "founder",
                     survey_text(m, "Name"));

    advice_print(stdout, line, (size_t)n);
    putchar('\n');
}

static int print_status(const struct admin *a, json_t *response)
{
    const json_t *machines = json_object_get(response, "Machines");
    bool has_offline = false;

    if (response == NULL || a->options->json)
        return admin_print(a, response);
    printf("%-8s  %-7s  %-7s  %-23s  %s\n", "ID", "ROLE", "STATE", "JOINED OR REMOVED", "NAME");
    for (size_t i = 0; i < json_array_size(machines); i++) {
        const json_t *m = json_array_get(machines, i);

        print_machine(m);
        has_offline |= !json_is_true(json_object_get(m, "Running")) && survey_number(m, "RemovedAt") == 0;
    }
    if (has_offline)
        puts("A machine that is offline gets the key when it returns.");
    return admin_print(a, response);
}

static struct admin_target status_target(bool with_machines)
{
    struct admin_target target = admin_target("/cluster/key");

    admin_target_text(&target, "action", "status");
    admin_target_flag(&target, "machines", with_machines);
    return target;
}

int tool_key_status(const struct tool_options *o, int, char **)
{
    const struct admin_target target = status_target(true);
    struct admin a;
    int status = admin_open(&a, "key status", o);

    if (status != 0)
        return status;
    status = print_status(&a, admin_post(&a, &target));
    admin_close(&a);
    return status;
}

/* "" without a dfs.key. */
static void own_id(char out[ID_TEXT])
{
    struct dfs_key k;

    out[0] = '\0';
    if (dfs_key_current(&k))
        snprintf(out, ID_TEXT, "%08" PRIx32, machine_id(k.public_key));
    sodium_memzero(&k, sizeof k);
}

static bool is_removed(const json_t *response, const char *id)
{
    const json_t *machines = json_object_get(response, "Machines");

    for (size_t i = 0; i < json_array_size(machines); i++)
        if (strcmp(survey_text(json_array_get(machines, i), "Id"), id) == 0)
            return survey_number(json_array_get(machines, i), "RemovedAt") != 0;
    return false;
}

/* During an adoption the command has only the configured key, and gets the new one from a local daemon.  False: there is none. */
static bool take_local_key(const struct tool_options *o)
{
    struct key_search s = {.masters = o->server};
    bool has_it = key_socket_find(&s) && key_agent_may_use(&s.key.shared) && dfs_key_use(&s.key) == 0;

    sodium_memzero(&s.key, sizeof s.key);
    return has_it;
}

/* Prints each new state.  Returns false after an error, and true at the end, or while the command still has a valid key. */
static bool follow(struct admin *a, bool has_file)
{
    const struct admin_target target = status_target(false);
    json_t *response, *printed = NULL;

    while ((response = admin_post(a, &target)) != NULL && admin_judge_done(response) != ADMIN_DONE) {
        const char *step = json_string_value(json_array_get(json_object_get(response, "Story"), 0));

        if (printed == NULL || survey_number(printed, "Generation") != survey_number(response, "Generation"))
            tool_say(a->options, "%s\n", step != NULL ? step : "");
        json_decref(printed);
        printed = json_incref(response);
        if (!has_file && !take_local_key(a->options) && strcmp(survey_text(response, "Phase"), "switched") == 0) {
            tool_say(a->options, "The rotation goes on. This host runs no daemon, so it then needs a token.\n");
            break;
        }
        json_decref(response);
        clock_sleep_ms(POLL_MS);
    }
    json_decref(printed);
    json_decref(response);
    return response != NULL;
}

/* Repeats the request while it drains a volume server, and prints the progress.  Returns the last response. */
static json_t *await_drain(struct admin *a, const struct admin_target *target)
{
    json_t *response, *printed = NULL;

    while (json_is_true(json_object_get(response = admin_post(a, target), "Draining"))) {
        const json_t *story = json_object_get(response, "Story");

        for (size_t i = 0; !json_equal(response, printed) && json_is_string(json_array_get(story, i)); i++)
            tool_say(a->options, "%s\n", json_string_value(json_array_get(story, i)));
        fflush(stdout);
        json_decref(printed);
        printed = response;
        clock_sleep_ms(DRAIN_POLL_MS);
    }
    json_decref(printed);
    return response;
}

/* A machine that removes itself loses the key on the way, and so cannot see the end. */
static int change_key(const char *tool, const struct tool_options *o, struct admin_target *target)
{
    const struct admin_target final = status_target(true);
    char id[ID_TEXT];
    struct admin a;
    int status = admin_open(&a, tool, o);

    if (status != 0)
        return status;
    own_id(id);
    admin_target_text(target, "caller", id);
    admin_target_flag(target, "machines", true);
    json_t *response = await_drain(&a, target);
    bool keeps_key = json_object_get(response, "Machines") == NULL;

    if (response != NULL && !keeps_key && !is_removed(response, id)) {
        json_decref(response);
        response = follow(&a, id[0] != '\0') ? admin_post(&a, &final) : NULL;
    }
    status = (keeps_key ? admin_print : print_status)(&a, response);
    admin_close(&a);
    return status;
}

int tool_key_rotate(const struct tool_options *o, int, char **)
{
    struct admin_target target = admin_target("/cluster/key");

    admin_target_text(&target, "action", "rotate");
    admin_target_flag(&target, "all", o->rotates_all);
    admin_target_flag(&target, "adopt", o->adopts_key);
    return change_key("key rotate", o, &target);
}

/* ---- enforcing ---- */

#define ENFORCE "key enforce"

static bool is_master(const json_t *machine)
{
    return strcmp(survey_text(machine, "Role"), machine_role_name(MACHINE_MASTER)) == 0;
}

/* A stranger may have reported under a master's address, and so have got that role.  Returns the exit status. */
static int check_masters(const json_t *machines)
{
    struct dfs_key k;
    uint32_t expected = dfs_key_current(&k) && k.role == MACHINE_MASTER ? k.shared.master_count : 0, listed = 0;

    sodium_memzero(&k, sizeof k);
    if (expected == 0)
        return tool_complain(ENFORCE, "run this on the machine of a master, as its user or as root");
    for (size_t i = 0; i < json_array_size(machines); i++)
        listed += is_master(json_array_get(machines, i)) && survey_number(json_array_get(machines, i), "RemovedAt") == 0;
    if (listed > expected)
        return tool_complain(ENFORCE, "more machines are listed as masters than the cluster has: remove those that are not "
                                      "yours with `dfs node rm ID`");
    return 0;
}

static bool has_name(const json_t *machine, const char *word)
{
    const char *name = survey_text(machine, "Name");
    char host[ADDR_HOST_MAX + 1];
    uint16_t port;

    return strcmp(word, name) == 0 || strcmp(word, survey_text(machine, "Id")) == 0 ||
           (address_split(bytes_str(name), host, &port) && strcmp(word, host) == 0);
}

static bool is_listed(const json_t *machines, const char *word)
{
    for (size_t i = 0; i < json_array_size(machines); i++)
        if (survey_number(json_array_get(machines, i), "RemovedAt") == 0 && has_name(json_array_get(machines, i), word))
            return true;
    return false;
}

/* Appends the ids of the masters, and of the machines that the operator has confirmed.  Returns the exit status. */
static int choose_kept(const json_t *machines, int argc, char **argv, struct text_buffer *ids)
{
    for (int i = 0; i < argc; i++)
        if (strcmp(argv[i], "all") != 0 && strcmp(argv[i], "none") != 0 && !is_listed(machines, argv[i]))
            return tool_complain(ENFORCE, "no listed machine has the name or id '%s'", argv[i]);
    for (size_t i = 0; i < json_array_size(machines); i++) {
        const json_t *m = json_array_get(machines, i);
        bool is_kept = is_master(m);

        for (int k = 0; k < argc; k++)
            is_kept |= strcmp(argv[k], "all") == 0 || has_name(m, argv[k]);
        if (is_kept)
            text_printf(ids, "%s.", survey_text(m, "Id"));
        else if (argc == 0 && survey_number(m, "RemovedAt") == 0)
            return tool_complain(ENFORCE, "anyone may have asked for the key, so name the machines beside the masters that are "
                                          "yours, or write all or none. The others will be removed");
    }
    return ids->failed ? tool_complain(ENFORCE, "out of memory") : 0;
}

/* The daemons of a listed machine have called without the key until they got it. */
static int check_callers(const struct survey *s, const json_t *machines)
{
    int status = 0;

    for (const struct surveyed *m = s->masters; m < s->masters + s->count; m++) {
        const json_t *hosts = json_object_get(json_object_get(m->status, "Security"), "ToleratedHosts");

        if (m->status == NULL)
            status = tool_complain(ENFORCE, "the callers of master %s are not known: %s", m->name, m->error);
        for (size_t i = 0; json_is_string(json_array_get(hosts, i)); i++)
            if (!is_listed(machines, json_string_value(json_array_get(hosts, i))))
                status = tool_complain(ENFORCE, "%s has called master %s without the key, and would be rejected",
                                       json_string_value(json_array_get(hosts, i)), m->name);
    }
    return status != 0 ? tool_complain(ENFORCE, "join those machines with a token, or add -force") : 0;
}

/* Prints what the operator must check, and returns the exit status. */
static int review(struct admin *a, int argc, char **argv, struct text_buffer *ids)
{
    const struct admin_target target = status_target(true);
    json_t *response = admin_post(a, &target);
    const json_t *machines = json_object_get(response, "Machines");
    int status = response == NULL;

    if (json_is_true(json_object_get(response, "Optional"))) {
        if (!a->options->json)
            print_status(a, json_incref(response));
        if (!a->options->json && json_is_true(json_object_get(response, "HasS3"))) {
            puts("\nRemove the S3 keys that you do not know, above all those of admins:");
            tool_s3_key(a->options, 1, (char *[]){(char[]){"list"}});
        }
        fflush(stdout); /* an error is to be the last line */
        status = check_masters(machines);
        if (status == 0)
            status = choose_kept(machines, argc, argv, ids);
        if (status == 0 && !a->options->force)
            status = check_callers(a->survey, machines);
    }
    json_decref(response);
    return status;
}

int tool_key_enforce(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = admin_target("/cluster/key");
    struct text_buffer ids = {0};
    struct admin a;
    int status = admin_open(&a, ENFORCE, o);

    if (status != 0)
        return status;
    status = review(&a, argc, argv, &ids);
    admin_close(&a);
    admin_target_text(&target, "action", "enforce");
    admin_target_text(&target, "keep", ids.data);
    admin_target_flag(&target, "force", o->force);
    text_release(&ids);
    return status != 0 ? status : change_key(ENFORCE, o, &target);
}

int tool_node_rm(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = admin_target("/node/rm");

    if (argc != 1)
        return tool_usage("node rm", "expected one machine: its host, the address of one of its daemons, or its id");
    admin_target_text(&target, "node", argv[0]);
    admin_target_flag(&target, "force", o->force);
    admin_target_flag(&target, "drain", true);
    int status = change_key("node rm", o, &target);

    if (status == 0 && !o->json)
        tool_say(o, "The disks of a removed machine may still hold data, which `dfs purge` does not reach. Erase them yourself.\n");
    return status;
}
