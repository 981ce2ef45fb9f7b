/* Serves the files of a file system as the objects of S3 buckets.  The conventions of gateway/fs/store/txn.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_OBJECTS_H
#define DFS_GATEWAY_FS_OBJECTS_OBJECTS_H

struct fs_txn;

/* For fs_store.serve_objects: the ObjectCall of net/pb/fs.proto. */
int fs_serve_objects(struct fs_txn *t);

#endif
