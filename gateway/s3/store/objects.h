/* The calls on single objects, and the rules that completing an upload shares with them.  These functions work on the bucket that
 * s3_txn_enter() has selected. */
#ifndef DFS_GATEWAY_S3_STORE_OBJECTS_H
#define DFS_GATEWAY_S3_STORE_OBJECTS_H

#include "gateway/s3/store/txn.h"

/* Returns 0 if `key` may be an object's key. */
int object_check_key(const char *key);
/* Checks what a caller may choose for a new object or upload, and clears the fields that the holder sets. */
int object_prepare(struct s3_txn *t, S3__Object *object);

/* The bytes that count against a quota. */
uint64_t usage_bytes(const S3__Usage *usage);
/* The same for the selected bucket, whose counters are loaded. */
uint64_t quota_used(const struct s3_txn *t);
/* S3_QUOTA_EXCEEDED if the bucket has grown since quota_used() returned `before`, and is now above its quota. */
int quota_check(const struct s3_txn *t, uint64_t before);

/* If the conditions hold, gives the object the default retention, makes it the newest version, and puts it in the result. */
int object_commit(struct s3_txn *t, struct bytes key, S3__Object *object, const S3__Conditions *conditions);
/* Puts an object in the result of a call that changes something.  Such a result is stored, so the object loses its bulky fields. */
void object_respond(struct s3_txn *t, S3__Object *object);

/* The calls of net/pb/s3.proto. */
int s3_serve_get_object(struct s3_txn *t, const S3__Call *call);
int s3_serve_put_object(struct s3_txn *t, const S3__Call *call);
int s3_serve_set_object(struct s3_txn *t, const S3__Call *call);
int s3_serve_delete_objects(struct s3_txn *t, const S3__Call *call);

#endif
