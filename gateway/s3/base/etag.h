/* The ETags of objects and parts, and the conditions of writes.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_ETAG_H
#define DFS_GATEWAY_S3_BASE_ETAG_H

#include "gateway/s3/base/error.h"
#include "net/md5.h"
#include "net/pb/s3.pb-c.h"

#define ETAG_TEXT_MAX 72u

/* The ETag in its quotes, with "-parts" unless `parts` is 0.  The result points into `out`, and is followed by a NUL. */
struct bytes s3_etag_format(ProtobufCBinaryData md5, uint32_t parts, char out[ETAG_TEXT_MAX]);
/* The MD5 in the ETag of a part, with or without quotes.  False if the text is no such ETag. */
bool s3_etag_parse(struct bytes text, uint8_t md5[MD5_BYTES]);
/* The text without blanks and quotes around it. */
struct bytes s3_etag_unquote(struct bytes text);
/* Whether the value of If-Match or If-None-Match is "*" or lists the object's ETag, with or without quotes. */
bool s3_etag_listed(struct bytes list, const S3__Object *object);

/* Whether there is any condition.  `c` may be NULL. */
bool s3_has_conditions(const S3__Conditions *c);
/* Judges the conditions of a write: S3_OK, PreconditionFailed, or NoSuchKey if they need an object and there is none.  Both
 * arguments may be NULL, and a delete marker counts as no object. */
enum s3_error s3_check_conditions(const S3__Conditions *c, const S3__Object *object);

#endif
