/* Asks the masters whether a collection may be named. */
#include "cli/restore/collection_choice.h"

#include "cli/admin/tool_run.h"
#include "needle/err.h"

int restore_choose_collection(struct worker *w, enum journal_kind kind, const char *saved, const char **out)
{
    const char *given = w->run->options->collection;
    bool is_given = given[0] != '\0';
    const char *wanted = is_given ? given : saved;

    *out = "";
    if (!is_given && !collection_is_derived(saved))
        return 0;
    int rc = journal_admin_check_collection(&w->cluster.client.admin, kind, wanted);

    if (!is_given && rc == DFS_ENOTFOUND) {
        tool_complain(RESTORE_TOOL, "warning: %.200s goes to the base collection instead of '%s': %s", w->name, saved,
                      w->cluster.client.admin.error);
        return 0;
    }
    if (rc != 0)
        return worker_call_failed(w);
    if (collection_is_derived(wanted))
        *out = wanted;
    return 0;
}
