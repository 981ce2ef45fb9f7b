/* Looks the named volumes up in the leader's list of volumes. */
#include "cli/admin/named_volumes.h"

#include "cli/admin/tool_run.h"

/* Returns the exit status.  key is the filter of /vol/ls, and `what` the noun for the message. */
static int check_listed(struct admin *a, const char *key, const char *value, const char *what)
{
    struct admin_target target = admin_target("/vol/ls");

    admin_target_text(&target, key, value);
    admin_target_number(&target, "limit", 1);
    json_t *page = admin_get(a, &target);
    int status = page == NULL;

    if (page != NULL && json_array_size(json_object_get(page, "Volumes")) == 0)
        status = tool_complain(a->tool, "there is no %s '%.100s'; `dfs %s ls` lists them", what, value, what);
    json_decref(page);
    return status;
}

int named_volumes_open(struct admin *a, const char *tool, const struct tool_options *o, int argc, char **argv)
{
    uint32_t id;
    int status = 0;

    if (argc > 0 && o->names_collection)
        return tool_usage(tool, "name volumes or -collection, not both");
    for (int i = 0; status == 0 && i < argc; i++)
        status = tool_parse_volume_id(tool, argv[i], &id);
    if (status != 0 || (status = admin_open(a, tool, o)) != 0)
        return status;
    for (int i = 0; status == 0 && i < argc; i++)
        status = check_listed(a, "volumeId", argv[i], "volume");
    if (o->names_collection)
        status = check_listed(a, "collection", o->collection, "collection");
    if (status != 0)
        admin_close(a);
    return status;
}
