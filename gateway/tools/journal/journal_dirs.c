/* Looks for faults of journal directories in the leader's findings. */
#include "gateway/tools/journal/journal_dirs.h"

#include <string.h>

#include "needle/err.h"
#include "net/client/master_survey.h"
#include "net/health/findings.h"

/* Whether a volume server reports one.  The list may be incomplete, so this subtracts the leader's own findings from the count. */
static bool has_faulty_journal_dir(const json_t *health)
{
    const char *kind = finding_kind_name(FINDING_JOURNAL_DIR);
    const json_t *findings = json_object_get(health, "Findings");
    json_int_t count = json_integer_value(json_object_get(json_object_get(health, "Kinds"), kind));

    for (size_t i = 0; i < json_array_size(findings); i++) {
        const json_t *f = json_array_get(findings, i);
        bool is_note = strcmp(survey_text(f, "Severity"), severity_name(SEVERITY_FINE)) == 0;

        if (!is_note && strcmp(survey_text(f, "Kind"), kind) == 0 && survey_text(f, "Server")[0] == '\0')
            count--;
    }
    return count > 0;
}

int journal_dirs_check_health(struct journal_admin *a, const json_t *health)
{
    if (!has_faulty_journal_dir(health))
        return 0;
    return journal_admin_fail(a, DFS_EUNAVAILABLE,
                              "a -journalDir that is full, out of service or no longer set may have the latest writes. Fix what "
                              "`dfs status` reports about it. If its SSD is lost, replace it or remove the option, and restart "
                              "that server");
}

int journal_dirs_check(struct journal_admin *a, const char *masters)
{
    struct found_master leader = {0};
    char why[CALL_REASON_TEXT_MAX];
    int rc = survey_await_leader(masters, a->first_contact_ms, &leader);

    if (rc != 0)
        return journal_admin_fail(a, DFS_EUNAVAILABLE, "cannot query the masters: %s", leader.why);
    json_t *health = sync_get_json(a->sync, &leader.addr, "/cluster/health", why);

    if (health == NULL)
        rc = journal_admin_fail(a, DFS_EUNAVAILABLE, "cannot ask the leader whether a -journalDir is out of service: %s", why);
    else
        rc = journal_dirs_check_health(a, health);
    json_decref(health);
    json_decref(leader.status);
    return rc;
}
