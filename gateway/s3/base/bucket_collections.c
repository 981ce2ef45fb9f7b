/* Looks up the pairs of a bucket.  A stored value that is no derived collection counts as the base. */
#include "gateway/s3/base/bucket_collections.h"

#include <strings.h>

#include "needle/crc.h"
#include "net/cluster/derived_collection.h"

const char *s3_class_name(S3__StorageClass storage_class)
{
    const ProtobufCEnumDescriptor *classes = &s3__storage_class__descriptor;

    return (unsigned)storage_class < classes->n_values ? classes->values[storage_class].name : NULL;
}

const char *s3_class_name_of(const char *text)
{
    for (unsigned i = 0; i < S3_STORAGE_CLASSES; i++)
        if (strcasecmp(text, s3_class_name((S3__StorageClass)i)) == 0)
            return s3_class_name((S3__StorageClass)i);
    return NULL;
}

S3__Pair *s3_collection_pair(const S3__Bucket *bucket, const char *name)
{
    for (size_t i = 0; i < bucket->n_collections; i++)
        if (strcmp(bucket->collections[i]->name, name) == 0)
            return bucket->collections[i];
    return NULL;
}

static const char *collection_of(const S3__Pair *pair)
{
    return pair != NULL && collection_is_derived(pair->value) ? pair->value : "";
}

const char *s3_default_collection(const S3__Bucket *bucket)
{
    return collection_of(s3_collection_pair(bucket, S3_ANY_CLASS));
}

const char *s3_collection_for(const S3__Bucket *bucket, S3__StorageClass storage_class)
{
    const char *name = s3_class_name(storage_class);
    const S3__Pair *own = name != NULL ? s3_collection_pair(bucket, name) : NULL;

    return own != NULL ? collection_of(own) : s3_default_collection(bucket);
}

bool s3_names_collection(const S3__Bucket *bucket, const char *collection)
{
    for (unsigned i = 0; i < S3_STORAGE_CLASSES; i++)
        if (strcmp(s3_collection_for(bucket, (S3__StorageClass)i), collection) == 0)
            return true;
    return false;
}

/* Only a class needs a pair to name the base. */
const char *s3_stored_collection(const S3__Pair *change)
{
    if (collection_is_derived(change->value))
        return change->value;
    return strcmp(change->name, S3_ANY_CLASS) == 0 || strcmp(change->value, COLLECTION_NONE) == 0 ? NULL : "";
}

bool s3_collection_differs(const S3__Bucket *bucket, const S3__Pair *change)
{
    const S3__Pair *present = s3_collection_pair(bucket, change->name);
    const char *wanted = s3_stored_collection(change);

    if (present == NULL || wanted == NULL)
        return present != NULL || wanted != NULL;
    return strcmp(present->value, wanted) != 0;
}

uint32_t s3_collection_hash(const char *collection)
{
    if (collection[0] == '\0')
        return 0;
    return 1 + crc32c(0, collection, strlen(collection)) % (S3_MIXED_COLLECTIONS - 1);
}
