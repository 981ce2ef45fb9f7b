/* The option -snapshotPlan of `dfs fs set` and `dfs nbd set`.  The thread of the admin. */
#ifndef DFS_CLI_JOURNAL_PLAN_OPTION_H
#define DFS_CLI_JOURNAL_PLAN_OPTION_H

#include "conf/tool_options.h"
#include "gateway/journal/plan_change.h"
#include "gateway/tools/journal/journal_admin.h"

/* Whether the option is omitted or valid.  Otherwise it prints an error. */
bool plan_option_check(const char *tool, const struct tool_options *o);
/* Sets the plan of a valid option, and says so unless -json is given.  The caller zeroes *change, and sets its journal, scope and
 * subvolumes.  `subject` is the name that the user has typed.  Blocks, and fails as journal_admin_change_plan() does. */
int plan_option_apply(struct journal_admin *a, const struct tool_options *o, const char *subject, struct plan_change *change);

#endif
