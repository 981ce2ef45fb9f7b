/* Restores a bucket that served the files of a file system.  Its objects are those files, so this restores only the bucket.
 * Blocks, and fails as run.h describes. */
#ifndef DFS_CLI_RESTORE_FILE_BUCKET_H
#define DFS_CLI_RESTORE_FILE_BUCKET_H

#include "cli/restore/bucket_copy.h"

/* The saved bucket's binding, even if a restore had suspended it, or NULL. */
static inline const S3__Binding *file_bucket_binding(const S3__Bucket *saved)
{
    return saved->binding != NULL ? saved->binding : saved->suspended_binding;
}

/* Creates the source, which has such a binding, with its settings and rights.  It gets that binding only if this run has created
 * it, the very files still exist, and it was not suspended.  Otherwise this prints the command that binds it. */
int file_bucket_restore(struct worker *w, struct bucket_copy *b);

#endif
