/* Which names of a file system are keys of a bucket, and which inodes they lead to.  The conventions of
 * gateway/fs/store/txn.h apply.  A function that has set an error of S3 returns FS_OBJECT_REJECTED. */
#ifndef DFS_GATEWAY_FS_OBJECTS_KEYS_H
#define DFS_GATEWAY_FS_OBJECTS_KEYS_H

#include "gateway/fs/store/txn.h"
#include "gateway/s3/base/error.h"
#include "net/pb/s3.pb-c.h"

/* One run of an ObjectCall. */
struct object_txn {
    struct fs_txn *txn;
    const Fs__ObjectCall *call;
    uint64_t bucket; /* the id for which its ACLs are stored */
    S3__Result result;
    Fs__ObjectResult *response; /* gets `result` in the end */
    bool ignores_leases;        /* lookups recall none, and so may miss buffered changes */
};

/* How far the names of the file system lead along a key.  The texts are views of the key. */
struct object_place {
    uint64_t directory;   /* the last that exists above the key */
    struct bytes rest;    /* of the key, below that directory */
    struct fs_node *node; /* the file or directory at the key, even one that is no key; or NULL */
    bool is_key;          /* of that node */
    bool is_blocked;      /* the first name of `rest` is hidden, or is of the other type */
};

/* A key that exists.  A file with hard links has several. */
struct object_name {
    struct bytes key;
    uint64_t directory; /* that has the last name of the key */
    struct fs_node *node;
};

/* Sets the result's error.  The message is static, and empty for the error's usual text.  Returns FS_OBJECT_REJECTED. */
int object_reject(struct object_txn *o, enum s3_error error, const char *message);
/* The directory at the top of the bucket. */
uint64_t object_root(const struct object_txn *o);

/* Reads the row of a name, but not its inode.  The name is borrowed.  out->id is 0 if the directory has no such name, or if no
 * directory can have it. */
int object_read_name(struct object_txn *o, uint64_t directory, struct bytes name, struct fs_name *out);
/* Whether the name is a part of keys.  Links, special files, other subvolumes, conflict copies, and names that are not UTF-8
 * are not. */
int object_name_is_visible(struct object_txn *o, const struct fs_name *name, bool *out);
/* Loads the inode of a visible name.  FS_LEASED. */
int object_load(struct object_txn *o, const struct fs_name *name, struct fs_node **out);
/* Whether a directory is no key of the bucket while it has entries, and so goes with the last of them. */
bool object_is_only_parent(struct object_txn *o, const struct fs_node *directory);
/* Whether the inode of a visible name is a key. */
bool object_is_key(struct object_txn *o, const struct fs_node *n);
/* Takes the first name from a key, and its slash.  Returns whether it had one, and so is that of a directory. */
bool object_take_name(struct bytes *key, struct bytes *name);
/* The key is not empty.  FS_LEASED. */
int object_walk(struct object_txn *o, struct bytes key, struct object_place *out);
/* The inode at the place, if that is a key; or NULL. */
struct fs_node *object_at(const struct object_place *place);
/* The same for a key, in out->node.  The key is borrowed.  FS_LEASED. */
int object_find(struct object_txn *o, struct bytes key, struct object_name *out);
/* The same for a key and a version that a call names, which it rejects unless there is such an object. */
int object_require(struct object_txn *o, const char *key, const S3__VersionId *version, struct object_name *out);

/* What an ordinary bucket would say about the key. */
enum s3_error object_key_error(const char *key);

#endif
