/* The entries of lists and the rules of buckets are too many to decode with protobuf-c, so they are read in place. */
#ifndef DFS_GATEWAY_S3_BASE_WIRE_H
#define DFS_GATEWAY_S3_BASE_WIRE_H

#include "gateway/service/wire_field.h"

/* The numbers of the fields of net/pb/s3.proto that are read this way. */
enum { RESULT_ITEMS = 15 };
enum { ITEM_KEY = 1, ITEM_OBJECT, ITEM_IS_LATEST };
enum { OBJECT_SIZE = 1, OBJECT_MD5, OBJECT_PARTS, OBJECT_TIME, OBJECT_OWNER, OBJECT_VERSION, OBJECT_IS_NULL, OBJECT_IS_MARKER,
       OBJECT_BODY, OBJECT_CHECKSUM = 12, OBJECT_STORAGE_CLASS = 21, OBJECT_REMOVER = 360 };
enum { BUCKET_TAGS = 5, BUCKET_CORS = 6, BUCKET_LIFECYCLE = 8, BUCKET_POLICY = 13, BUCKET_EARLIER_POLICIES = 121 };
enum { CHECKSUM_KIND = 1, CHECKSUM_COMPOSITE = 3 };

#endif
