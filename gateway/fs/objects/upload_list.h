/* Lists the open multipart uploads of a bucket.  The conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_UPLOAD_LIST_H
#define DFS_GATEWAY_FS_OBJECTS_UPLOAD_LIST_H

#include "gateway/fs/objects/keys.h"

/* The List of net/pb/s3.proto for UPLOADS, with that bucket's id.  One call gives the whole page. */
int object_serve_list_uploads(struct object_txn *o, uint64_t bucket, const S3__List *list);

#endif
