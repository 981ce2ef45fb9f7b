/* Which keys an object may have.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_OBJECT_KEY_H
#define DFS_GATEWAY_S3_BASE_OBJECT_KEY_H

#include "gateway/s3/base/error.h"
#include "gateway/s3/base/gateway.h"
#include "needle/utf8.h"

/* S3_OK; KeyTooLongError; or InvalidURI if the key is not UTF-8. */
static inline enum s3_error s3_key_error(const char *key)
{
    size_t left = strlen(key);

    if (left > S3_KEY_MAX)
        return S3_KEY_TOO_LONG;
    for (size_t n; left != 0; key += n, left -= n)
        if ((n = utf8_length((const unsigned char *)key, left)) == 0)
            return S3_INVALID_URI;
    return S3_OK;
}

#endif
