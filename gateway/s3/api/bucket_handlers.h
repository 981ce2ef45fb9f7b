/* The handlers of the operations on buckets and their settings.  operations.c says what has been checked before each runs. */
#ifndef DFS_GATEWAY_S3_API_BUCKET_HANDLERS_H
#define DFS_GATEWAY_S3_API_BUCKET_HANDLERS_H

#include "gateway/s3/base/request.h"

/* buckets.c */
s3_step s3_list_buckets, s3_create_bucket, s3_delete_bucket, s3_head_bucket, s3_get_location;
/* bucket_settings.c.  The last one responds for the features that this server lacks as AWS does where they are not in use. */
s3_step s3_get_bucket_acl, s3_put_bucket_acl, s3_get_bucket_tagging, s3_put_bucket_tagging, s3_delete_bucket_tagging;
s3_step s3_get_versioning, s3_put_versioning, s3_get_lock, s3_put_lock, s3_get_policy, s3_put_policy, s3_delete_policy;
s3_step s3_get_encryption, s3_put_encryption, s3_delete_encryption, s3_get_unset;
/* bucket_access.c */
s3_step s3_get_ownership, s3_put_ownership, s3_delete_ownership;
s3_step s3_get_public_block, s3_put_public_block, s3_delete_public_block, s3_get_policy_status;
/* bucket_cors.c */
s3_step s3_get_cors, s3_put_cors, s3_delete_cors, s3_preflight;
/* bucket_notification.c */
s3_step s3_get_notification, s3_put_notification;
/* bucket_lifecycle.c */
s3_step s3_get_lifecycle, s3_put_lifecycle, s3_delete_lifecycle;
/* Adds x-amz-transition-default-minimum-object-size to a response about the lifecycle rules. */
void s3_put_transition_size(struct s3_request *r);

/* Stores one setting of the request's bucket from `values`, or resets it if that is NULL, and responds. */
void s3_change_setting(struct s3_request *r, S3__Setting setting, S3__Bucket *values);
/* Parses a value of ObjectOwnership.  Does not respond. */
bool s3_ownership_named(struct bytes name, S3__Ownership *out);

#endif
