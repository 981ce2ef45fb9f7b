/* dfs scrub asks the volume servers to verify their replicas and shards now, and follows their progress. */
#include <string.h>

#include "cli/admin/list_walk.h"
#include "cli/admin/named_volumes.h"
#include "cli/admin/tool_run.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"
#include "net/text/text_buffer.h"

#define TOOL "scrub"
/* The servers are called in turn, so one that hangs delays the others by this much. */
#define CALL_TIMEOUT_MS 15000u
#define POLL_BACKOFF      ((struct backoff){.first_ms = 100, .limit_ms = 2000})
#define PROGRESS_EVERY_MS 5000u

struct scrub_run {
    struct admin admin;
    const char *volumes; /* a comma list, or NULL */
    char node[ADDR_TEXT_MAX]; /* from -node, or "" */
    uint64_t lost;            /* replicas that no server can scrub, such as those of a missing directory */
    uint32_t lost_volume_id;
    bool is_incomplete;
    /* An object with a member for each server: its latest response, and "Error" if it has stopped responding. */
    json_t *servers;
};

static uint64_t sum_of(const struct scrub_run *r, const char *key)
{
    const char *server;
    const json_t *state;
    uint64_t sum = 0;

    json_object_foreach(r->servers, server, state)
        sum += survey_number(state, key);
    return sum;
}

/* ---- which servers ---- */

static bool is_chosen(const struct scrub_run *r, const char *server)
{
    return r->node[0] == '\0' || strcmp(server, r->node) == 0;
}

static bool add_server(struct scrub_run *r, const char *server)
{
    if (json_object_get(r->servers, server) != NULL || json_object_set_new(r->servers, server, json_object()) == 0)
        return true;
    r->is_incomplete = tool_complain(TOOL, "out of memory");
    return false;
}

static bool take_holders(void *run, const json_t *volume)
{
    struct scrub_run *r = run;
    struct admin_target target = admin_target("/ec/status");
    const json_t *set, *shard;
    size_t i, k;

    if (json_object_get(volume, "Code") == NULL)
        return true;
    admin_target_number(&target, "volume", survey_number(volume, "Id"));
    json_t *status = admin_get(&r->admin, &target);
    bool added = status != NULL;

    json_array_foreach(json_object_get(json_object_get(status, "Volume"), "ShardSets"), i, set)
        json_array_foreach(json_object_get(set, "Shards"), k, shard)
            if (added && is_chosen(r, survey_text(shard, "Server")))
                added = add_server(r, survey_text(shard, "Server"));
    json_decref(status);
    r->is_incomplete |= !added;
    return added;
}

static bool take_volume(void *run, const json_t *volume)
{
    struct scrub_run *r = run;
    const json_t *replica;
    size_t i;

    json_array_foreach(json_object_get(volume, "Replicas"), i, replica) {
        const char *server = survey_text(replica, "Node"), *state = survey_text(replica, "State");

        if (!is_chosen(r, server) || strcmp(state, "unused") == 0)
            continue;
        if (strcmp(state, "lost") == 0) {
            r->lost++;
            r->lost_volume_id = (uint32_t)survey_number(volume, "Id");
        } else if (!add_server(r, server)) {
            return false;
        }
    }
    return true;
}

/* Only the servers that have one of the volumes take part, so a server that is down matters only if it has one. */
static int add_servers(struct scrub_run *r)
{
    const struct tool_options *o = r->admin.options;
    struct list_walk walk = {
        .target = admin_target("/vol/ls"), .array = "Volumes", .take = take_volume, .arg = r, .is_patient = true};

    admin_target_text(&walk.target, "volumeId", r->volumes);
    admin_target_text(&walk.target, "collection", o->names_collection ? o->collection : NULL);
    struct list_walk coded = walk; /* without -node, which would omit the volumes of which the server has only a shard */

    coded.take = take_holders;
    admin_target_text(&walk.target, "node", r->node[0] != '\0' ? r->node : NULL);
    if (list_walk_run(&r->admin, &walk) != 0 || list_walk_run(&r->admin, &coded) != 0)
        return 1;
    if (walk.warning[0] != '\0')
        r->is_incomplete = tool_complain(TOOL, "some replicas may not be scrubbed: %s", walk.warning);
    if (r->lost > 0)
        r->is_incomplete = tool_complain(TOOL, "cannot scrub %s, as of volume %u; for details: dfs status",
                                         phrase_count(r->lost, "lost replica", "lost replicas").text, r->lost_volume_id);
    if (json_object_size(r->servers) == 0 && !r->is_incomplete && (r->volumes != NULL || o->names_collection))
        return tool_complain(TOOL, "these volumes have no replica%s%s", r->node[0] != '\0' ? " on " : "", r->node);
    return 0;
}

/* ---- progress ---- */

static bool is_finished(const json_t *state)
{
    return json_object_get(state, "Error") != NULL || json_is_true(json_object_get(state, "Done"));
}

/* The first call starts the scrub.  A server that restarts meanwhile gets as much time to return as the masters do. */
static void poll_server(struct scrub_run *r, const char *server, json_t *state)
{
    const struct tool_options *o = r->admin.options;
    struct admin_target target = admin_target("/scrub/run");
    uint64_t responded_ms = survey_number(state, "RespondedMs");

    admin_target_text(&target, "volumeId", r->volumes);
    admin_target_text(&target, "collection", o->names_collection ? o->collection : NULL);
    if (responded_ms != 0) {
        admin_target_number(&target, "since", survey_number(state, "Since"));
        admin_target_number(&target, "lastVolumeId", survey_number(state, "LastVolumeId"));
    }
    json_t *response = admin_call(&r->admin, &(struct admin_request){.server = server, .method = HTTP_POST, .target = &target});

    if (response != NULL) {
        json_object_update_new(state, response);
        json_object_set_new(state, "RespondedMs", json_integer((json_int_t)clock_mono_ms()));
    } else if (responded_ms == 0 || clock_mono_ms() - responded_ms > ADMIN_PATIENCE_MS) {
        json_t *error = json_string(r->admin.error);

        json_object_set_new(state, "Error", error != NULL ? error : json_string("invalid response"));
    }
}

/* Returns whether all servers have finished. */
static bool poll_servers(struct scrub_run *r)
{
    const char *server;
    json_t *state;
    bool all = true;

    json_object_foreach(r->servers, server, state) {
        if (!is_finished(state))
            poll_server(r, server, state);
        all &= is_finished(state);
    }
    return all;
}

static void print_progress(const struct scrub_run *r)
{
    if (r->admin.options->json)
        return;
    printf("Scrubbing: %s of %s left, %s.\n", phrase_number(sum_of(r, "VolumesLeft")).text,
           phrase_count(sum_of(r, "Volumes"), "replica", "replicas").text, phrase_bytes(sum_of(r, "BytesLeft")).text);
    fflush(stdout);
}

/* ---- result ---- */

/* Returns whether the server has a problem. */
static bool print_problem(const char *server, const json_t *state)
{
    uint64_t corrupt = survey_number(state, "Corrupt"), unreadable = survey_number(state, "Unreadable");

    if (json_object_get(state, "Error") != NULL)
        return tool_complain(TOOL, "%s is not scrubbed: %s", server, survey_text(state, "Error"));
    if (corrupt == 0 && unreadable == 0)
        return false;
    return tool_complain(TOOL, "%s has %s and %s, as in volume %u; for details: dfs status", server,
                         phrase_count(corrupt, "corrupt record", "corrupt records").text,
                         phrase_count(unreadable, "unreadable volume", "unreadable volumes").text,
                         (uint32_t)survey_number(state, "FaultyVolumeId"));
}

static int print_result(struct scrub_run *r, uint64_t repaired_before, bool is_done)
{
    uint64_t repaired = sum_of(r, "Repaired");
    const char *server;
    json_t *state;
    int status = r->is_incomplete;

    json_object_foreach(r->servers, server, state) {
        json_object_del(state, "RespondedMs");
        status |= print_problem(server, state);
    }
    if (r->admin.options->json)
        survey_print_json(json_pack("{sbsO}", "Done", is_done, "Servers", r->servers));
    else if (!is_done)
        print_progress(r);
    else
        printf("Scrubbed %s with %s: %s repaired, %s corrupt.\n",
               phrase_count(sum_of(r, "Volumes") - sum_of(r, "VolumesLeft") - sum_of(r, "Unreadable"), "replica", "replicas").text,
               phrase_bytes(sum_of(r, "Bytes") - sum_of(r, "BytesLeft")).text,
               phrase_count(repaired > repaired_before ? repaired - repaired_before : 0, "record", "records").text,
               phrase_number(sum_of(r, "Corrupt")).text);
    return status;
}

static int follow(struct scrub_run *r)
{
    uint64_t printed_ms = clock_mono_ms();
    bool is_done;

    r->admin.is_quiet = true;
    is_done = poll_servers(r);
    uint64_t repaired_before = sum_of(r, "Repaired");

    for (uint32_t polls = 1; !is_done && r->admin.options->wait; polls++) {
        if (clock_mono_ms() - printed_ms >= PROGRESS_EVERY_MS) {
            print_progress(r);
            printed_ms = clock_mono_ms();
        }
        clock_sleep_ms(backoff_ms(POLL_BACKOFF, polls));
        is_done = poll_servers(r);
    }
    return print_result(r, repaired_before, is_done);
}

int tool_scrub(const struct tool_options *o, int argc, char **argv)
{
    struct text_buffer volumes = {0};
    struct scrub_run r = {0};
    struct tool_options own = *o;
    int status = o->node[0] != '\0' ? tool_parse_server(TOOL, o->node, r.node) : 0;

    own.timeout_ms = (uint32_t)max_u64(o->status_timeout_ms, CALL_TIMEOUT_MS);
    if (status != 0 || (status = named_volumes_open(&r.admin, TOOL, &own, argc, argv)) != 0)
        return status;
    for (int i = 0; i < argc; i++)
        text_printf(&volumes, "%s%s", i > 0 ? "," : "", argv[i]);
    r.volumes = volumes.data;
    r.servers = json_object();
    status = r.servers == NULL || volumes.failed ? tool_complain(TOOL, "out of memory") : add_servers(&r);
    if (status == 0)
        status = follow(&r);
    json_decref(r.servers);
    text_release(&volumes);
    admin_close(&r.admin);
    return status;
}
