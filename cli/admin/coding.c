/* dfs ec status, encode, discard and adopt: requests about coded volumes, which the leader carries out and describes. */
#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"

/* A request that had not begun is lost with the leader. */
static enum admin_progress judge_encode(const json_t *response)
{
    enum admin_progress progress = admin_judge_done(response);

    return progress == ADMIN_DONE && json_integer_value(json_object_get(json_object_get(response, "Coding"), "Volumes")) == 0
               ? ADMIN_FAILED
               : progress;
}

/* Posts `change`, and then repeats `progress` until the work is done.  Either may be NULL.  Returns the exit status. */
static int ask_leader(const char *tool, const struct tool_options *o, const struct admin_target *change,
                      const struct admin_target *progress)
{
    struct admin a;
    int status = admin_open(&a, tool, o);

    if (status != 0)
        return status;
    if (change != NULL)
        status = admin_print(&a, admin_post(&a, change));
    if (status == 0 && progress != NULL)
        status = admin_follow(&a, &(struct admin_request){.method = HTTP_GET, .target = progress},
                              change != NULL ? judge_encode : admin_judge_done);
    admin_close(&a);
    return status;
}

int tool_ec_status(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = admin_target("/ec/status");

    if (argc + o->names_collection > 1)
        return tool_usage("ec status", "name at most one volume or one collection");
    admin_target_text(&target, "volume", argc == 1 ? argv[0] : NULL);
    admin_target_text(&target, "collection", o->names_collection ? o->collection : NULL);
    return o->waits_for_balance ? ask_leader("ec status", o, NULL, &target) : ask_leader("ec status", o, &target, NULL);
}

int tool_ec_encode(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target request = admin_target("/ec/encode"), progress = admin_target("/ec/status");

    if (argc != 1)
        return tool_usage("ec encode", "name one volume by its id");
    admin_target_text(&request, "volume", argv[0]);
    admin_target_text(&progress, "volume", argv[0]);
    return ask_leader("ec encode", o, &request, o->waits_for_balance ? &progress : NULL);
}

int tool_ec_discard(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target request = admin_target("/ec/discard");

    if (argc != 1)
        return tool_usage("ec discard", "name one volume server as host:port");
    admin_target_text(&request, "server", argv[0]);
    admin_target_flag(&request, "apply", o->apply);
    return ask_leader("ec discard", o, &request, NULL);
}

static enum admin_progress judge_adopt(const json_t *response)
{
    json_int_t left = json_integer_value(json_object_get(response, "VolumesLeft"));

    return left > 0 && json_integer_value(json_object_get(response, "Blocked")) == left ? ADMIN_FAILED : admin_judge_done(response);
}

/* The request itself is repeated, because a new leader does not know of it. */
int tool_ec_adopt(const struct tool_options *o, int argc, char **)
{
    struct admin_target request = admin_target("/ec/adopt");
    struct admin a;

    if (argc != 0 || !o->names_collection)
        return tool_usage("ec adopt", "name the collection with -collection; \"\" is the default collection");
    admin_target_text(&request, "collection", o->collection);
    admin_target_text(&request, "replication", o->replication);
    admin_target_flag(&request, "apply", !o->dry_run);
    int status = admin_open(&a, "ec adopt", o);
    if (status != 0)
        return status;
    status = o->wait && !o->dry_run
                 ? admin_follow(&a, &(struct admin_request){.method = HTTP_POST, .target = &request}, judge_adopt)
                 : admin_print(&a, admin_post(&a, &request));
    admin_close(&a);
    return status;
}
