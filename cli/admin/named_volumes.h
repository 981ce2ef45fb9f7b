/* Checks the volumes or the collection that a command names, before the command changes any of them.  Blocks; one thread. */
#ifndef DFS_CLI_ADMIN_NAMED_VOLUMES_H
#define DFS_CLI_ADMIN_NAMED_VOLUMES_H

#include "cli/admin/admin_call.h"

/* Acts as admin_open(), and also fails unless each word of argv is the id of an existing volume, and -collection, if it is given,
 * has a volume. */
int named_volumes_open(struct admin *a, const char *tool, const struct tool_options *o, int argc, char **argv);

#endif
