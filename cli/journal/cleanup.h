/* Cleans up after holders and commands that have crashed.  It is safe beside live holders and running commands.  Blocks. */
#ifndef DFS_CLI_JOURNAL_CLEANUP_H
#define DFS_CLI_JOURNAL_CLEANUP_H

#include "gateway/tools/journal/journal_admin.h"

/* Deletes roots and tables that can no longer be committed, drops the pins of clones that do not exist, and finishes removals.
 * What a running `dfs nbd create` or `clone` may still need is kept for a day; `force` asserts that no such command runs and that
 * all volume servers are up.  Prints what it does and any errors, the latter under the name `tool`.  Returns the exit status. */
int journal_cleanup(struct journal_admin *a, const char *tool, const char *masters, bool force);

#endif
