/* Which names of a file system are keys of a bucket, and the objects that stand for their inodes.  The conventions of
 * gateway/fs/store/txn.h apply.  An error of S3 is part of a result, so a function that has set one returns 0. */
#ifndef DFS_GATEWAY_FS_OBJECTS_KEYS_H
#define DFS_GATEWAY_FS_OBJECTS_KEYS_H

#include "gateway/fs/store/txn.h"
#include "gateway/s3/base/error.h"
#include "net/pb/s3.pb-c.h"

/* One run of an ObjectCall. */
struct object_txn {
    struct fs_txn *txn;
    const Fs__ObjectCall *call;
    S3__Result result;
    Fs__ObjectResult *response; /* gets `result` in the end */
};

/* Sets the result's error.  The message is static, and empty for the error's usual text.  Returns 0. */
int object_reject(struct object_txn *o, enum s3_error error, const char *message);
/* The directory at the top of the bucket. */
uint64_t object_root(const struct object_txn *o);

/* Reads the row of a name, but not its inode.  The name is borrowed.  out->id is 0 if the directory has no such name, or if no
 * directory can have it. */
int object_read_name(struct object_txn *o, uint64_t directory, struct bytes name, struct fs_name *out);
/* Whether the name is a part of keys.  Links, special files, other subvolumes, and names that are not UTF-8 are not. */
int object_name_is_visible(struct object_txn *o, const struct fs_name *name, bool *out);
/* Loads the inode of a visible name.  FS_LEASED. */
int object_load(struct object_txn *o, const struct fs_name *name, struct fs_node **out);
/* The file that has the key, or the directory if the key ends with a slash; or NULL.  FS_LEASED. */
int object_find(struct object_txn *o, struct bytes key, struct fs_node **out);

/* The object for a file or a directory, as a list shows it.  NULL: memory has run out. */
S3__Object *object_describe(struct object_txn *o, const struct fs_node *n);

#endif
