/* Compares two collections through /col/policy. */
#include "cli/admin/collection_choice.h"

#include <stdio.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"
#include "net/cluster/collection_role.h"

void collection_warn_if_weaker(const char *tool, const char *masters, const char *before, const char *after,
                               const char *replication)
{
    const char *derived = collection_is_derived(after) ? after : before;
    struct admin_target target = admin_target("/col/policy");
    char base[COLLECTION_BASE_MAX + 1];
    struct tool_options options;
    struct admin a;

    if (!collection_is_derived(derived) || strcmp(before, after) == 0)
        return;
    snprintf(base, sizeof base, "%.*s", (int)strcspn(derived, "@"), derived);
    admin_target_text(&target, "collection", collection_is_derived(after) ? after : base);
    admin_target_text(&target, "insteadOf", collection_is_derived(before) ? before : base);
    admin_target_text(&target, "askedReplication", replication);
    tool_options_init(&options);
    options.server = masters;
    if (admin_open(&a, tool, &options) != 0)
        return;
    a.is_quiet = true;
    json_t *response = admin_get(&a, &target);
    const char *warning = json_string_value(json_object_get(response, "Warning"));

    if (warning != NULL)
        tool_complain(tool, "warning: %s", warning);
    json_decref(response);
    admin_close(&a);
}
