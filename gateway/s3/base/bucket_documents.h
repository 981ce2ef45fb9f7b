/* Turns the XML of a bucket's lifecycle rules and object lock into its settings, for requests and for `dfs s3 import`.  The
 * settings point into the tree and into the reading's arena.  Any thread. */
#ifndef DFS_GATEWAY_S3_BASE_BUCKET_DOCUMENTS_H
#define DFS_GATEWAY_S3_BASE_BUCKET_DOCUMENTS_H

#include "gateway/s3/base/xml_reading.h"

#define S3_LIFECYCLE_RULES_MAX 1000u
#define S3_LIFECYCLE_BYTES_MAX (384u << 10) /* of the document; the rules are part of the bucket's row */

/* Appends a <Rule> to values->lifecycle, which has room for it.  One without an ID gets a random one. */
bool s3_read_lifecycle_rule(struct xml_reading *x, const struct xml_node *node, S3__Bucket *values);
/* Reads an <ObjectLockConfiguration>. */
bool s3_read_lock(struct xml_reading *x, const struct xml_node *root, S3__Bucket *values);

#endif
