/* The elements that AWS adds to an error document.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_BASE_ERROR_FIELDS_H
#define DFS_GATEWAY_S3_BASE_ERROR_FIELDS_H

#include "gateway/s3/base/xml.h"

/* Writes those of r->error that follow from the request. */
void s3_write_error_fields(const struct s3_request *r, struct xml_writer *w);
/* Like s3_fail(), but with these elements instead of those.  They end with one without a name. */
bool s3_fail_with_fields(struct s3_request *r, enum s3_error error, const struct s3_error_field *fields);

#endif
