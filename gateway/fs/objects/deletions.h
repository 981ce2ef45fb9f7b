/* Deletes keys, and the directories that have existed only for them.  The conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_DELETIONS_H
#define DFS_GATEWAY_FS_OBJECTS_DELETIONS_H

#include "gateway/fs/objects/keys.h"

/* The call of net/pb/s3.proto. */
int object_serve_delete(struct object_txn *o, const S3__DeleteObjects *d);

#endif
