/* Which settings a bucket may have if it serves the files of a file system.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_BINDING_RULES_H
#define DFS_GATEWAY_S3_BASE_BINDING_RULES_H

#include "net/pb/s3.pb-c.h"

/* Returns NULL, or a static message that names a setting of the bucket which does not apply to files. */
const char *s3_objection_to_binding(const S3__Bucket *b);

#endif
