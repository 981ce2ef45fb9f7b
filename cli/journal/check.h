/* The part of `dfs journal check` that a backup uses.  Blocks; one thread. */
#ifndef DFS_CLI_JOURNAL_CHECK_H
#define DFS_CLI_JOURNAL_CHECK_H

#include "gateway/tools/journal/needles.h"

/* Lists the blocks or tables of the manifest in `read`.  The caller frees out->v.  After a failure a->error has one line. */
int journal_list_checkpoint(struct journal_admin *a, const struct root_read *read, struct fid_list *out);

#endif
