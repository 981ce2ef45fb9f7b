/* Binds a bucket to the files that it is to serve, and ends that.  Each procedure can be repeated after an interruption.
 * caller.h has the errors. */
#ifndef DFS_GATEWAY_S3_ADMIN_BINDINGS_H
#define DFS_GATEWAY_S3_ADMIN_BINDINGS_H

#include "gateway/s3/admin/caller.h"

/* Finds the ids of the files, and checks that they can be served.  `name` is a valid NAME or NAME/SUBVOLUME, which the binding
 * borrows.  After an error it has the ids that were found, and 0 for the others.
 * ENOENT: the file system is missing or incomplete.  EINVAL: the subvolume is.  Otherwise as in fs/admin/caller.h. */
int s3_admin_find_files(struct fs_caller files, const char *name, S3__Binding *out);

/* Whether a bucket with that usage is too full to get a binding. */
bool s3_admin_has_content(const S3__Usage *usage);
/* `bind` has the binding.  It may replace one whose files are removed.  S3_BUCKET_NOT_EMPTY.  DFS_EUNAVAILABLE: the call to the
 * file system has failed. */
int s3_admin_bind(struct s3_caller c, struct fs_caller files, const S3__BucketEntry *entry, S3__BindBucket *bind);
/* For a bucket that has a binding or a suspended one.  It ends also if the open uploads cannot be aborted, because the file systems
 * may be down permanently.  `warning` then says so, whatever the result, and is otherwise empty. */
int s3_admin_unbind(struct s3_caller c, const S3__Bucket *bucket, char warning[ERROR_LINE_MAX]);

#endif
