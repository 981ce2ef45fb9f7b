/* The fields of an object in a response: s3_put_*() adds headers after s3_begin(), and s3_write_*() adds elements to a document.
 * These functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_API_FIELDS_H
#define DFS_GATEWAY_S3_API_FIELDS_H

#include "gateway/s3/base/xml.h"

/* The ETag header; a header with an HTTP date; one with a number. */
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
/* <ETag>. */
void s3_write_etag(struct xml_writer *w, ProtobufCBinaryData md5, uint32_t parts);

/* The URL of the request's key.  NULL after an error response. */
const char *s3_object_url(struct s3_request *r);

#endif
