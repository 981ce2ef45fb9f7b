/* The tags of objects and buckets.  These functions follow the conventions of request.h, and allocate from the request's arena. */
#ifndef DFS_GATEWAY_S3_API_TAGS_H
#define DFS_GATEWAY_S3_API_TAGS_H

#include "gateway/s3/base/metadata_rules.h"
#include "gateway/s3/base/xml.h"

#define S3_BUCKET_TAGS_MAX 50u

/* Parses a <Tagging> document with at most `limit` tags.  The tags are sorted by name. */
bool s3_tags_of_document(struct s3_request *r, struct bytes document, size_t limit, S3__Pair ***tags, size_t *count);
/* The same for the <Tag> children of an element. */
bool s3_tags_of_element(struct s3_request *r, const struct xml_node *parent, size_t limit, S3__Pair ***tags, size_t *count);
/* The same for the value of x-amz-tagging, which has the form of a query. */
bool s3_tags_of_header(struct s3_request *r, struct bytes value, S3__Pair ***tags, size_t *count);
/* Ends the response that s3_begin() has started with a <Tagging> document. */
void s3_send_tags(struct s3_request *r, S3__Pair *const *tags, size_t count);

#endif
