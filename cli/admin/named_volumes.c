/* Looks the named volumes up in the leader's list of volumes. */
#include "cli/admin/named_volumes.h"

#include "cli/admin/tool_run.h"

/* Returns the exit status.  key is the filter of /vol/ls, and `what` the noun for the message. */
static int check_listed(struct admin *a, const char *key, const char *value, const char *what)
{
    char after[ADDR_TEXT_MAX] = "0";
    size_t found = 0;

    while (found == 0 && after[0] != '\0') { /* a page that is not the last may be empty */
        struct admin_target target = admin_target("/vol/ls");

        admin_target_text(&target, key, value);
        admin_target_text(&target, "after", after);
        admin_target_number(&target, "limit", 1);
        json_t *page = admin_get(a, &target);

        if (page == NULL)
            return 1;
        found = json_array_size(json_object_get(page, "Volumes"));
        snprintf(after, sizeof after, "%s", survey_text(page, "Next"));
        json_decref(page);
    }
    return found > 0 ? 0 : tool_complain(a->tool, "there is no %s '%.100s'; `dfs %s ls` lists them", what, value, what);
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
