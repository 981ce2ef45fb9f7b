/* Verifies, without a cluster, that a backup has every needle that a saved journal names.  Blocks; main thread. */
#ifndef DFS_CLI_RESTORE_SAVED_CHECK_H
#define DFS_CLI_RESTORE_SAVED_CHECK_H

#include "cli/backup/saved.h"

/* The saved_check_fn of `dfs restore`.  It reads all metadata of the checkpoint, and looks blocks and content up in the indexes. */
int saved_check(struct restore_source *source, const struct journal_root *root);

#endif
