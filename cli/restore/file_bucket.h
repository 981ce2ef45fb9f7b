/* Restores a bucket that served the files of a file system.  Its objects are those files, so this restores only the bucket.
 * Blocks, and fails as run.h describes. */
#ifndef DFS_CLI_RESTORE_FILE_BUCKET_H
#define DFS_CLI_RESTORE_FILE_BUCKET_H

#include "cli/restore/bucket_copy.h"

/* Creates the source, which has a binding, with its settings and rights.  It gets that binding only if this run has created it, and
 * the very files still exist.  Otherwise this prints the command that binds it. */
int file_bucket_restore(struct worker *w, struct bucket_copy *b);

#endif
