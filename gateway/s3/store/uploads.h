/* Multipart uploads.  These functions work on the bucket that s3_txn_enter() has selected. */
#ifndef DFS_GATEWAY_S3_STORE_UPLOADS_H
#define DFS_GATEWAY_S3_STORE_UPLOADS_H

#include "gateway/s3/store/txn.h"

/* Removes an open upload, and puts its parts in the garbage queue.  The bucket may be a deleted one.  S3_NO_SUCH_UPLOAD has written
 * nothing. */
int upload_abort(struct s3_txn *t, struct bytes key, uint64_t id);
/* Closes an upload, and gives its body to *object, which the caller then adds as a version.  If *object is NULL, it is set to the
 * object with which the upload was created.  S3_NO_SUCH_UPLOAD has written nothing. */
int upload_complete(struct s3_txn *t, const S3__CompleteUpload *c, S3__Object **object);

/* The calls of net/pb/s3.proto. */
int s3_serve_create_upload(struct s3_txn *t, const S3__Call *call);
int s3_serve_get_upload(struct s3_txn *t, const S3__Call *call);
int s3_serve_put_part(struct s3_txn *t, const S3__Call *call);
int s3_serve_complete_upload(struct s3_txn *t, const S3__Call *call);
int s3_serve_abort_upload(struct s3_txn *t, const S3__Call *call);

#endif
