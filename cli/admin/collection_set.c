/* dfs collection set and dfs ec policy: change a collection's policy, and follow the conversion of its volumes. */
#include <stdio.h>
#include <string.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"
#include "conf/duration.h"
#include "conf/size.h"

static void add_setting(struct admin_target *target, const char *key, const char *value)
{
    admin_target_text(target, key, value[0] != '\0' ? value : NULL);
}

static bool is_set(const char *value)
{
    return value[0] != '\0' && strcmp(value, "none") != 0;
}

static void add_settings(struct admin_target *change, const struct tool_options *o)
{
    uint64_t quota_bytes = 0;
    double quiet_ms = 0;

    add_setting(change, "replication", o->replication);
    add_setting(change, "disk", o->disk);
    add_setting(change, "ttl", o->ttl);
    if (is_set(o->quota) && size_parse_bytes(o->quota, &quota_bytes))
        admin_target_number(change, "quota", quota_bytes);
    else
        add_setting(change, "quota", o->quota);
    add_setting(change, "code", o->code);
    add_setting(change, "survive", o->survive);
    add_setting(change, "domain", o->domain);
    if (o->quiet[0] != '\0' && duration_parse_ms(o->quiet, &quiet_ms))
        admin_target_number(change, "quiet", (uint64_t)(quiet_ms / 1000));
}

static int follow(struct admin *a, const char *path, const char *collection)
{
    struct admin_target progress = admin_target(path);

    admin_target_text(&progress, "collection", collection);
    admin_target_flag(&progress, "progress", true);
    return admin_follow(a, &(struct admin_request){.method = HTTP_GET, .target = &progress}, admin_judge_done);
}

static int set_policy(const char *tool, const struct tool_options *o, const char *collection, bool applies, bool waits)
{
    struct admin_target change = admin_target("/col/policy");
    struct admin a;

    if (!is_set(o->code) && (o->survive[0] != '\0' || o->domain[0] != '\0' || o->quiet[0] != '\0'))
        return tool_usage(tool, "-survive, -domain and -quiet need -code K+M, with which they are replaced together");
    admin_target_text(&change, "collection", collection);
    add_settings(&change, o);
    admin_target_flag(&change, "force", o->force);
    admin_target_flag(&change, "apply", applies);

    int status = admin_open(&a, tool, o);

    if (status != 0)
        return status;
    json_t *response = admin_post(&a, &change);
    bool converts = (is_set(o->replication) || is_set(o->disk)) && json_is_false(json_object_get(response, "Done"));
    bool ignores_code =
        response != NULL && o->code[0] != '\0' && json_object_get(json_object_get(response, "Effect"), "Coding") == NULL;

    status = admin_print(&a, response);
    if (ignores_code)
        status = tool_complain(tool, "the leader runs a version without erasure coding, and has ignored -code");
    if (status == 0 && applies && waits && converts)
        status = follow(&a, "/col/policy", collection);
    if (status == 0 && applies && waits && o->code[0] != '\0')
        status = follow(&a, "/ec/status", collection);
    admin_close(&a);
    return status;
}

int tool_collection_set(const struct tool_options *o, int argc, char **argv)
{
    const char *tool = "collection set";

    if (argc != 1)
        return tool_usage(tool, "name one collection; the default collection is \"\"");
    if (o->replication[0] == '\0' && o->disk[0] == '\0' && o->ttl[0] == '\0' && o->quota[0] == '\0' && o->code[0] == '\0')
        return tool_usage(tool, "give -replication, -disk, -ttl, -quota or -code; the value `none` removes a setting");
    return set_policy(tool, o, argv[0], !o->dry_run, o->wait);
}

int tool_ec_policy(const struct tool_options *o, int argc, char **argv)
{
    const char *tool = "ec policy";

    (void)argc;
    (void)argv;
    if (!o->names_collection)
        return tool_usage(tool, "give -collection; the default collection is \"\"");
    if (o->apply && o->code[0] == '\0')
        return tool_usage(tool, "-apply needs -code, such as 4+2 or none");
    int status = set_policy(tool, o, o->collection, o->apply, o->waits_for_balance);

    if (status == 0 && o->code[0] != '\0' && !o->apply && !o->json)
        puts("To set this policy, add -apply.");
    return status;
}
