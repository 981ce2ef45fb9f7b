/* Follows the masters while a backup runs, and keeps their addresses in its directory for the next run. */
#include "cli/backup/backup_command.h"

#include "cli/admin/tool_run.h"
#include "cli/backup/mirror_command.h"
#include "needle/err.h"
#include "net/client/master_follower.h"
#include "net/marker_files.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/text/json_print.h"

static int follow_masters(const char *masters, const char *dir, struct master_follower **out)
{
    const struct master_follower_options options = {.masters = masters, .dir = dir, .marker = BACKUP_INFO_NAME};
    int rc = rand_init();

    log_threshold = LOG_ERROR; /* as for the rest of the run */
    return rc == 0 ? master_follower_start(&options, out) : rc;
}

int backup_command_run(const struct file_tool_options *o, int argc, char **argv)
{
    struct master_follower *follower = NULL;
    bool is_run = argc == 1 && !o->list && (!o->accept || o->keep[0] != '\0');

    if (o->json && !o->list)
        json_print_divert_text();
    int rc = is_run ? follow_masters(o->masters, argv[0], &follower) : 0;

    if (rc != 0)
        return tool_complain("backup", "cannot start: %s", dfs_err_text(rc));
    int status = mirror_is_wanted(o, argc, argv) ? tool_mirror(o, argc, argv) : tool_backup(o, argc, argv);

    master_follower_free(follower);
    return status;
}
