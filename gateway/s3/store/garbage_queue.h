/* Works off the garbage queue, and so removes old trash, the parts that nothing names, and what deleted buckets have left. */
#ifndef DFS_GATEWAY_S3_STORE_GARBAGE_QUEUE_H
#define DFS_GATEWAY_S3_STORE_GARBAGE_QUEUE_H

#include "gateway/s3/store/sweep.h"

/* The most that trash_remove() writes. */
#define TRASH_REMOVAL_BYTES 4096u

/* A job of the sweep. */
int garbage_queue_step(struct s3_txn *t, struct sweep_step *step);

/* How long the trash keeps a version if space allows.  day_s is that of s3_day_s(). */
uint64_t trash_retention_ms(const struct s3_txn *t, uint32_t day_s);
/* Decodes and validates a trash row.  DFS_ECORRUPT, DFS_ENOMEM. */
int trash_decode(struct s3_txn *t, struct bytes value, S3__Trash **out);
/* Removes a trash row of the selected bucket, which may be a deleted one, with its entry in the queue and its reference.  If that
 * was the last reference, the body's needles are retired or queued, whether or not they are being read. */
int trash_remove(struct s3_txn *t, struct bytes key, struct trash_stamp stamp, const S3__Trash *trash);
/* Drops the reference of a row of the selected bucket that has been removed, with the same effect on its body. */
int garbage_queue_drop_reference(struct s3_txn *t, const S3__Object *object);
/* Queues all parts of a body of the selected bucket, to which no row refers any more. */
int garbage_queue_add_body(struct s3_txn *t, uint64_t body);

#endif
