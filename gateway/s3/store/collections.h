/* The holder's side of the collections that buckets name: changing them, and how much room they leave for the trash. */
#ifndef DFS_GATEWAY_S3_STORE_COLLECTIONS_H
#define DFS_GATEWAY_S3_STORE_COLLECTIONS_H

#include "gateway/s3/store/txn.h"
#include "net/cluster/space_policy.h"

/* Applies values->collections to the bucket in memory, and adds values->other_collections to its own.  With
 * has_content, it also adds the collections that the bucket stops naming.  S3_INVALID_ARGUMENT. */
int collections_change(struct s3_txn *t, S3__Bucket *bucket, const S3__Bucket *values, bool has_content);
/* Whether a derived collection may have some of the bucket's content. */
bool collections_are_used(const S3__Bucket *bucket);

/* Makes the holder watch the room of the bucket's collections, as long as it holds the partition.  A repetition does no
 * harm.  DFS_ENOMEM. */
int collections_watch(struct s3_holder *h, const S3__Bucket *bucket);
/* Frees what that has allocated. */
void collections_release(struct s3_holder *h);

/* These give the free space as the masters last reported it, and as it counts for the trash. */
/* That of the scarcest collection which may have content of the bucket.  With NULL, that of the base. */
struct space_state collections_bucket_space(const struct s3_holder *h, const S3__Bucket *bucket);
/* That of the collection which has the body of an object of that bucket, or of the bucket if its parts are in several. */
struct space_state collections_object_space(const struct s3_holder *h, const S3__Bucket *bucket, const S3__Object *object);
/* That of the scarcest among the base and the watched ones. */
struct space_state collections_scarcest_space(const struct s3_holder *h);
/* A number that changes when one of those becomes short or scarce, or stops being so. */
uint32_t collections_shortage_hash(const struct s3_holder *h);

#endif
