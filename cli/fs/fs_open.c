/* Opens the client of the file systems for a command, and prints why if that fails. */
#include "cli/fs/fs_open.h"

#include "cli/admin/tool_run.h"
#include "gateway/fs/base/format.h"

int fs_admin_open(struct fs_admin *a, const char *tool, const struct tool_options *o)
{
    *a = (struct fs_admin){0};
    if (partition_client_open(&a->client, FS_SERVICE, tool, o->server, o->timeout_ms) != 0)
        return tool_complain(tool, "%s", a->client.admin.error);
    return 0;
}
