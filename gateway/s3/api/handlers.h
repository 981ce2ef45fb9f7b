/* The handlers of the operations on objects.  operations.c says what has been checked before each of them runs. */
#ifndef DFS_GATEWAY_S3_API_HANDLERS_H
#define DFS_GATEWAY_S3_API_HANDLERS_H

#include "gateway/s3/base/request.h"

/* Reading.  The first also serves HEAD. */
s3_step s3_get_object, s3_get_object_attributes;
/* Writing.  The first also serves a form. */
s3_step s3_put_object, s3_copy_object, s3_delete_object, s3_delete_objects;
/* Tags, ACL and locks. */
s3_step s3_get_object_tagging, s3_put_object_tagging, s3_delete_object_tagging, s3_get_object_acl, s3_put_object_acl;
s3_step s3_get_retention, s3_put_retention, s3_get_legal_hold, s3_put_legal_hold;
/* Multipart uploads. */
s3_step s3_create_upload, s3_upload_part, s3_upload_part_copy, s3_complete_upload, s3_abort_upload, s3_list_parts;
/* Lists.  The first serves both versions of the call. */
s3_step s3_list_objects, s3_list_versions, s3_list_uploads;

#endif
