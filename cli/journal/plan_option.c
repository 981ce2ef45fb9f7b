/* Parses the option, sets the plan, and explains what follows from it. */
#include "cli/journal/plan_option.h"

#include "cli/admin/tool_run.h"

bool plan_option_check(const char *tool, const struct tool_options *o)
{
    if (o->snapshot_plan[0] == '\0' || plan_parse(o->snapshot_plan, &(struct snapshot_plan){0}))
        return true;
    tool_complain(tool, "invalid -snapshotPlan: " PLAN_SYNTAX);
    return false;
}

int plan_option_apply(struct journal_admin *a, const struct tool_options *o, const char *subject, struct plan_change *change)
{
    (void)plan_parse(o->snapshot_plan, &change->plan);
    change->may_shorten = true;
    int rc = journal_admin_change_plan(a, change);

    if (rc != 0)
        return journal_admin_fail(a, rc, "cannot set the snapshot plan of '%s': %s", subject, a->error);
    bool is_subvolume = change->plan.scope != 0 && change->plan.scope != PLAN_EACH_SCOPE;

    if (is_subvolume && plan_need(&change->plan) == 0 && plan_need(&change->each) != 0)
        tool_say(o, "'%s' has no plan of its own now, so that for each subvolume applies: %s\n", subject,
                 plan_format(&change->each).text);
    else
        tool_say(o, "the snapshot plan of '%s' is now: %s\n", subject, plan_format(&change->plan).text);
    if (change->has_shortened)
        tool_say(o, "the snapshots that it no longer keeps will be removed permanently\n");
    return 0;
}
