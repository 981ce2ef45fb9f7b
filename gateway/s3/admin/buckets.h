/* Finds, creates, changes and removes buckets.  Each procedure can be repeated after an interruption.  caller.h has the errors. */
#ifndef DFS_GATEWAY_S3_ADMIN_BUCKETS_H
#define DFS_GATEWAY_S3_ADMIN_BUCKETS_H

#include "gateway/s3/admin/caller.h"

/* These three fail with S3_NO_SUCH_BUCKET.  The result of the last two has the bucket, with its entry, and the usage. */
int s3_admin_get_entry(struct s3_caller c, const char *name, S3__BucketEntry **out);
int s3_admin_read_bucket(struct s3_caller c, const S3__BucketEntry *entry, S3__Result **out);
int s3_admin_find_bucket(struct s3_caller c, const char *name, S3__Result **out);
/* The entry and the rights of the bucket of that name that was deleted last.  S3_NO_SUCH_BUCKET. */
int s3_admin_get_last_removal(struct s3_caller c, const char *name, S3__RemovedEntry **out);
/* The last settings of a deleted bucket.  S3_NO_SUCH_BUCKET. */
int s3_admin_read_deleted_bucket(struct s3_caller c, const S3__BucketEntry *entry, S3__Bucket **out);
/* The entries of all buckets. */
int s3_admin_list_entries(struct s3_caller c, S3__Result **out);

struct bucket_creation {
    const char *name;
    const char *owner_id; /* of a key; NULL for none */
    bool gives_no_right;  /* to that key */
    S3__Bucket *settings; /* it gets the entry */
    /* May be NULL.  Called when the entry exists and the bucket may not, once for each attempt.  It may replace `settings`.  Its
     * error ends the creation. */
    int (*on_entry)(struct bucket_creation *creation, S3__BucketEntry *entry);

    bool had_entry;     /* before the creation */
    S3__Result *result; /* has the bucket, with its entry.  If it says `existed`, that has kept its settings */
};

/* S3_OPERATION_ABORTED: the bucket is deleted again and again. */
int s3_admin_create_bucket(struct s3_caller c, struct bucket_creation *creation);
/* Takes the missing step for settings->entry: it creates the bucket unless that exists, or removes the entry of a deleted one, and
 * then fails with S3_NO_SUCH_BUCKET.  `out` may be NULL. */
int s3_admin_complete_bucket(struct s3_caller c, S3__Bucket *settings, S3__Result **out);

/* Stores one setting from `values`.  `out` may be NULL. */
int s3_admin_set_bucket(struct s3_caller c, const S3__BucketEntry *entry, S3__Setting setting, S3__Bucket *values,
                        S3__Result **out);

/* For a bucket with a binding: S3_BUCKET_NOT_EMPTY if it lists a key. */
int s3_admin_require_no_files(struct s3_caller c, const S3__Bucket *bucket);
/* Also aborts its open uploads.  S3_BUCKET_NOT_EMPTY. */
int s3_admin_remove_bucket(struct s3_caller c, const S3__Bucket *bucket);
/* The same for an entry whose partition does not have the bucket. */
int s3_admin_remove_lone_entry(struct s3_caller c, S3__BucketEntry *entry);

#endif
