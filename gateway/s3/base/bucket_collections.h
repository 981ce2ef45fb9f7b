/* The collections that a bucket names for its content: Bucket.collections in net/pb/s3.proto.  A collection is a
 * derived one (net/cluster/collection_role.h), or "" for the base.  Results point into the bucket.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_BUCKET_COLLECTIONS_H
#define DFS_GATEWAY_S3_BASE_BUCKET_COLLECTIONS_H

#include "net/pb/s3.pb-c.h"

#define S3_STORAGE_CLASSES      6u
#define S3_STORAGE_CLASS_NAMES  "STANDARD, REDUCED_REDUNDANCY, STANDARD_IA, ONEZONE_IA, INTELLIGENT_TIERING and GLACIER_IR"
/* The name of the pair for all classes without one of their own. */
#define S3_ANY_CLASS            ""
/* The pairs of one bucket, which has each name at most once. */
#define S3_COLLECTION_PAIRS_MAX (S3_STORAGE_CLASSES + 1)
/* Object.collection_hash of a body whose parts are in several collections. */
#define S3_MIXED_COLLECTIONS    UINT32_MAX

/* The name of a class, as in x-amz-storage-class, or NULL if this release does not know it.  Static. */
const char *s3_class_name(S3__StorageClass storage_class);
/* The same for a name in any case, or NULL. */
const char *s3_class_name_of(const char *text);

/* The pair with that name, or NULL. */
S3__Pair *s3_collection_pair(const S3__Bucket *bucket, const char *name);
/* The collection of the classes that have no pair of their own. */
const char *s3_default_collection(const S3__Bucket *bucket);
/* The collection for new content of that class. */
const char *s3_collection_for(const S3__Bucket *bucket, S3__StorageClass storage_class);
/* Whether new content of some class goes to the collection. */
bool s3_names_collection(const S3__Bucket *bucket, const char *collection);
/* Whether SetBucket with this pair would change the bucket's. */
bool s3_collection_differs(const S3__Bucket *bucket, const S3__Pair *change);
/* The value that a bucket stores for this pair of a call, or NULL if it stores no pair. */
const char *s3_stored_collection(const S3__Pair *change);

/* Stands for a collection in the rows of objects.  It is 0 for the base, as in the rows of release 0.5.0, and is never
 * S3_MIXED_COLLECTIONS. */
uint32_t s3_collection_hash(const char *collection);

#endif
