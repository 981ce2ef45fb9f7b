/* A body is the immutable content of an object: its parts and their chunks.  These functions work on the bucket that s3_txn_enter()
 * has selected. */
#ifndef DFS_GATEWAY_S3_STORE_BODIES_H
#define DFS_GATEWAY_S3_STORE_BODIES_H

#include "gateway/s3/store/txn.h"
#include "net/md5.h"

#define LOCATE_CHUNKS_MAX 256u

/* Checks a part that a call has brought, and takes its chunks out of their grants. */
int part_accept(struct s3_txn *t, S3__Part *part);
/* Writes the two rows of an accepted part. */
int part_write(struct s3_txn *t, uint64_t body, const S3__Part *part);
/* Retires the chunks of a part that exists.  The caller deletes or overwrites its rows. */
int part_retire(struct s3_txn *t, uint64_t body, uint32_t number);

/* Gives `object` a new body that consists of `part`. */
int body_create(struct s3_txn *t, S3__Part *part, S3__Object *object);
/* Gives `object` the body of `source`, which a row refers to, and counts the reference. */
int body_share(struct s3_txn *t, const S3__Object *source, S3__Object *object);

/* Puts the part at a position, counted from 1, and its offset in the result.  S3_INVALID_PART. */
int body_respond_part(struct s3_txn *t, const S3__Object *object, uint32_t position);
/* Puts a page of a multipart object's parts in the result. */
int body_respond_parts(struct s3_txn *t, const S3__Object *object, uint32_t after, uint32_t limit);

/* The call of net/pb/s3.proto. */
int s3_serve_locate(struct s3_txn *t, const S3__Call *call);

#endif
