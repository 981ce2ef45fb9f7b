/* The percent-encoding of keys and metadata in URLs, lists and xattrs.  Any thread. */
#ifndef DFS_GATEWAY_S3_BASE_PERCENT_ENCODING_H
#define DFS_GATEWAY_S3_BASE_PERCENT_ENCODING_H

#include "net/text/text_buffer.h"

/* Appends text in which all but unreserved characters and those in `kept` are percent-encoded. */
void s3_append_encoded(struct text_buffer *t, const char *text, const char *kept);

#endif
