/* The rows of the parts of a content, which is that of an open upload or of the file that it has become.  The conventions of keys.h
 * apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_PARTS_H
#define DFS_GATEWAY_FS_OBJECTS_PARTS_H

#include "gateway/fs/objects/keys.h"
#include "gateway/fs/store/open_uploads.h"
#include "gateway/s3/base/part_list.h"

/* *out is NULL if there is no such part. */
int part_read_summary(struct fs_txn *t, uint64_t content, uint32_t number, S3__Part **out);
/* For a content whose completion has begun with `count` parts.  The list is valid until the transaction ends. */
int part_read_list(struct fs_txn *t, uint64_t content, uint32_t count, struct part_list *out);

/* The next three change the upload's row, which the caller must save. */

/* Stores an accepted part, in place of any with its number. */
int part_store(struct fs_txn *t, struct fs_upload *u, const S3__Part *part);
/* Deletes a stored part that has these extents, and retires its needles. */
int part_drop(struct fs_txn *t, struct fs_upload *u, uint32_t number, const Fs__PartExtents *part);
/* Moves the extents of a stored part to the end of the content.  Its summary stays. */
int part_append(struct fs_txn *t, struct fs_upload *u, uint32_t number, const Fs__PartExtents *part);

/* Responds with the parts that the call asks for, of a file whose object info says that it has `count`. */
int object_respond_parts(struct object_txn *o, const S3__GetObject *get, const struct fs_node *n, uint32_t count);

#endif
