/* The arguments that several operations on objects take.  These functions follow the conventions of request.h, and allocate from
 * the request's arena. */
#ifndef DFS_GATEWAY_S3_API_ARGUMENTS_H
#define DFS_GATEWAY_S3_API_ARGUMENTS_H

#include "gateway/s3/base/call.h"
#include "gateway/s3/base/request.h"

/* Memory that becomes the request's `state`; an initialised protobuf message; a copy of a text.  NULL after an error response. */
void *s3_new_state(struct s3_request *r, size_t bytes);
void *s3_new_message(struct s3_request *r, const ProtobufCMessageDescriptor *type);
char *s3_new_text(struct s3_request *r, struct bytes text);
/* A parameter of the query, or "".  It is for the fields of a call, and must not be changed. */
char *s3_param_or_empty(const struct s3_request *r, const char *name);

/* Whether the signer may do something besides the request's own action to a key of the request's bucket. */
bool s3_may(const struct s3_request *r, const char *action, S3__Right right, const char *key);
/* Whether the signer may make a change of the key depend on this ETag.  As in AWS, any but "*" needs s3:GetObject. */
bool s3_may_compare(const struct s3_request *r, struct bytes etag, const char *key);
/* Whether the request asks to bypass governance retention, and its signer may do so for this key. */
bool s3_bypasses_governance(const struct s3_request *r, const char *key);

/* ---- versions and uploads ---- */

#define S3_ID_TEXT_BYTES 16u

/* The text of a version's number or of an upload's id.  Returns out. */
const char *s3_id_format(uint64_t id, char out[S3_ID_TEXT_BYTES + 1]);
/* Does not respond. */
bool s3_id_parse(const char *text, uint64_t *id);
/* "null", or the text of the object's version in `out`. */
const char *s3_version_format(const S3__Object *object, char out[S3_ID_TEXT_BYTES + 1]);
/* Initialises *version.  Does not respond. */
bool s3_version_parse(const char *text, S3__VersionId *version);
/* If `text` is NULL, so is *version. */
bool s3_version_argument(struct s3_request *r, const char *text, S3__VersionId **version);

/* ---- numbers and conditions ---- */

/* A number up to 2^31 - 1.  *value is left alone if the text has p == NULL or is empty.  `name` is for the error message. */
bool s3_number_argument(struct s3_request *r, const char *name, struct bytes text, uint32_t *value);
/* The same for the size of a page, which is S3_PAGE_MAX by default and at most. */
bool s3_page_argument(struct s3_request *r, const char *name, struct bytes text, uint32_t *value);
/* The query's partNumber, which must be there. */
bool s3_part_number_argument(struct s3_request *r, uint32_t *number);
/* If-Match and If-None-Match of a write; NULL without them. */
bool s3_write_conditions(struct s3_request *r, S3__Conditions **conditions);
/* Responds with NotImplemented if the request has this header. */
bool s3_reject_header(struct s3_request *r, const char *name);

#endif
