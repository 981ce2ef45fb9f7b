/* Opens the client of the file systems with the options of a command.  One thread. */
#ifndef DFS_CLI_FS_FS_OPEN_H
#define DFS_CLI_FS_FS_OPEN_H

#include "conf/tool_options.h"
#include "gateway/tools/fs/fs_admin.h"

/* Opens *a for `tool`, such as "fs create".  That name and the options are borrowed until the close, and *a must not move.  Sends
 * nothing yet.  Returns 0, or 1 after an error message. */
int fs_admin_open(struct fs_admin *a, const char *tool, const struct tool_options *o);

#endif
