/* What an object has besides its content: how a request sets it, and how a response shows it.  These functions follow the
 * conventions of request.h, and allocate from the request's arena. */
#ifndef DFS_GATEWAY_S3_API_METADATA_H
#define DFS_GATEWAY_S3_API_METADATA_H

#include "gateway/s3/base/xml.h"

/* ---- from a request ---- */

/* A new object with the request's owner, ACL and locks.  Checks the rights to set those.  NULL after an error response. */
S3__Object *s3_new_object(struct s3_request *r);
/* Gives it the request's content headers and user metadata. */
bool s3_take_headers(struct s3_request *r, S3__Object *object);
/* Gives it the request's tags. */
bool s3_take_tags(struct s3_request *r, S3__Object *object);
/* Gives it the size, ETag and checksum of its only part. */
void s3_take_part(S3__Object *object, const S3__Part *part);
/* The kind that x-amz-checksum-algorithm names, or NO_CHECKSUM without that header. */
bool s3_checksum_argument(struct s3_request *r, S3__ChecksumKind *kind);

/* ---- in a response that has begun ---- */

/* Checks the response-* parameters, before the response begins. */
bool s3_check_overrides(struct s3_request *r);
/* The content headers, overridden by the response-* parameters, and the user metadata.  For status 304, only what caches need. */
void s3_put_stored_headers(struct s3_request *r, const S3__Object *object, bool is_not_modified);
void s3_put_etag(struct s3_request *r, ProtobufCBinaryData md5, uint32_t parts);
void s3_put_date(struct s3_request *r, const char *name, uint64_t unix_s);
void s3_put_number(struct s3_request *r, const char *name, uint64_t value);
/* Puts the object's version id into the header `name`, unless the bucket has never had versioning. */
void s3_put_version(struct s3_request *r, const char *name, const S3__Object *object, S3__Versioning versioning);
/* x-amz-expiration, for the current version of the request's key. */
void s3_put_expiration(struct s3_request *r, const S3__Object *object);
/* What every response to a write says of its new object: the version id, the expiration and the cipher. */
void s3_put_written_headers(struct s3_request *r, const S3__Object *object);

/* A checksum may be NULL in all of these.  `parts` is that of the object, or 0 for the checksum of a part. */
bool s3_has_checksum(const S3__Checksum *c);
/* "COMPOSITE" or "FULL_OBJECT". */
const char *s3_checksum_type_name(const S3__Checksum *c);
/* x-amz-checksum-KIND, and x-amz-checksum-type with the type of `whole` unless that is NULL. */
void s3_put_checksum(struct s3_request *r, const S3__Checksum *c, uint32_t parts, const S3__Checksum *whole);
/* <ChecksumKIND>, and <ChecksumType> in the same way. */
void s3_write_checksum(struct xml_writer *w, const S3__Checksum *c, uint32_t parts, const S3__Checksum *whole);
/* <ChecksumAlgorithm> and <ChecksumType>. */
void s3_write_checksum_kind(struct xml_writer *w, const S3__Checksum *c);
void s3_write_etag(struct xml_writer *w, ProtobufCBinaryData md5, uint32_t parts);

/* Appends text in which all but unreserved characters and those in `kept` are percent-encoded. */
void s3_append_encoded(struct text_buffer *t, const char *text, const char *kept);
/* The URL of the request's key.  NULL after an error response. */
const char *s3_object_url(struct s3_request *r);

#endif
