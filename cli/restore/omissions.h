/* Says which keys and snapshots of a saved file system the target of a restore lacks.  The thread of the command. */
#ifndef DFS_CLI_RESTORE_OMISSIONS_H
#define DFS_CLI_RESTORE_OMISSIONS_H

#include "cli/restore/inode_copy.h"

/* `top` is the saved inode at the address.  It prints nothing unless that is the root of a file system or subvolume.  Blocks, and
 * fails as run.h describes. */
int omissions_print(struct worker *w, const struct tree_copy *t, const Fs__Inode *top);

#endif
