/* Looks a file up as an object, and lists its extents as chunks.  The conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_READS_H
#define DFS_GATEWAY_FS_OBJECTS_READS_H

#include "gateway/fs/objects/keys.h"

/* The calls of net/pb/s3.proto. */
int object_serve_get(struct object_txn *o, const S3__GetObject *get);
int object_serve_locate(struct object_txn *o, const S3__Locate *locate);

#endif
