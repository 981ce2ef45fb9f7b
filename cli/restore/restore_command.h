/* `dfs restore BACKUP ADDRESS ...`, `dfs restore BACKUP -collection NAME` and `dfs restore BACKUP -list`.  Main thread. */
#ifndef DFS_CLI_RESTORE_RESTORE_COMMAND_H
#define DFS_CLI_RESTORE_RESTORE_COMMAND_H

#include "conf/config.h"

/* Whether the command line is one of these, and not the restore of a whole cluster.  argc counts the words that are no options. */
bool restore_is_partial(const struct config *c, int argc);
/* Whether it calls a running cluster, and so needs the addresses of the masters and the security settings. */
bool restore_calls_cluster(const struct config *c, int argc);
/* Blocks, and returns the exit status. */
int restore_partial(const struct config *c, int argc, char **argv);

#endif
