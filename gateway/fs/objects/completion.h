/* Turns a multipart upload into a file, without copying its bytes.  The conventions of keys.h apply. */
#ifndef DFS_GATEWAY_FS_OBJECTS_COMPLETION_H
#define DFS_GATEWAY_FS_OBJECTS_COMPLETION_H

#include "gateway/fs/objects/keys.h"

/* Takes one step of the call of net/pb/s3.proto, which has that bucket's id.  Unless it was the last, the response has `has_more`.
 * Any sender of the same list of parts continues with the next.  FS_LEASED, ENOSPC. */
int object_serve_complete_upload(struct object_txn *o, uint64_t bucket, const S3__CompleteUpload *call);

#endif
