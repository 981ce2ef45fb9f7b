#include "gateway/s3/base/binding_rules.h"

#define REJECTION(feature) "A bucket that serves the files of a file system cannot have " feature "."

const char *s3_objection_to_binding(const S3__Bucket *b)
{
    if (b->lock_enabled)
        return REJECTION("object lock");
    if (b->versioning != S3__VERSIONING__OFF)
        return REJECTION("versioning");
    if (b->encrypts)
        return REJECTION("default encryption");
    if (b->n_lifecycle != 0)
        return REJECTION("lifecycle rules");
    if (b->n_notifications != 0)
        return REJECTION("notifications");
    if (b->quota_bytes != 0)
        return REJECTION("a quota of its own");
    if (b->n_collections != 0)
        return REJECTION("a collection of its own");
    return NULL;
}
