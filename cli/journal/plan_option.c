/* Parses the option, sets the plan, and explains what follows from it. */
#include "cli/journal/plan_option.h"

#include <stdio.h>

#include "cli/admin/tool_run.h"

bool plan_option_check(const char *tool, const struct tool_options *o)
{
    if (o->snapshot_plan[0] == '\0' || plan_parse(o->snapshot_plan, &(struct snapshot_plan){0}))
        return true;
    struct bytes wrong = plan_find_mistake(o->snapshot_plan);

    tool_complain(tool, "invalid -snapshotPlan: " PLAN_SYNTAX, (int)wrong.n, wrong.p);
    return false;
}

static void report(const struct tool_options *o, const char *subject, const struct plan_change *change)
{
    bool is_subvolume = change->plan.scope != 0 && change->plan.scope != PLAN_EACH_SCOPE;

    if (is_subvolume && plan_need(&change->plan) == 0 && plan_need(&change->each) != 0)
        tool_say(o, "'%s' has no plan of its own now, so that for each subvolume applies: %s\n", subject,
                 plan_format(&change->each).text);
    else
        tool_say(o, "the snapshot plan of '%s' is now: %s\n", subject, plan_format(&change->plan).text);
    if (change->losses.len != 0)
        tool_say(o, "these snapshots may now be removed permanently: %s\n", change->losses.data);
}

/* The list may be too long for the line of an error. */
int plan_option_apply(struct journal_admin *a, const struct tool_options *o, const char *subject, struct plan_change *change)
{
    (void)plan_parse(o->snapshot_plan, &change->plan);
    change->is_confirmed = o->force;
    int rc = journal_admin_change_plan(a, change);

    if (change->needs_confirmation)
        fprintf(stderr, "The new plan may remove: %s\n", change->losses.data);
    if (rc == 0)
        report(o, subject, change);
    else
        journal_admin_fail(a, rc, "cannot set the snapshot plan of '%s': %s%s", subject, a->error,
                           change->needs_confirmation ? "; -force confirms that" : "");
    text_release(&change->losses);
    return rc;
}
