/* Stores an object as a new file or as a directory, and changes its metadata.  The conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_WRITES_H
#define DFS_GATEWAY_FS_OBJECTS_WRITES_H

#include "gateway/fs/objects/keys.h"

/* These two only look at their argument, and may reject the call.  The first: whether any file or directory can have the key. */
int object_check_new_key(struct object_txn *o, const char *key);
/* Validates what a client has said about a new object, which may be NULL, and clears the fields that the holder sets. */
int object_prepare_new(struct object_txn *o, S3__Object *object);
/* Rejects the call if the key is invalid or conflicts with other names, or if the conditions, which may be NULL, do not hold.
 * FS_LEASED. */
int object_check_target(struct object_txn *o, const char *key, const S3__Conditions *conditions);
/* Validates a part, and takes its needles from their grants.  It writes no row of a content.  FS_GRANT_CLOSED, ENOSPC. */
int object_accept_part(struct object_txn *o, S3__Part *part);
/* Checks the names and the conditions, creates the missing parents and a file with the content of that row, and replaces the name.
 * The key has passed object_check_new_key().  The object is prepared, and has its md5, parts and checksum.  It sets the result's
 * object.  FS_LEASED, ENOSPC, EMLINK. */
int object_publish(struct object_txn *o, const char *key, const S3__Conditions *conditions, const S3__Object *object,
                   const Fs__InodeRow *content);

/* The calls of net/pb/s3.proto. */
int object_serve_put(struct object_txn *o, const S3__PutObject *put);
int object_serve_set(struct object_txn *o, const S3__SetObject *set);

#endif
