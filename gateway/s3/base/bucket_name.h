/* Which names a bucket may have.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_BUCKET_NAME_H
#define DFS_GATEWAY_S3_BASE_BUCKET_NAME_H

#define S3_BUCKET_NAME_RULE \
    "3 to 63 lowercase letters, digits, dots and hyphens, with a letter or digit at both ends and on both sides of each dot, " \
    "and is not an IP address"

/* Whether S3_BUCKET_NAME_RULE holds. */
bool s3_is_bucket_name(const char *name);

#endif
