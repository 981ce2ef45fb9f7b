/* Looks the named volumes up in the leader's list of volumes. */
#include "cli/admin/named_volumes.h"

#include "cli/admin/list_walk.h"
#include "cli/admin/tool_run.h"

static bool note_found(void *is_found, const json_t *)
{
    *(bool *)is_found = true;
    return false;
}

/* Returns the exit status.  key is the filter of /vol/ls, and `what` the noun for the message. */
static int check_listed(struct admin *a, const char *key, const char *value, const char *what)
{
    bool is_found = false;
    struct list_walk walk = {
        .target = admin_target("/vol/ls"), .array = "Volumes", .take = note_found, .arg = &is_found, .is_patient = false};

    admin_target_text(&walk.target, key, value);
    admin_target_number(&walk.target, "limit", 1);
    int status = list_walk_run(a, &walk);

    walk.is_patient = true;
    if (status == 0 && !is_found && walk.warning[0] != '\0')
        status = list_walk_run(a, &walk);
    if (status != 0 || is_found)
        return status;
    if (walk.warning[0] != '\0')
        return tool_complain(a->tool, "%s '%.100s' is not known: %s", what, value, walk.warning);
    return tool_complain(a->tool, "there is no %s '%.100s'; `dfs %s ls` lists them", what, value, what);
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
