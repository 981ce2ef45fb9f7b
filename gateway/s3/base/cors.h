/* Applies a bucket's CORS rules to a request.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_BASE_CORS_H
#define DFS_GATEWAY_S3_BASE_CORS_H

#include "gateway/s3/base/request.h"

/* Whether a rule allows the request's origin and method, and for a preflight also the headers that it announces. */
bool cors_allows(const struct s3_request *r);
/* Adds the headers of that rule, if there is one, to a response that has begun. */
void cors_put_headers(struct s3_request *r);

/* Whether a rule may have this AllowedMethod; this AllowedOrigin or AllowedHeader; and this ExposeHeader.  Pure. */
bool cors_is_method(const char *text);
bool cors_is_pattern(const char *text);
bool cors_is_header_name(const char *text);

#endif
