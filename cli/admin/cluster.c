/* dfs cluster: prints the best-informed master's report on masters and replicas, and changes the Raft membership. */
#include <stdio.h>
#include <string.h>

#include "cli/admin/survey.h"
#include "cli/admin/tool_run.h"
#include "conf/option.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/grpc/grpc.h"
#include "net/health/advice.h"
#include "net/pb/master.pb-c.h"

#define EXIT_DEGRADED 3
#define CHANGE_TIMEOUT_MS 60000u
#define TIME_BYTES (sizeof "2026-12-25 00:12:17" - 1)

struct cluster_run {
    const struct tool_options *options;
    const struct survey *survey;
    const struct surveyed *best;
    const char *verb, *master; /* master: "" = none was named */
    int status;
};

/* ---- status ---- */

/* Adds what another master reports beyond the best-informed one. */
static void add_remarks(json_t *remarks, const struct surveyed *m, const struct surveyed *best)
{
    const char *cluster = survey_text(m->status, "TopologyId"), *trouble = survey_text(m->group, "Trouble");
    const json_t *notices = json_object_get(m->group, "Notices");

    if (m->status == NULL)
        json_array_append_new(remarks, json_sprintf("%s %s: %s.", m->name,
                                                    m->is_denied ? "rejects this command" : "does not respond", m->error));
    else if (cluster[0] != '\0' && strcmp(cluster, survey_text(best->status, "TopologyId")) != 0)
        json_array_append_new(remarks, json_sprintf("%s belongs to another cluster, %s.", m->name, cluster));
    else if (strcmp(survey_text(m->group, "Role"), "removed") == 0)
        json_array_append_new(remarks, json_sprintf("%s was removed. Stop it, or add it again: %s", m->name,
                                                    advice_command("dfs cluster add -master %s %s", best->name, m->name).text));
    else if (trouble[0] != '\0' && strcmp(trouble, survey_text(best->group, "Trouble")) != 0)
        json_array_append_new(remarks, json_sprintf("%s reports: %s", m->name, trouble));
    for (size_t i = 0; json_is_string(json_array_get(notices, i)); i++)
        json_array_append_new(remarks, json_sprintf("%s reports: %s", m->name, json_string_value(json_array_get(notices, i))));
}

static void print_members(const struct surveyed *best)
{
    const json_t *members = json_object_get(best->group, "Members");

    if (json_array_size(members) == 0)
        return;
    printf("\n%-28s %-13s %-5s %s\n", "MASTER", "STATE", "VOTES", "LOG");
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *m = json_array_get(members, i);
        char name[ADDR_TEXT_MAX] = "?";
        struct addr a;

        if (addr_parse(bytes_str(survey_text(m, "Address")), &a) == 0)
            addr_format(&a, name);
        printf("%-28s %-13s %-5s %lld\n", name, survey_text(m, "State"), json_is_true(json_object_get(m, "Voter")) ? "yes" : "no",
               json_integer_value(json_object_get(m, "LastIndex")));
    }
    printf("\nCluster %s, term %lld, as reported by %s.\n", survey_text(best->status, "TopologyId"),
           json_integer_value(json_object_get(best->group, "Term")), best->name);
}

static bool has_line(const json_t *lines, const json_t *line)
{
    for (size_t i = 0; i < json_array_size(lines); i++)
        if (json_equal(json_array_get(lines, i), line))
            return true;
    return false;
}

/* Each master knows what happened while it was the leader.  Each line begins with its time.  The survey may have one master
 * twice, or under two names. */
static json_t *merge_histories(const struct survey *s)
{
    json_t *all = json_array();

    for (const struct surveyed *m = s->masters; m < s->masters + s->count; m++) {
        const json_t *lines = json_object_get(json_object_get(m->status, "Copies"), "History");

        for (size_t i = 0, at = 0; json_is_string(json_array_get(lines, i)); i++) {
            json_t *line = json_array_get(lines, i);

            if (has_line(all, line))
                continue;
            while (at < json_array_size(all) &&
                   strncmp(json_string_value(json_array_get(all, at)), json_string_value(line), TIME_BYTES) <= 0)
                at++;
            json_array_insert(all, at, line);
        }
    }
    return all;
}

static void print_replicas(const struct survey *s, const json_t *replicas)
{
    json_t *history = merge_histories(s);

    survey_print_lines(json_object_get(replicas, "Story"));
    if (json_array_size(history) > 0)
        puts("\nRecent events:");
    survey_print_lines(history);
    json_decref(history);
}

static int run_status(struct cluster_run *o)
{
    const char *health = survey_text(o->best->group, "Health");
    const json_t *replicas = json_object_get(o->best->status, "Copies");
    json_t *remarks = json_array();
    bool well;

    for (uint32_t i = 0; i < o->survey->count; i++)
        if (strcmp(o->survey->masters[i].name, o->best->name) != 0)
            add_remarks(remarks, &o->survey->masters[i], o->best);
    well = strcmp(health, "good") == 0 && json_array_size(remarks) == 0 &&
           !json_is_true(json_object_get(replicas, "NeedsOperator"));
    if (o->options->json) {
        json_object_set(o->best->status, "Remarks", remarks);
        survey_print_json(json_incref(o->best->status));
    } else {
        survey_print_lines(json_object_get(o->best->group, "Summary"));
        survey_print_lines(remarks);
        print_replicas(o->survey, replicas);
        print_members(o->best);
    }
    json_decref(remarks);
    return well ? 0 : strcmp(health, "down") == 0 ? 1 : EXIT_DEGRADED;
}

/* ---- changes ---- */

static void print_done(const struct cluster_run *o, const ProtobufCMessage *response)
{
    bool removed = response->descriptor == &master_pb__raft_remove_server_response__descriptor;

    if (response->descriptor == &master_pb__raft_leadership_transfer_response__descriptor) {
        const MasterPb__RaftLeadershipTransferResponse *r = (const MasterPb__RaftLeadershipTransferResponse *)response;

        if (o->options->json)
            survey_print_json(json_pack("{ssss}", "PreviousLeader", r->previous_leader, "Leader", r->new_leader));
        else if (strcmp(r->previous_leader, r->new_leader) == 0)
            printf("%s is already the leader.\n", r->new_leader);
        else
            printf("%s has transferred leadership to %s.\n", r->previous_leader, r->new_leader);
    } else if (o->options->json) {
        survey_print_json(json_pack("{ss}", removed ? "Removed" : "Added", o->master));
    } else if (removed) {
        printf("%s has been removed. Stop it, and remove it from the lists of masters.\n", o->master);
    } else {
        printf("%s is a member.\n", o->master);
    }
}

static void on_changed(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *response)
{
    struct cluster_run *o = arg;

    if (status == GRPC_OK)
        print_done(o, response);
    else
        o->status = tool_complain("cluster", "cannot %s: %.*s", o->verb, BYTES_SHOWN(message, 900));
    loop_stop(o->survey->loop);
}

/* A follower forwards the call to the leader. */
static int change(struct cluster_run *o, const char *path, const ProtobufCMessage *request,
                  const ProtobufCMessageDescriptor *response)
{
    struct addr at = survey_grpc_address(o->best);
    struct grpc_channel *ch = NULL;
    int rc;

    rc = grpc_channel_new(o->survey->loop, &at, NULL, NULL, &ch);
    if (rc == 0)
        rc = grpc_unary(ch, path, request, response, CHANGE_TIMEOUT_MS, on_changed, o);
    if (rc == 0)
        loop_run(o->survey->loop);
    grpc_channel_free(ch);
    return rc == 0 ? o->status : tool_complain("cluster", "cannot call %s: %s", o->best->name, dfs_err_text(rc));
}

static int run_remove(struct cluster_run *o)
{
    MasterPb__RaftRemoveServerRequest req = MASTER_PB__RAFT_REMOVE_SERVER_REQUEST__INIT;

    req.id = (char *)(uintptr_t)o->master;
    req.force = true;
    return change(o, "/master_pb.Seaweed/RaftRemoveServer", &req.base, &master_pb__raft_remove_server_response__descriptor);
}

static int run_add(struct cluster_run *o)
{
    MasterPb__RaftAddServerRequest req = MASTER_PB__RAFT_ADD_SERVER_REQUEST__INIT;

    req.id = (char *)(uintptr_t)o->master;
    return change(o, "/master_pb.Seaweed/RaftAddServer", &req.base, &master_pb__raft_add_server_response__descriptor);
}

static int run_transfer(struct cluster_run *o)
{
    MasterPb__RaftLeadershipTransferRequest req = MASTER_PB__RAFT_LEADERSHIP_TRANSFER_REQUEST__INIT;

    req.target_id = (char *)(uintptr_t)o->master;
    return change(o, "/master_pb.Seaweed/RaftLeadershipTransfer", &req.base,
                  &master_pb__raft_leadership_transfer_response__descriptor);
}

/* ---- the command ---- */

static int survey_and_run(struct cluster_run *o, int (*run)(struct cluster_run *o))
{
    struct survey *s;
    int status = survey_group("cluster", o->options, run == run_status, &s);

    if (status != 0)
        return status;
    o->survey = s;
    o->best = survey_best(s);
    status = run(o);
    survey_free(s);
    return status;
}

int tool_cluster(const struct tool_options *o, int argc, char **argv)
{
    static const struct {
        const char *name;
        int words_min, words_max;
        int (*run)(struct cluster_run *o);
    } verbs[] = {
        {"status", 1, 1, run_status}, {"remove", 2, 2, run_remove}, {"add", 2, 2, run_add}, {"transfer", 1, 2, run_transfer}};

    if (argc == 1 && strcmp(argv[0], "repair") == 0)
        return tool_repair(o);
    if (argc > 0 && strcmp(argv[0], "scrub") == 0)
        return tool_cluster_scrub(o, argc - 1, argv + 1);
    if (argc > 0 && strcmp(argv[0], "clear-disk") == 0)
        return tool_disk_clear(o, argc - 1, argv + 1);
    for (size_t i = 0; i < ARRAY_LEN(verbs); i++) {
        char master[ADDR_TEXT_MAX] = "";
        struct cluster_run command = {.options = o, .verb = verbs[i].name, .master = master};

        if (argc < verbs[i].words_min || argc > verbs[i].words_max || !command_is_verb(argv[0], verbs[i].name))
            continue;
        if (argc > 1 && !address_complete(bytes_str(argv[1]), DEFAULT_MASTER_PORT, master))
            return tool_usage("cluster", "name the master as host:port, as `dfs cluster status` does");
        return survey_and_run(&command, verbs[i].run);
    }
    return tool_usage(
        "cluster",
        "specify status, repair -now, scrub SERVER ID, clear-disk SERVER ID, remove MASTER, add MASTER or transfer [MASTER]");
}
