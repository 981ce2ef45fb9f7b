/* dfs ok-to-stop asks the leader whether nodes may be stopped now, and turns its response into an exit status. */
#include <string.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"
#include "net/cluster/planned_stop_limit.h"

#define TOOL "ok-to-stop"

static int add_nodes(struct admin_target *target, int argc, char **argv)
{
    char list[ADMIN_TARGET_MAX] = "";
    size_t used = 0;

    for (int i = 0; i < argc; i++) {
        if (argv[i][strspn(argv[i], ", ")] == '\0')
            return tool_usage(TOOL, "the name of a node is empty");
        used += (size_t)snprintf(list + used, sizeof list - used, "%s%s", i > 0 ? "," : "", argv[i]);
        if (used >= sizeof list)
            return tool_usage(TOOL, "too many nodes are named: use -rack or -dataCenter");
    }
    admin_target_text(target, "nodes", list);
    return 0;
}

int tool_ok_to_stop(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = admin_target("/node/ok-to-stop");
    struct admin a;

    if (argc == 0 && o->rack[0] == '\0' && o->data_center[0] == '\0')
        return tool_usage(TOOL, "name nodes as host:port or by their hosts, or give -rack or -dataCenter");
    if (o->cancel && o->planned_stop_ms > 0)
        return tool_usage(TOOL, "specify -for or -cancel, not both");
    if (o->planned_stop_ms > PLANNED_STOP_MAX_S * 1000)
        return tool_usage(TOOL, "-for must be at most 24h: drain a node that stays away for longer");
    int status = add_nodes(&target, argc, argv);

    if (status != 0)
        return status;
    admin_target_text(&target, "rack", o->rack);
    admin_target_text(&target, "dataCenter", o->data_center);
    admin_target_number(&target, "seconds", ((uint64_t)o->planned_stop_ms + 999) / 1000);
    admin_target_flag(&target, "cancel", o->cancel);
    status = admin_open(&a, TOOL, o);
    if (status != 0)
        return status;
    json_t *response = admin_post(&a, &target);
    bool is_ok = o->cancel || json_is_true(json_object_get(response, "OkToStop"));

    status = admin_print(&a, response);
    admin_close(&a);
    return is_ok ? status : 1;
}
