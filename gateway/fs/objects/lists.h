/* Lists the keys of a bucket's files.  The conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_LISTS_H
#define DFS_GATEWAY_FS_OBJECTS_LISTS_H

#include "gateway/fs/objects/keys.h"

/* The call of net/pb/s3.proto.  It may end early, with a position in the response. */
int object_serve_list(struct object_txn *o, const S3__List *list);

#endif
