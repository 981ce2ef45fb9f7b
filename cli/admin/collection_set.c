/* dfs collection set: changes a collection's policy, and follows the conversion of its volumes. */
#include <string.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"
#include "conf/size.h"

#define TOOL_NAME "collection set"

static void add_setting(struct admin_target *target, const char *key, const char *value)
{
    admin_target_text(target, key, value[0] != '\0' ? value : NULL);
}

static bool is_set(const char *value)
{
    return value[0] != '\0' && strcmp(value, "none") != 0;
}

int tool_collection_set(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target change = admin_target("/col/policy"), progress;
    uint64_t quota_bytes = 0;
    struct admin a;

    if (argc != 1)
        return tool_usage(TOOL_NAME, "name one collection; the default collection is \"\"");
    if (o->replication[0] == '\0' && o->disk[0] == '\0' && o->ttl[0] == '\0' && o->quota[0] == '\0')
        return tool_usage(TOOL_NAME, "give -replication, -disk, -ttl or -quota; the value `none` removes a setting");
    admin_target_text(&change, "collection", argv[0]);
    progress = change;
    admin_target_flag(&progress, "progress", true);
    add_setting(&change, "replication", o->replication);
    add_setting(&change, "disk", o->disk);
    add_setting(&change, "ttl", o->ttl);
    if (is_set(o->quota) && size_parse_bytes(o->quota, &quota_bytes))
        admin_target_number(&change, "quota", quota_bytes);
    else
        add_setting(&change, "quota", o->quota);
    admin_target_flag(&change, "force", o->force);
    admin_target_flag(&change, "apply", !o->dry_run);

    int status = admin_open(&a, TOOL_NAME, o);

    if (status != 0)
        return status;
    json_t *response = admin_post(&a, &change);
    bool follows = o->wait && !o->dry_run && (is_set(o->replication) || is_set(o->disk)) &&
                   json_is_false(json_object_get(response, "Done"));

    status = admin_print(&a, response);
    if (status == 0 && follows)
        status = admin_follow(&a, &(struct admin_request){.method = HTTP_GET, .target = &progress}, admin_judge_done);
    admin_close(&a);
    return status;
}
