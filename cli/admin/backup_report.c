/* Posts a backup's report to the leader. */
#include "cli/admin/backup_report.h"

#include <unistd.h>

#include "cli/admin/admin_call.h"
#include "needle/err.h"

#define TIMEOUT_MS 3000u

static struct admin_target target_of(const struct backup_report *r)
{
    struct admin_target target = admin_target("/backup/report");
    char host[65] = "";

    (void)gethostname(host, sizeof host - 1);
    admin_target_text(&target, "id", r->id);
    admin_target_text(&target, "host", host);
    admin_target_text(&target, "trouble", r->trouble);
    admin_target_number(&target, "every", r->every_s);
    admin_target_number(&target, "lag", r->lag_s);
    admin_target_number(&target, "completeLag", r->complete_lag_s);
    admin_target_number(&target, "held", r->held_s);
    admin_target_number(&target, "freeBytes", r->free_bytes);
    admin_target_flag(&target, "spaceLow", r->is_space_low);
    admin_target_flag(&target, "hasPoint", r->has_point);
    admin_target_flag(&target, "expiryStopped", r->is_expiry_stopped);
    admin_target_flag(&target, "forget", r->forgets);
    return target;
}

/* Returns the HTTP status, or 0. */
static int post(struct sync_client *c, const struct addr *to, const struct admin_target *target)
{
    struct sync_answer answer;

    if (sync_call(c, &(struct sync_request){.addr = to, .method = HTTP_POST, .target = target->text}, &answer) != 0)
        return 0;
    int status = answer.status;
    sync_answer_release(&answer);
    return status;
}

int backup_report_send(const char *masters, const struct backup_report *r)
{
    struct admin_target target = target_of(r);
    char error[SYNC_ERROR_MAX];
    struct sync_client *c;
    struct survey *s;
    struct addr admin;
    int status = 0, rc = survey_take(masters, TIMEOUT_MS, &s);

    if (rc != 0)
        return rc;
    if (survey_best(s) != NULL && sync_client_new(NULL, TIMEOUT_MS, false, &c, error) == 0) {
        status = post(c, &survey_best(s)->at, &target);
        if (status == 401 && survey_find_admin_port(s, c, &admin) != NULL)
            status = post(c, &admin, &target);
        sync_client_free(c);
    }
    survey_free(s);
    return status == 204 ? 0 : DFS_EUNAVAILABLE;
}
