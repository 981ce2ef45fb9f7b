/* Splits an address into its bucket and key. */
#include "cli/s3/address.h"

#include <string.h>

const char *s3_address_parse(const char *url, bool has_prefix_option, struct s3_address *out)
{
    if (strncmp(url, S3_SCHEME, strlen(S3_SCHEME)) != 0)
        return "name either file ids or s3:// addresses";
    const char *bucket = url + strlen(S3_SCHEME), *slash = bucket + strcspn(bucket, "/"), *key = slash + (*slash == '/');

    *out = (struct s3_address){.url = url, .is_prefix = has_prefix_option || key[0] == '\0'};
    if ((size_t)(slash - bucket) < sizeof out->bucket)
        memcpy(out->bucket, bucket, (size_t)(slash - bucket));
    if (!s3_is_bucket_name(out->bucket))
        return "an address is s3://BUCKET or s3://BUCKET/KEY, with a valid bucket name";
    if (strlen(key) > S3_KEY_MAX)
        return "a key has at most 1,024 bytes";
    memcpy(out->key, key, strlen(key));
    return NULL;
}
